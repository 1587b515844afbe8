package meta

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/net/fault"
)

func newDriveForSnapshots(t *testing.T) *driveFixture {
	d := newDrive(t, 4)
	d.applyFact(state.RaiseFormatLevel{Level: level.Newest})
	return d
}

func (d *driveFixture) takeSnapshot(dir Ino, name string) Snapshot {
	d.t.Helper()
	d.mustApply(TakeSnapshot{Dir: dir, Name: name, Path: "/", Replace: true})
	v := d.view()
	defer v.Close()
	all := must(v.Snapshots())
	return all[len(all)-1]
}

// prune takes a new HistoryPruner through one pass.
func (d *driveFixture) prune() {
	d.t.Helper()
	var pruner HistoryPruner
	for done := false; !done; {
		v := d.view()
		op, last, err := pruner.Next(v)
		v.Close()
		done = last
		if err != nil {
			d.t.Fatal(err)
		}
		for d.mustApply(op).More {
		}
	}
}

// countKeys counts the keys of one kind.
func (d *driveFixture) countKeys(kind byte) (n int) {
	for k := range d.dumpKeys() {
		if k[1] == kind {
			n++
		}
	}
	return n
}

// writeFragments gives a file one extent for each of its first n blocks.
func (d *driveFixture) writeFragments(ino Ino, n int) (all []extent.Extent) {
	for i := range n {
		all = append(all, d.newExtent(int64(i), 1, 3))
	}
	for chunk := range slices.Chunk(all, 1000) {
		d.mustApply(Commit{
			Ino:      ino,
			Extents:  chunk,
			End:      chunk[len(chunk)-1].End(),
			TruncGen: d.stat(ino).TruncGen,
			Synced:   true,
		})
	}
	return all
}

func TestSnapshotsAreReadOnlyAndUnlisted(t *testing.T) {
	d := newDriveForSnapshots(t)
	dir := d.createDir(Root, "dir")
	f := d.mustApply(Create{Dir: dir, Name: "f", Type: File}).Inode.Ino
	d.write(f, d.newExtent(0, 2, 2))
	s := d.takeSnapshot(dir, "s")
	snapshotFile := s.slot.inoOf(f)
	snapshotsDir := snapshotDirSlot.inoOf(dir)
	d.write(f, d.newExtent(0, 2, 2))

	v := d.view()
	defer v.Close()
	shadow := must(v.Shadows(f))[0]
	for _, op := range []Op{
		Create{Dir: s.Root(), Name: "n", Type: File}, Create{Dir: snapshotsDir, Name: "n", Type: Dir},
		Unlink{Dir: s.Root(), Name: "f"},
		Rmdir{Dir: snapshotsDir, Name: "s"},
		Link{Ino: snapshotFile, Dir: dir, Name: "n"},
		Rename{OldDir: s.Root(), OldName: "f", NewDir: dir, NewName: "n"},
		Rename{OldDir: dir, OldName: "f", NewDir: s.Root(), NewName: "n"},
		SetAttr{Ino: snapshotFile, Mask: SetSize},
		Commit{Ino: snapshotFile, End: 9999},
		PunchHole{Ino: snapshotFile, N: 512},
		SetXattr{Ino: snapshotFile, Name: "user.a"}, CloneRange{Src: f, Dst: snapshotFile, N: 512},
		TakeSnapshot{Dir: s.Root(), Name: "n"},
		SetAttr{Ino: shadow, Mask: SetSize}, Link{Ino: shadow, Dir: dir, Name: "n"},
	} {
		d.requireRefused(fault.ReadOnly, op)
	}

	if list := must(v.List(dir, 0, 9)); len(list) != 1 || must(v.Lookup(dir, SnapshotsName)).Ino != snapshotsDir {
		t.Errorf("the directory lists %v", list)
	}
	for _, other := range []Ino{Root, s.Root(), snapshotsDir} {
		if _, err := v.Lookup(other, SnapshotsName); !errors.Is(err, fault.NotExist) {
			t.Errorf("%s in %x: %v", SnapshotsName, other, err)
		}
	}
	if got := must(v.Path(shadow)); got != "/.snapshots/s/f" {
		t.Errorf("the shadow has the path %q", got)
	}

	realDir := d.createDir(dir, SnapshotsName)
	laterView := d.view()
	defer laterView.Close()
	if got := must(laterView.Lookup(dir, SnapshotsName)).Ino; got != realDir {
		t.Errorf("the real entry is hidden by %x", got)
	}
}

