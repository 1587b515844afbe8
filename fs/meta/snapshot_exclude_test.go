package meta

import (
	"errors"
	"fmt"
	"reflect"
	"testing"

	"dfs/net/fault"
)

func (d *driveFixture) takeScheduledSnapshot(dir Ino, name string) Snapshot {
	d.t.Helper()
	d.mustApply(TakeSnapshot{Dir: dir, Name: name, Scheduled: true})
	v := d.view()
	defer v.Close()
	all := must(v.Snapshots())
	return all[len(all)-1]
}

// A file moves into and out of an excluded directory in every order, and is partly overwritten after each snapshot.
func TestSnapshotsKeepFilesMovedAcrossExclusions(t *testing.T) {
	const steps = 4
	for moves := range 1 << steps {
		d := newDriveForSnapshots(t)
		parents := []Ino{d.createDir(Root, "photos"), d.createDir(Root, "camera")}
		d.mustApply(ExcludeFromSnapshots{Dir: parents[1]})
		parent := Root
		f := d.mustApply(Create{Dir: d.createDir(parent, "day"), Name: "f", Type: File}).Inode.Ino
		d.write(f, d.newExtent(0, steps, 2))

		var snapshotsWithFile []Snapshot
		wantBlocks := map[Snapshot]any{}
		for i := range steps {
			to := parents[moves>>i&1]
			d.mustApply(Rename{OldDir: parent, OldName: "day", NewDir: to, NewName: "day"})
			parent = to
			s := d.takeScheduledSnapshot(Root, fmt.Sprint(i))
			if parent == parents[0] {
				snapshotsWithFile = append(snapshotsWithFile, s)
				wantBlocks[s] = d.blocksOf(f)
			}
			d.write(f, d.newExtent(int64(i), 1, 2))
			d.prune()
		}

		for ; len(snapshotsWithFile) > 0; snapshotsWithFile = snapshotsWithFile[1:] {
			for _, s := range snapshotsWithFile {
				if got := d.blocksOf(s.slot.inoOf(f)); !reflect.DeepEqual(got, wantBlocks[s]) {
					t.Errorf("way %04b: snapshot %s has %v, want %v", moves, s.Name, got, wantBlocks[s])
				}
			}
			d.mustApply(DropSnapshot{Dir: Root, Name: snapshotsWithFile[0].Name})
			d.prune()
		}

		if blocks := d.usage().Blocks; blocks != steps {
			t.Errorf("way %04b: the drive has %d blocks", moves, blocks)
		}
	}
}

// blocksOf names the stored blocks of a file, however its records are divided.
func (d *driveFixture) blocksOf(file Ino) (list []string) {
	for _, e := range d.extents(file) {
		for i := range e.Span.Count {
			list = append(list, fmt.Sprint(e.Span.Extent, e.Span.First+i))
		}
	}
	return list
}

func TestExclusionAppliesOnlyToScheduledSnapshotsAbove(t *testing.T) {
	d := newDriveForSnapshots(t)
	camera := d.createDir(Root, "camera")
	d.takeScheduledSnapshot(Root, "earlier")
	d.mustApply(ExcludeFromSnapshots{Dir: camera})
	d.takeSnapshot(Root, "by hand")
	d.takeScheduledSnapshot(camera, "own")
	d.mustApply(TakeFarState{})
	excluding := d.takeScheduledSnapshot(Root, "without")
	d.mustApply(ExcludeFromSnapshots{Dir: camera, Undo: true})
	d.takeScheduledSnapshot(Root, "later")

	v := d.view()
	defer v.Close()
	for _, s := range must(readSnapshots(v.r)) {
		if _, err := v.Stat(s.slot.inoOf(camera)); (err != nil) != (s == excluding) {
			t.Errorf("in the snapshot %q: %v", s.Name, err)
		}
	}
	for _, name := range []string{"camera", "CAMERA"} {
		if _, _, err := v.LookupFold(excluding.Root(), name); !errors.Is(err, fault.NotExist) {
			t.Errorf("looking for %s: %v", name, err)
		}
	}
	if top := must(v.Stat(excluding.Root())); top.Nlink != 2 {
		t.Errorf("the top has %d links", top.Nlink)
	}
}

func TestInvalidAndExcessExclusionsAreRefused(t *testing.T) {
	d := newDriveForSnapshots(t)
	d.requireRefused(fault.Invalid, ExcludeFromSnapshots{Dir: Root})
	d.requireRefused(fault.NotDir,
		ExcludeFromSnapshots{Dir: d.mustApply(Create{Dir: Root, Name: "f", Type: File}).Inode.Ino})

	for i := range ExclusionsMax {
		d.mustApply(ExcludeFromSnapshots{Dir: d.createDir(Root, fmt.Sprint(i))})
	}
	excludeMore := ExcludeFromSnapshots{Dir: d.createDir(Root, "more")}
	d.requireRefused(fault.TooBig, excludeMore)
	d.mustApply(Rmdir{Dir: Root, Name: "7"})
	d.mustApply(excludeMore)
	d.mustApply(excludeMore)

	if n, keys := len(d.takeScheduledSnapshot(Root, "s").Excluded()), d.countKeys('X'); n != ExclusionsMax ||
		keys != n {
		t.Errorf("the snapshot leaves out %d directories, and %d have keys", n, keys)
	}
}
