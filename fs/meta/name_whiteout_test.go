package meta

import (
	"errors"
	"slices"
	"testing"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/net/cluster"
	"dfs/net/fault"
)

func TestRenameWithWhiteoutKeepsItsUser(t *testing.T) {
	op := Rename{OldDir: Root, OldName: "a", NewDir: Root, NewName: "b", Flags: RenameWhiteout, UID: 7}
	if got, err := Decode(Encode(op)); err != nil || got != op {
		t.Errorf("decoded %+v, %v", got, err)
	}
}

func TestUsersMayCreateWhiteoutsButNoDevices(t *testing.T) {
	g := newGuardedDrive(t)
	tmp := g.inos["tmp"]
	checkAllowed := func(what string, op Op, allowed bool) {
		t.Helper()
		_, err := g.roles[cluster.User].Apply(t.Context(), op)
		if (allowed && err != nil) || (!allowed && !errors.Is(err, fault.Permission)) {
			t.Errorf("%s: %v", what, err)
		}
	}

	create := Create{Dir: tmp, Name: "hidden", Type: CharDev, UID: 7, GID: 7}
	checkAllowed("a whiteout, which older peers refuse", create, false)
	if _, err := g.roles[cluster.Admin].Propose(state.Encode(state.RaiseFormatLevel{Level: level.Safety})); err != nil {
		t.Fatal(err)
	}
	checkAllowed("a whiteout", create, true)

	create.Name = "device"
	create.Rdev = 0x103
	checkAllowed("a device", create, false)

	rename := Rename{OldDir: tmp, OldName: "own", NewDir: tmp, NewName: "n", Flags: RenameWhiteout}
	checkAllowed("a rename with a whiteout of root", rename, false)
	rename.UID = 7
	rename.GID = 7
	checkAllowed("a rename with a whiteout", rename, true)
}

// Mounts recognise a rename by its two names.
func TestRenameWithAWhiteoutListsTwoNames(t *testing.T) {
	d, dirs := newDriveWithCopyDirs(t, level.Safety)
	f := d.createFileIn(dirs[1], "f")
	r := d.mustApply(Rename{OldDir: dirs[1], OldName: "f", NewDir: dirs[2], NewName: "g", Flags: RenameWhiteout})
	want := []NameChange{{Dir: dirs[1], Name: "f", Child: f}, {Dir: dirs[2], Name: "g", Child: f}}
	if got := d.lastChange().Names; !slices.Equal(got, want) || r.Inode.Ino != f || d.stat(dirs[1]).Size != 1 {
		t.Errorf("names %v, result %+v", got, r.Inode)
	}
}
