package meta

import (
	"fmt"
	"testing"

	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/state"
)

func (d *driveFixture) setLayout(ino Ino, layout placement.Layout) {
	d.t.Helper()
	d.mustApply(SetAttr{Ino: ino, Mask: SetLayout, Layout: layout})
}

// propagateLayouts applies all pending PropagateLayout ops and returns their number.
func (d *driveFixture) propagateLayouts() (ops int) {
	d.t.Helper()
	for {
		v := d.view()
		list, err := v.Relayouts(0, 1)
		v.Close()
		if err != nil {
			d.t.Fatal(err)
		}
		if len(list) == 0 {
			return ops
		}
		d.mustApply(PropagateLayout{Dir: list[0]})
		ops++
	}
}

// A new layout reaches everything below a directory, except for inodes with a layout of their own.
func TestNewLayoutPropagatesExceptToExplicitLayouts(t *testing.T) {
	d := newDrive(t, 3)
	d.applyFact(state.RaiseFormatLevel{Level: level.Relayouts})
	dir := d.mustApply(Create{Dir: Root, Name: "dir", Type: Dir}).Inode.Ino
	sub := d.mustApply(Create{Dir: dir, Name: "sub", Type: Dir}).Inode.Ino
	explicitDir := d.mustApply(Create{Dir: dir, Name: "own", Type: Dir}).Inode.Ino
	threeCopies := placement.Layout{Copies: 3}
	d.setLayout(explicitDir, threeCopies)
	removedDir := d.mustApply(Create{Dir: dir, Name: "gone", Type: Dir}).Inode.Ino
	var files []Ino
	for i := range DropMax + 10 {
		files = append(files, d.mustApply(Create{Dir: sub, Name: fmt.Sprint(i), Type: File}).Inode.Ino)
	}
	fileInExplicitDir := d.mustApply(Create{Dir: explicitDir, Name: "kept", Type: File}).Inode.Ino
	old := d.mustApply(Create{Dir: dir, Name: "old", Type: File}).Inode
	d.propagateLayouts()

	d.setLayout(dir, placement.Layout{Copies: 1}) // replaced before anything has followed
	d.mustApply(PropagateLayout{Dir: dir})
	d.setLayout(dir, placement.Layout{Data: 4, Parity: 2, UnitBlocks: 8})
	d.setLayout(removedDir, threeCopies)
	d.mustApply(Rmdir{Dir: dir, Name: "gone"})
	d.mustApply(ReapOrphans{Inos: []Ino{removedDir}})
	if ops := d.propagateLayouts(); ops < 4 {
		t.Errorf("%d ops for a directory of %d files", ops, len(files))
	}

	want := placement.Redundancy{Data: 4, Parity: 2}
	for _, ino := range append(files, sub, old.Ino) {
		if layout := d.stat(ino).Layout; layout.Redundancy() != want || layout.UnitBlocks != 0 {
			t.Fatalf("inode %d has %v", ino, layout)
		}
	}
	for _, ino := range []Ino{explicitDir, fileInExplicitDir} {
		if layout := d.stat(ino).Layout; layout != threeCopies {
			t.Fatalf("inode %d has %v", ino, layout)
		}
	}
	if after := d.stat(old.Ino); after.Ctime != old.Ctime {
		t.Error("a changed layout has changed a timestamp")
	}
}

// Before all members know PropagateLayout, a new layout is for new entries only, and nothing of it is stored.
func TestLayoutDoesNotPropagateBelowItsFormatLevel(t *testing.T) {
	d := newDrive(t, 1)
	f := d.createFile("f")
	d.setLayout(Root, placement.Layout{Copies: 1})
	if ops := d.propagateLayouts(); ops > 0 || d.stat(f).Layout.Copies != 0 {
		t.Fatalf("%d ops", ops)
	}
}

// UpdateReplicaGoals changes the number of wanted replicas and nothing else.
func TestUpdateReplicaGoalsChangesOnlyTheGoals(t *testing.T) {
	d := newDrive(t, 3)
	f, g := d.createFile("f"), d.createFile("g")
	d.fillWithExtents(f, DropMax+100)
	d.fillWithExtents(g, 5)
	before := d.extents(f)
	for _, ino := range []Ino{f, g} {
		d.setLayout(ino, placement.Layout{Copies: 1}) // each extent has one replica, and two are wanted so far
	}

	countBelowTarget := func() uint64 { return d.belowTarget().Extents }
	d.mustApply(UpdateReplicaGoals{Spots: []FileOffset{{Ino: f, Off: 90 * 512}, {Ino: g}}})
	if n := countBelowTarget(); n != 105 {
		t.Fatalf("%d extents are below their target after one op", n)
	}

	d.mustApply(UpdateReplicaGoals{Spots: []FileOffset{{Ino: f}, {Ino: g}}})
	d.mustApply(UpdateReplicaGoals{Spots: []FileOffset{{Ino: f, Off: DropMax * 512}, {Ino: g}, {Ino: 4711}}})
	if n := countBelowTarget(); n != 0 {
		t.Fatalf("%d extents are below their target", n)
	}
	if !before.SameSpans(d.extents(f)) {
		t.Fatal("the map has changed")
	}
}

// A directory that is set to the old layout keeps it, although a weaker one is still propagating from above.
func TestPendingLayoutDoesNotWeakenALaterChoice(t *testing.T) {
	oneCopy, threeCopies := placement.Layout{Copies: 1}, placement.Layout{Copies: 3}
	for depth := range 3 {
		for steps := range depth + 2 {
			d := newDrive(t, 3)
			d.applyFact(state.RaiseFormatLevel{Level: level.Homes})
			d.setLayout(Root, threeCopies)
			d.propagateLayouts()
			dirs := []Ino{Root}
			for i := range depth + 1 {
				dirs = append(dirs, d.mustApply(Create{Dir: dirs[i], Name: "dir", Type: Dir}).Inode.Ino)
			}
			parent, chosen := dirs[depth], dirs[depth+1]
			kept := d.mustApply(Create{Dir: chosen, Name: "kept", Type: File}).Inode.Ino
			other := d.mustApply(Create{Dir: parent, Name: "other", Type: Dir}).Inode.Ino

			d.setLayout(Root, oneCopy)
			for _, dir := range dirs[:steps] {
				d.mustApply(PropagateLayout{Dir: dir})
			}
			d.setLayout(chosen, threeCopies)
			d.propagateLayouts()
			for ino, want := range map[Ino]placement.Layout{
				parent: oneCopy,
				other:  oneCopy,
				chosen: threeCopies,
				kept:   threeCopies,
			} {
				if got := d.stat(ino).Layout; got != want {
					t.Errorf("depth %d, after %d steps: inode %d has %v", depth, steps, ino, got)
				}
			}

			v := d.view()
			if list, err := v.scanInos(keyPrefix('n'), nil, 10, 1); len(list) > 0 || err != nil {
				t.Errorf("notes remain for %v: %v", list, err)
			}
			v.Close()
		}
	}
}
