package disks

import "testing"

func TestReadMarksOnlyItsDiskInUse(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	ctx := t.Context()
	r.putExtents()
	usable := r.layout.Load().usable
	usable[2].fileSystem = "another one"

	counts := map[int]int{}
	for _, b := range r.extents {
		for _, d := range usable {
			d.usedAt.Add(-int64(inUseWindow))
		}
		disk := r.DiskOf(ctx, b.ID)
		counts[disk]++
		if _, err := r.Examine(ctx, b.ID); err != nil || r.InUse(disk) {
			t.Fatalf("a check counts as a use (%v)", err)
		}
		must(t, r.Get(ctx, wholeSpan(b), make([]byte, len(b.Data))))
		if !r.InUse(disk) || r.InUse(2-disk) {
			t.Fatalf("after a read from disk %d: %v, %v", disk, r.InUse(0), r.InUse(2))
		}
	}

	if counts[1] != 0 || counts[2] != r.extentsOn(r.diskC) {
		t.Errorf("extents by disk: %v", counts)
	}
}
