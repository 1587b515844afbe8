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
	for way := range 1 << steps {
		d := newDriveForSnapshots(t)
		sides := []Ino{d.createDir(Root, "photos"), d.createDir(Root, "camera")}
		d.mustApply(ExcludeFromSnapshots{Dir: sides[1]})
		at := Root
		f := d.mustApply(Create{Dir: d.createDir(at, "day"), Name: "f", Type: File}).Inode.Ino
		d.write(f, d.newExtent(0, steps, 2))

		var having []Snapshot
		shown := map[Snapshot]any{}
		for i := range steps {
			to := sides[way>>i&1]
			d.mustApply(Rename{OldDir: at, OldName: "day", NewDir: to, NewName: "day"})
			at = to
			s := d.takeScheduledSnapshot(Root, fmt.Sprint(i))
			if at == sides[0] {
				having = append(having, s)
				shown[s] = d.blocksOf(f)
			}
			d.write(f, d.newExtent(int64(i), 1, 2))
			d.prune()
		}

		for ; len(having) > 0; having = having[1:] {
			for _, s := range having {
				if got := d.blocksOf(s.slot.inoOf(f)); !reflect.DeepEqual(got, shown[s]) {
					t.Errorf("way %04b: snapshot %s has %v, want %v", way, s.Name, got, shown[s])
				}
			}
			d.mustApply(DropSnapshot{Dir: Root, Name: having[0].Name})
			d.prune()
		}

		if blocks := d.usage().Blocks; blocks != steps {
			t.Errorf("way %04b: the drive has %d blocks", way, blocks)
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
	d.mustApply(TakeFarSiteSnapshot{})
	without := d.takeScheduledSnapshot(Root, "without")
	d.mustApply(ExcludeFromSnapshots{Dir: camera, Undo: true})
	d.takeScheduledSnapshot(Root, "later")

	v := d.view()
	defer v.Close()
	for _, s := range must(readSnapshots(v.r)) {
		if _, err := v.Stat(s.slot.inoOf(camera)); (err != nil) != (s == without) {
			t.Errorf("in the snapshot %q: %v", s.Name, err)
		}
	}
	for _, name := range []string{"camera", "CAMERA"} {
		if _, _, err := v.LookupFold(without.Root(), name); !errors.Is(err, fault.NotExist) {
			t.Errorf("looking for %s: %v", name, err)
		}
	}
	if top := must(v.Stat(without.Root())); top.Nlink != 2 {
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
	more := ExcludeFromSnapshots{Dir: d.createDir(Root, "more")}
	d.requireRefused(fault.TooBig, more)
	d.mustApply(Rmdir{Dir: Root, Name: "7"})
	d.mustApply(more)
	d.mustApply(more)

	if n, keys := len(d.takeScheduledSnapshot(Root, "s").Excluded()), d.countKeys('X'); n != ExclusionsMax ||
		keys != n {
		t.Errorf("the snapshot leaves out %d directories, and %d have keys", n, keys)
	}
}