func TestReplacedSnapshotKeepsShownInodeNumbers(t *testing.T) {
	d := newDriveForSnapshots(t)
	f := d.createFile("f")
	first := d.stat(d.takeSnapshot(Root, "backup").slot.inoOf(f))
	other := d.stat(d.takeSnapshot(Root, "other").slot.inoOf(f))
	second := d.stat(d.takeSnapshot(Root, "backup").slot.inoOf(f))
	if first.ShownIno() != second.ShownIno() || first.Ino == second.Ino {
		t.Errorf("%x shown as %x became %x shown as %x", first.Ino, first.ShownIno(), second.Ino, second.ShownIno())
	}
	if first.ShownIno() == other.ShownIno() || first.ShownIno() == uint64(f) {
		t.Errorf("%x is the number of another file", first.ShownIno())
	}
}

func TestSnapshotSlotsAreAllocatedRoundRobin(t *testing.T) {
	used := []Snapshot{{slot: 1, shownSlot: 2}, {slot: 4, shownSlot: 4}}
	for last, want := range map[inoSlot]inoSlot{0: 3, 3: 5, 9: 10, shadowSlot - 1: 3} {
		if got := last.nextFree(used); got != want {
			t.Errorf("after %d comes %d, want %d", last, got, want)
		}
	}
}

// A long truncation leaves records to TrimTruncated. Snapshots before it see them, and those after it do not.
func TestSnapshotsKeepTheirExtentsAcrossPendingTrim(t *testing.T) {
	d := newDriveForSnapshots(t)
	f := d.createFile("f")
	extents := d.writeFragments(f, 3*DropMax)
	before := d.takeSnapshot(Root, "before")
	d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: 5 * 512})
	d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: 1 << 30})
	between := d.takeSnapshot(Root, "between")
	d.mustApply(SetAttr{Ino: f, Mask: SetSize}) // this cut covers the first one

	checkSnapshots := func(when string) {
		t.Helper()
		if got := d.extents(before.slot.inoOf(f)); !extent.Map(extents).SameSpans(got) {
			t.Fatalf("%s, the first snapshot has %d of %d pieces", when, len(got), len(extents))
		}
		if got := d.extents(between.slot.inoOf(f)); !extent.Map(extents[:5]).SameSpans(got) {
			t.Fatalf("%s, the second snapshot has %d of 5 pieces", when, len(got))
		}
	}

	checkSnapshots("before Trim")
	for d.mustApply(TrimTruncated{Ino: f}).More {
	}
	checkSnapshots("after Trim")

	d.mustApply(Unlink{Dir: Root, Name: "f"})
	d.mustApply(ReapOrphans{Inos: []Ino{f}})
	d.prune()
	checkSnapshots("after pruning")
	for _, c := range d.changes {
		if len(c.Freed) > 0 {
			t.Fatalf("%v was freed", c.Freed[0])
		}
	}

	d.mustApply(DropSnapshot{Dir: Root, Name: "between"})
	d.prune()
	if got := d.extents(before.slot.inoOf(f)); !extent.Map(extents).SameSpans(got) || d.countKeys('Y') != 1 {
		t.Fatalf("the merged shadow has %d of %d pieces", len(got), len(extents))
	}
}

// With snapshots, ops write more keys. The leader repeats a refused ReapOrphans for ever, so it must still fit.
func TestReapingWithSnapshotStaysWithinOpLimit(t *testing.T) {
	d := newDriveForSnapshots(t)
	var inos []Ino
	for i := range ListMax {
		inos = append(inos, d.createFile(fmt.Sprint(i)))
		d.write(inos[i], d.newExtent(0, 1, 4), d.newExtent(1, 1, 4))
	}

	value := bytes.Repeat([]byte("value..!"), XattrValueMax/8)
	for _, ino := range inos[:3] {
		for i := range XattrSumMax / XattrValueMax {
			d.mustApply(SetXattr{Ino: ino, Name: fmt.Sprint("user.", i), Value: value[:len(value)-i]})
		}
	}

	s := d.takeSnapshot(Root, "s")
	for i := range inos {
		d.mustApply(Unlink{Dir: Root, Name: fmt.Sprint(i)})
	}
	for d.mustApply(ReapOrphans{Inos: inos}).More {
	}
	d.prune()

	v := d.view()
	defer v.Close()
	for i := range XattrSumMax / XattrValueMax {
		if got := must(v.Xattr(s.slot.inoOf(inos[2]), fmt.Sprint("user.", i))); !bytes.Equal(got,
			value[:len(value)-i]) {
			t.Errorf("attribute %d has %d bytes", i, len(got))
		}
	}

	var names []Dentry
	for page := must(v.List(s.Root(), 0, 300)); len(page) > 0; {
		names = append(names, page...)
		page = must(v.List(s.Root(), page[len(page)-1].Cursor, 300))
	}
	if held := must(v.BytesHeldBy([]Snapshot{s})); len(names) != ListMax || held != ListMax*1024 {
		t.Errorf("the snapshot has %d names, and holds %d bytes", len(names), held)
	}

	d.mustApply(DropSnapshot{Dir: Root, Name: "s"})
	d.prune()
	if d.countKeys('H')+d.countKeys('Y')+d.countKeys('x') > 0 {
		t.Errorf("%d versions and %d shadows are left", d.countKeys('H'), d.countKeys('Y'))
	}
}

