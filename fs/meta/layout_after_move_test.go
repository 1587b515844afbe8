package meta

import (
	"fmt"
	"testing"

	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/state"
)

// newDriveWithCopyDirs returns a drive with the directories "1", "2" and "3". Each asks for that number of copies.
func newDriveWithCopyDirs(t *testing.T, formatLevel uint32) (*driveFixture, [4]Ino) {
	d := newDrive(t, 3)
	d.applyFact(state.RaiseFormatLevel{Level: formatLevel})
	var dirs [4]Ino
	for n := 1; n <= 3; n++ {
		dirs[n] = d.createDir(Root, fmt.Sprint(n))
		d.setLayout(dirs[n], placement.Layout{Copies: uint8(n)})
	}
	return d, dirs
}

func (d *driveFixture) createFileIn(dir Ino, name string) Ino {
	return d.mustApply(Create{Dir: dir, Name: name, Type: File}).Inode.Ino
}

func (d *driveFixture) move(from, to Ino, name string) {
	d.mustApply(Rename{OldDir: from, OldName: name, NewDir: to, NewName: name})
}

// propagateMovedLayouts applies the PropagateLayout ops that are pending after moves.
func (d *driveFixture) propagateMovedLayouts() {
	d.t.Helper()
	for again := true; again; {
		again = false
		for _, stage := range []MoveStage{MovedDirs, RaisedDirs, MovedFiles} {
			v := d.view()
			list, err := v.Moved(stage, 0, 1)
			v.Close()
			if err != nil {
				d.t.Fatal(err)
			}
			for _, ino := range list {
				d.mustApply(PropagateLayout{Dir: ino})
				again = true
			}
		}
	}
}

func (d *driveFixture) requireCopies(want uint8, what string, inos ...Ino) {
	d.t.Helper()
	for _, ino := range inos {
		if got := d.stat(ino).Layout.Copies; got != want {
			d.t.Fatalf("%s: inode %d has copies=%d, want %d", what, ino, got, want)
		}
	}
}

func TestMovedFileGetsTheSaferLayout(t *testing.T) {
	d, dirs := newDriveWithCopyDirs(t, level.Safety)
	f := d.createFileIn(dirs[1], "f")
	d.fillWithExtents(f, DropMax+100)
	d.move(dirs[1], dirs[2], "f")
	d.requireCopies(2, "moved up", f)
	d.propagateMovedLayouts()
	if n := d.belowTarget().Extents; n != DropMax+100 {
		t.Fatalf("%d extents wait for repair", n)
	}

	d.move(dirs[2], dirs[1], "f")
	d.propagateLayouts()
	d.requireCopies(2, "moved down", f)
	d.move(dirs[1], dirs[3], "f")
	d.requireCopies(3, "moved on", f)

	g := d.createFileIn(dirs[1], "g")
	d.mustApply(Rename{OldDir: dirs[3], OldName: "f", NewDir: dirs[1], NewName: "g", Flags: RenameExchange})
	d.requireCopies(3, "exchanged", f, g)
}

func TestMovedDirectoryPropagatesLayoutToEntries(t *testing.T) {
	d, dirs := newDriveWithCopyDirs(t, level.Safety)
	tree, own := d.createDir(dirs[2], "tree"), d.createDir(dirs[2], "own")
	sub, scratch := d.createDir(tree, "sub"), d.createDir(tree, "scratch")
	for _, dir := range []Ino{own, scratch} {
		d.setLayout(dir, placement.Layout{Copies: 1})
	}

	files := []Ino{d.createFileIn(tree, "large")}
	d.fillWithExtents(files[0], DropMax+5)
	for i := range DropMax + 10 {
		files = append(files, d.createFileIn(sub, fmt.Sprint(i)))
	}
	d.fillWithExtents(files[1], 1)
	withOwnLayout := []Ino{own, scratch, d.createFileIn(own, "f"), d.createFileIn(scratch, "f")}

	d.move(dirs[2], dirs[3], "tree")
	d.move(dirs[2], dirs[3], "own")
	d.propagateMovedLayouts()
	d.requireCopies(3, "inherited", append(files, tree, sub)...)
	d.requireCopies(1, "set separately", withOwnLayout...)

	v := d.view()
	defer v.Close()
	err := eachBucket(v.r, func(b extentBucket) {
		if b.goal.Copies != 3 {
			t.Errorf("%d extents want %d copies", b.extents, b.goal.Copies)
		}
	})
	if err != nil {
		t.Fatal(err)
	}

	d.move(dirs[3], dirs[1], "tree")
	d.propagateLayouts()
	d.requireCopies(3, "moved down", append(files, tree, sub)...)
}

