package meta

import (
	"testing"

	"dfs/fs/extent"
)

// Between the search for a PruneHistory and its entry, the snapshot into which it merges is deleted, and two pieces
// that only this snapshot told apart are joined. The joined piece must not displace one that an older snapshot needs.
func TestMergeIntoADeletedSnapshotKeepsOlderOnes(t *testing.T) {
	d := newDriveForSnapshots(t)
	f := d.createFile("f")
	write := func(e extent.Extent) {
		d.mustApply(Commit{Ino: f, Extents: []extent.Extent{e}, End: e.End(), Synced: true, EndDelegation: true})
	}

	kept := d.newExtent(1, 1, 2)
	write(kept)
	oldest := d.takeSnapshot(Root, "oldest")
	write(d.newExtent(0, 1, 2))
	d.takeSnapshot(Root, "middle")
	write(d.newExtent(1, 1, 2))
	d.takeSnapshot(Root, "newest")
	write(d.newExtent(0, 2, 2))

	d.mustApply(DropSnapshot{Dir: Root, Name: "newest"})
	v := d.view()
	stalePrune, _, err := new(HistoryPruner).Next(v)
	shadow := must(v.Shadows(f))[1]
	v.Close()
	if err != nil || len(stalePrune.Shadows) == 0 {
		t.Fatal(stalePrune, err)
	}

	d.mustApply(DropSnapshot{Dir: Root, Name: "middle"})
	d.mustApply(ReplaceExtents{Ino: shadow, Old: d.extents(shadow), New: []extent.Extent{d.newExtent(0, 2, 2)}})
	d.mustApply(stalePrune)
	d.prune()

	if got := d.extents(oldest.slot.inoOf(f)); len(got) != 1 || got[0].Span != kept.Span {
		t.Errorf("the oldest snapshot has %v, want %v", got, kept)
	}
	if u := d.usage(); u.Blocks != 3 || u.Extents != 2 {
		t.Errorf("usage %+v", u)
	}
}