func TestReapingLongSymlinksWithSnapshotStaysWithinOpLimit(t *testing.T) {
	d := newDriveForSnapshots(t)
	var inos []Ino
	for range 512 {
		op := Create{Dir: Root, Name: "l", Type: Symlink, Target: strings.Repeat("t", TargetMax)}
		inos = append(inos, d.mustApply(op).Inode.Ino)
		d.mustApply(Unlink{Dir: Root, Name: "l"})
	}

	d.takeSnapshot(Root, "s")
	for d.mustApply(ReapOrphans{Inos: inos}).More {
	}
	if n := d.usage().Inodes; n != 1 {
		t.Errorf("%d inodes are left", n)
	}
}

func TestTemporaryFilesLeaveNoHistory(t *testing.T) {
	d := newDriveForSnapshots(t)
	d.takeSnapshot(Root, "s")
	for i := range 20 {
		f := d.createFile(fmt.Sprint(i))
		d.write(f, d.newExtent(0, 1, 2))
		d.mustApply(Unlink{Dir: Root, Name: fmt.Sprint(i)})
		d.mustApply(ReapOrphans{Inos: []Ino{f}})
	}
	if versions, shadows := d.countKeys('H'), d.countKeys('Y'); versions != 1 || shadows != 0 {
		t.Errorf("%d versions and %d shadows, want only the version of the root", versions, shadows)
	}
}

// A mount's own changes save no history before they reach the log.
func TestOverlayDoesNotShowInSnapshots(t *testing.T) {
	d := newDriveForSnapshots(t)
	f := d.createFile("f")
	extents := d.writeFragments(f, 3*DropMax)
	s := d.takeSnapshot(Root, "s")

	layer := NewWriteLayer(d.kv.At(d.kv.Newest()), WriteSet{})
	v := NewView(layer, 1)
	defer v.Close()
	overwrite := Commit{Ino: f, Extents: []extent.Extent{d.newExtent(0, 3*DropMax, 2)}, Synced: true}
	if _, _, err := TryOp(layer, d.Session(), 1, overwrite); !errors.Is(err, fault.TooBig) {
		t.Errorf("a commit that the log would refuse is tried with %v", err)
	}
	d.requireRefused(fault.TooBig, overwrite)

	for i, op := range []Op{SetAttr{Ino: f, Mask: SetSize}, Unlink{Dir: Root, Name: "f"}} {
		if _, _, err := TryOp(layer, d.Session(), uint64(2+i), op); err != nil {
			t.Fatal(err)
		}
	}
	if m := must(v.Extents(must(v.Lookup(s.Root(), "f")).Ino, 0, SizeMax)); len(m) != len(extents) {
		t.Errorf("the snapshot has %d of %d pieces", len(m), len(extents))
	}
}

func TestShadowsFollowLayouts(t *testing.T) {
	d := newDriveForSnapshots(t)
	top := d.createDir(Root, "top")
	sub := d.createDir(top, "sub")
	kept := d.mustApply(Create{Dir: top, Name: "kept", Type: File}).Inode.Ino
	removed := d.mustApply(Create{Dir: sub, Name: "gone", Type: File}).Inode.Ino
	d.write(kept, d.newExtent(0, 1, 2))
	d.write(removed, d.newExtent(0, 1, 2))

	d.takeSnapshot(top, "s")
	d.write(kept, d.newExtent(0, 1, 2))
	d.mustApply(Unlink{Dir: sub, Name: "gone"})
	d.mustApply(Rmdir{Dir: top, Name: "sub"})
	d.mustApply(ReapOrphans{Inos: []Ino{removed, sub}})

	want := placement.Layout{Data: 2, Parity: 1}
	d.mustApply(SetAttr{Ino: top, Mask: SetLayout, Layout: want})
	d.mustApply(PropagateLayout{Dir: top})
	d.prune()

	v := d.view()
	defer v.Close()
	for _, f := range []Ino{kept, removed} {
		if got := must(v.Stat(must(v.Shadows(f))[0])).Layout; got != want {
			t.Errorf("the shadow of %d has the layout %v", f, got)
		}
	}
}