// Moves meet directories whose entries have not followed their new layout yet.
func TestMoveDuringRelayoutKeepsSaferLayout(t *testing.T) {
	d, dirs := newDriveWithCopyDirs(t, level.Safety)
	sub := d.createDir(dirs[1], "sub")
	d.setLayout(dirs[1], placement.Layout{Copies: 2})
	d.move(dirs[1], dirs[3], "sub")
	d.requireCopies(3, "moved before it followed", sub)

	old, arrived := d.createFileIn(dirs[3], "old"), d.createFileIn(sub, "arrived")
	d.setLayout(dirs[3], placement.Layout{Copies: 1})
	d.move(sub, dirs[3], "arrived")
	d.propagateLayouts()
	d.requireCopies(1, "there before the change", old)
	d.requireCopies(3, "moved in after the change", arrived)
	v := d.view()
	defer v.Close()
	if list, err := v.scanInos(keyPrefix('n'), nil, 10, 1); len(list) > 0 || err != nil {
		t.Errorf("notes of %v remain: %v", list, err)
	}
}

func TestLinkedFileKeepsTheSafestLayout(t *testing.T) {
	d, dirs := newDriveWithCopyDirs(t, level.Safety)
	f, g := d.createFileIn(dirs[1], "f"), d.createFileIn(dirs[3], "g")
	d.mustApply(Link{Ino: f, Dir: dirs[3], Name: "f"})
	d.mustApply(Link{Ino: g, Dir: dirs[1], Name: "g"})
	d.requireCopies(3, "linked", f, g)
	for _, copies := range []uint8{3, 1} {
		d.setLayout(dirs[1], placement.Layout{Copies: copies})
		d.propagateLayouts()
	}
	d.requireCopies(3, "one of their directories asks for less", f, g)
}

func TestMovesKeepLayoutsAtAnEarlierLevel(t *testing.T) {
	d, dirs := newDriveWithCopyDirs(t, level.Packs)
	f := d.createFileIn(dirs[1], "f")
	d.move(dirs[1], dirs[3], "f")
	d.requireCopies(1, "moved", f)
}

func TestLayoutMovedTo(t *testing.T) {
	for _, tc := range []struct {
		own, dir string
		inherits bool
		want     string
	}{
		{"copies=1,unit=64K", "copies=auto,commit=close", false, "copies=auto,unit=64K"},
		{"copies=auto", "copies=1", true, "copies=auto"},
		{"copies=3", "ec=4+2", true, "ec=4+2"},
		{"copies=3", "ec=4+2", false, "copies=3"},
		{"copies=3", "ec=4+1", true, "copies=3"},
		{"copies=3", "copies=2,zones=2", true, "copies=3,zones=2"},
		{"copies=2,zones=2", "copies=3", true, "copies=3,zones=2"},
		{"copies=2", "copies=2,zones=1", true, "copies=2"},
		{"copies=2,zones=1", "copies=2", true, "copies=2"},
		{"copies=2,zones=2", "ec=8+2", true, "copies=3,zones=2"},
	} {
		parse := func(text string) placement.Layout {
			l, err := placement.ParseLayout(text)
			if err != nil {
				t.Fatal(err)
			}
			return l
		}
		if got := parse(tc.own).MovedTo(parse(tc.dir), tc.inherits); got != parse(tc.want) {
			t.Errorf("%+v: %v", tc, got)
		}
	}
}

