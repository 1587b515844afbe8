package meta

import (
	"testing"

	"dfs/fs/extent"
)

// Between the search for a PruneHistory and its entry, the snapshot into which it merges is deleted, and two pieces
// that only this snapshot told apart are joined. The joined piece must not displace one that an older snapshot needs.
func TestMergeIntoADeletedSnapshotKeepsOlderOnes(t *testing.T) {
	d := newDriveForSnapshots(t)
	f := d.file("f")
	write := func(e extent.Extent) {
		d.do(Commit{Ino: f, Extents: []extent.Extent{e}, End: e.End(), Synced: true, EndDelegation: true})
	}

	kept := d.extent(1, 1, 2)
	write(kept)
	oldest := d.snapshot(Root, "oldest")
	write(d.extent(0, 1, 2))
	d.snapshot(Root, "middle")
	write(d.extent(1, 1, 2))
	d.snapshot(Root, "newest")
	write(d.extent(0, 2, 2))

	d.do(DropSnapshot{Dir: Root, Name: "newest"})
	v := d.view()
	late, _, err := new(HistoryPruner).Next(v)
	shadow := must(v.Shadows(f))[1]
	v.Close()
	if err != nil || len(late.Shadows) == 0 {
		t.Fatal(late, err)
	}

	d.do(DropSnapshot{Dir: Root, Name: "middle"})
	d.do(ReplaceExtents{Ino: shadow, Old: d.extents(shadow), New: []extent.Extent{d.extent(0, 2, 2)}})
	d.do(late)
	d.prune()

	if got := d.extents(oldest.slot.inoOf(f)); len(got) != 1 || got[0].Span != kept.Span {
		t.Errorf("the oldest snapshot has %v, want %v", got, kept)
	}
	if u := d.usage(); u.Blocks != 3 || u.Extents != 2 {
		t.Errorf("usage %+v", u)
	}
}
