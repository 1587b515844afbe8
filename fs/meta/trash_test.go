package meta

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/net/cluster"
	"dfs/net/fault"
)

func newTrashDrive(t *testing.T) *driveFixture {
	d := newDrive(t, 3)
	d.applyFact(state.RaiseFormatLevel{Level: level.Newest})
	d.mustApply(SetTrashRetention{Dir: Root, Keep: 3600})
	return d
}

// trashEntries returns all entries of the trash, the oldest first.
func (d *driveFixture) trashEntries() []TrashEntry {
	d.t.Helper()
	return allTrashEntries(d.t, d.Local)
}

func allTrashEntries(t *testing.T, l *Local) (all []TrashEntry) {
	t.Helper()
	v := NewView(l.machine.At(0))
	defer v.Close()
	retentions, err := v.TrashRetentions()
	for _, keep := range retentions {
		list, listErr := v.TrashAfter(TrashKey{Keep: keep}, 1<<20)
		all = append(all, list...)
		err = errors.Join(err, listErr)
	}
	if err != nil {
		t.Fatal(err)
	}
	slices.SortFunc(all, func(a, b TrashEntry) int { return a.Key.Compare(b.Key) })
	return all
}

func TestTrashOpsSurviveEncodingRoundTrip(t *testing.T) {
	for _, op := range []Op{
		SetTrashRetention{Dir: 2, Keep: 3, Inherit: true},
		RestoreFromTrash{Names: []RestoreTarget{{TrashKey{1, 2, 1 << 31}, NameInDir{4, "n"}}}, Time: 5},
		DropTrash{Keys: []TrashKey{{1, 2, 3}}, Cause: GaveWay, Time: 4},
		RequestTrashEviction{Layout: placement.Layout{Copies: 3}, Time: 4},
		Unlink{Dir: 1, Name: "n", Unflushed: true},
	} {
		if got, err := Decode(Encode(op)); err != nil || !reflect.DeepEqual(got, op) {
			t.Errorf("%+v (%v), want %+v", got, err, op)
		}
	}
}

// An entry of the trash takes the place of an orphan's key. A whole batch adds one key, the size of the trash.
func TestTrashAddsOneKeyPerBatchOfRemovals(t *testing.T) {
	const files = 200
	countChangedKeys := func(keep TrashRetention) (n int) {
		d := newTrashDrive(t)
		d.mustApply(SetTrashRetention{Dir: Root, Keep: keep})
		b := Batch{For: d.Session()}
		for i := range files {
			d.write(d.createFile(fmt.Sprint(i)), d.newExtent(0, 1, 2))
			b.Ops = append(b.Ops, Unlink{Dir: Root, Name: fmt.Sprint(i), Time: 9})
		}

		before := d.dumpKeys()
		if failed, err := d.ApplyBatch(b); err != nil || len(failed) > 0 {
			t.Fatal(failed, err)
		}
		for k, v := range d.dumpKeys() {
			if before[k] != v {
				n++
			}
		}
		if got := len(d.trashEntries()); got != min(int(keep), files) {
			t.Errorf("%d entries with Keep %d", got, keep)
		}
		return n
	}

	if with, without := countChangedKeys(3600), countChangedKeys(0); with != without+1 {
		t.Errorf("%d keys are set with the trash, and %d without", with, without)
	}
}

// A rule above a delegated directory must not make its batches concern other mounts.
func TestRemovalsInDelegatedDirectoriesStayLocal(t *testing.T) {
	d := newTrashDrive(t)
	top := d.createDir(Root, "top")
	d.mustApply(SetTrashRetention{Dir: top, Keep: 300})
	dir := d.mustApply(Create{Dir: top, Name: "d", Type: Dir, Delegate: true}).Inode.Ino
	var inos []Ino
	for _, name := range []string{"flushed", "partly", "unflushed"} {
		inos = append(inos, d.mustApply(Create{Dir: dir, Name: name, Type: File, Delegate: true}).Inode.Ino)
	}
	d.write(inos[1], d.newExtent(0, 1, 2))

	if failed, err := d.ApplyBatch(Batch{For: d.Session(), Ops: []Op{
		Unlink{Dir: dir, Name: "flushed"},
		Unlink{Dir: dir, Name: "partly", Unflushed: true},
		Unlink{Dir: dir, Name: "unflushed", Unflushed: true},
	}}); err != nil || len(failed) > 0 {
		t.Fatal(failed, err)
	}

	entries := d.trashEntries()
	c := d.lastChange()
	if !c.Local || !slices.Equal(c.Trashed, inos[:2]) || len(entries) != 2 || entries[0].Key.Keep != 300 {
		t.Fatalf("%+v, with the entries %+v", c, entries)
	}

	restore := RestoreFromTrash{Names: []RestoreTarget{{entries[0].Key, entries[0].NameInDir}}}
	d.requireRefused(fault.Delegated, restore)
	d.mustApply(EndDelegation{Session: d.Session()})
	d.mustApply(restore)
	if d.lastChange().Session != 0 || len(d.lastChange().Names) != 1 {
		t.Errorf("the proposer's kernel is not told of %+v", d.lastChange())
	}
}