// From the op that raises a replica count, the summary shows missing replicas, or says that it is incomplete.
func TestRaisedReplicaCountShowsInSafetyAtOnce(t *testing.T) {
	for _, target := range []string{"directory", "file"} {
		d, dirs := newDriveWithCopyDirs(t, level.Cooperation)
		file := d.createFileIn(d.createDir(dirs[1], "sub"), "f")
		d.fillWithExtents(file, DropMax+100)

		d.setLayout(map[string]Ino{"directory": dirs[1], "file": file}[target], placement.Layout{Copies: 2})
		if !d.hasPendingMoves() {
			t.Errorf("%s: the summary claims to be complete", target)
		}

		d.propagateMovedLayouts()
		if got := d.belowTarget().Extents; got != DropMax+100 {
			t.Errorf("%s: %d extents wait for repair, want %d", target, got, DropMax+100)
		}
		if d.hasPendingMoves() {
			t.Errorf("%s: the summary is still incomplete", target)
		}
	}
}

func TestReplicaCountIsRaisedAfterAnUnconvertedStripedLayout(t *testing.T) {
	for _, isPropagated := range []bool{false, true} {
		d, dirs := newDriveWithCopyDirs(t, level.Cooperation)
		d.fillWithExtents(d.createFileIn(d.createDir(dirs[1], "sub"), "f"), 5)
		d.setLayout(dirs[1], placement.Layout{Data: 4, Parity: 2})
		if isPropagated {
			d.propagateLayouts()
		}

		d.setLayout(dirs[1], placement.Layout{Copies: 2})
		d.propagateMovedLayouts()

		if got := d.belowTarget().Extents; got != 5 {
			t.Errorf("propagated=%v: %d extents wait for repair, want 5", isPropagated, got)
		}
	}
}

func TestReplicaCountIsRaisedAfterAnUnfinishedChange(t *testing.T) {
	d, dirs := newDriveWithCopyDirs(t, level.Cooperation-1)
	d.fillWithExtents(d.createFileIn(dirs[1], "f"), 5)
	d.setLayout(dirs[1], placement.Layout{Copies: 3})
	d.applyFact(state.RaiseFormatLevel{Level: level.Cooperation})

	d.setLayout(dirs[1], placement.Layout{Copies: 2})
	d.propagateMovedLayouts()

	if got := d.belowTarget().Extents; got != 5 {
		t.Errorf("%d extents wait for repair, want 5", got)
	}
}

func TestOtherLayoutChangesAreLeftToTheConversion(t *testing.T) {
	for _, c := range []struct {
		name        string
		formatLevel uint32
		layout      placement.Layout
	}{
		{"fewer replicas", level.Cooperation, placement.Layout{Copies: 1}},
		{"stripes", level.Cooperation, placement.Layout{Data: 4, Parity: 2}},
		{"an older format level", level.Cooperation - 1, placement.Layout{Copies: 3}},
	} {
		d, dirs := newDriveWithCopyDirs(t, c.formatLevel)
		d.fillWithExtents(d.createFileIn(dirs[2], "f"), 1)

		d.setLayout(dirs[2], c.layout)
		listed := d.hasPendingMoves()
		d.propagateLayouts()

		if listed || d.hasPendingMoves() {
			t.Errorf("%s: an inode is listed in a stage", c.name)
		}
	}
}

func (d *driveFixture) hasPendingMoves() bool {
	d.t.Helper()
	v := d.view()
	defer v.Close()
	pending, err := v.HasPendingMoves()
	if err != nil {
		d.t.Fatal(err)
	}
	return pending
}