func TestLargeInodesAreRestoredAndDroppedInSteps(t *testing.T) {
	d := newTrashDrive(t)
	removeAll := func() {
		for i := range RestoreMax {
			d.mustApply(Unlink{Dir: Root, Name: fmt.Sprint(i)})
		}
	}

	for i := range RestoreMax {
		d.mustApply(Create{Dir: Root, Name: fmt.Sprint(i), Type: Symlink, Target: strings.Repeat("x", TargetMax)})
	}

	removeAll()
	var restore RestoreFromTrash
	for _, e := range d.trashEntries() {
		restore.Names = append(restore.Names, RestoreTarget{e.Key, e.NameInDir})
	}
	for d.mustApply(restore).More {
	}

	removeAll()
	var drop DropTrash
	for _, e := range d.trashEntries() {
		drop.Keys = append(drop.Keys, e.Key)
	}
	for d.mustApply(drop).More {
	}
	if remaining := d.trashEntries(); len(drop.Keys) != RestoreMax || len(remaining) > 0 {
		t.Errorf("%d were removed again, and %d are left", len(drop.Keys), len(remaining))
	}
}

func TestRestoredTreeTakesASaferLayout(t *testing.T) {
	d := newTrashDrive(t)
	dir := d.createDir(Root, "d")
	file := d.mustApply(Create{Dir: dir, Name: "f", Type: File}).Inode.Ino

	d.mustApply(Unlink{Dir: dir, Name: "f"})
	d.mustApply(Rmdir{Dir: Root, Name: "d"})
	d.mustApply(SetAttr{Ino: Root, Mask: SetLayout, Layout: placement.Layout{Copies: 3}})

	entries := d.trashEntries()
	d.mustApply(RestoreFromTrash{Names: []RestoreTarget{
		{entries[1].Key, entries[1].NameInDir},
		{entries[0].Key, entries[0].NameInDir},
	}})
	if a, b := d.stat(dir).Layout, d.stat(file).Layout; a.Copies != 3 || b.Copies != 3 {
		t.Errorf("the layouts are %v and %v", a, b)
	}
}

// The trash does not count for a quota. A restored tree counts again, with the quota that it had, and needs room.
func TestTrashedFilesCountForQuotaOnlyOnceRestored(t *testing.T) {
	d := newTrashDrive(t)
	top := d.createDir(Root, "top")
	dir := d.createDir(top, "d")
	d.write(d.mustApply(Create{Dir: dir, Name: "f", Type: File}).Inode.Ino, d.newExtent(0, 8, 2))
	d.mustApply(SetQuota{Dir: top, MaxBytes: 4096, MaxFiles: NoLimit})
	d.mustApply(SetQuota{Dir: dir, MaxBytes: NoLimit, MaxFiles: 5})

	quotas := func() []Quota {
		v := d.view()
		defer v.Close()
		list, err := v.Quotas()
		if err != nil {
			t.Fatal(err)
		}
		return list
	}

	before := quotas()
	d.mustApply(Unlink{Dir: dir, Name: "f"})
	d.mustApply(Rmdir{Dir: top, Name: "d"})
	if got := quotas(); len(got) != 1 || got[0].Bytes != 0 || got[0].Files != 0 {
		t.Errorf("%+v after the removal", got)
	}

	entries := d.trashEntries()
	restore := RestoreFromTrash{Names: []RestoreTarget{
		{entries[1].Key, entries[1].NameInDir},
		{entries[0].Key, entries[0].NameInDir},
	}}
	d.write(d.mustApply(Create{Dir: top, Name: "other", Type: File}).Inode.Ino, d.newExtent(0, 1, 2))
	d.requireRefused(fault.Quota, restore)
	d.mustApply(Unlink{Dir: top, Name: "other"})
	d.mustApply(restore)
	if before[0].Bytes != 4096 || !slices.Equal(quotas(), before) {
		t.Errorf("%+v, want %+v", quotas(), before)
	}
}

func TestRolesRestrictTrashOps(t *testing.T) {
	g := newGuardedDrive(t)
	g.applyAsAdmin(SetTrashRetention{Dir: Root, Keep: 3600})
	for _, dir := range []string{"root", "tmp", "home"} {
		g.applyAsAdmin(Unlink{Dir: g.inos[dir], Name: "f"})
	}
	g.applyAsAdmin(Unlink{Dir: g.inos["tmp"], Name: "own"})

	entries := allTrashEntries(t, g.roles[cluster.Admin])
	restoreOp := func(i int, dir string) Op {
		return RestoreFromTrash{Names: []RestoreTarget{{entries[i].Key, NameInDir{g.inos[dir], fmt.Sprint(i)}}}}
	}

	for _, tc := range []struct {
		op      Op
		userMay bool
	}{
		{SetTrashRetention{Dir: Root}, false}, {SetTrashRetention{Dir: g.inos["home"]}, true},
		{restoreOp(0, "home"), false},
		{restoreOp(1, "home"), false},
		{restoreOp(2, "root"), false},
		{restoreOp(2, "home"), true},
		{DropTrash{Keys: []TrashKey{entries[0].Key}}, false},
		{DropTrash{Keys: []TrashKey{entries[3].Key}, Cause: GaveWay}, false},
		{DropTrash{Keys: []TrashKey{entries[3].Key}}, true},
	} {
		if _, err := g.roles[cluster.Reader].Apply(t.Context(), tc.op); !errors.Is(err, fault.ReadOnly) {
			t.Errorf("%T%+v of a reader: %v", tc.op, tc.op, err)
		}
		if _, err := g.roles[cluster.User].Apply(t.Context(), tc.op); (tc.userMay && err != nil) ||
			(!tc.userMay && !errors.Is(err, fault.Permission)) {
			t.Errorf("%T%+v of a user: %v", tc.op, tc.op, err)
		}
	}
}
