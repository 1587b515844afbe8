package disks

import "testing"

func TestReadMarksOnlyItsDiskInUse(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	ctx := t.Context()
	fx.putExtents()
	usable := fx.layout.Load().usable
	usable[2].fileSystem = "another one"

	counts := map[int]int{}
	for _, extent := range fx.extents {
		for _, d := range usable {
			d.usedAt.Add(-int64(inUseWindow))
		}
		disk := fx.DiskOf(ctx, extent.ID)
		counts[disk]++
		if _, err := fx.Examine(ctx, extent.ID); err != nil || fx.InUse(disk) {
			t.Fatalf("a check counts as a use (%v)", err)
		}
		must(t, fx.Get(ctx, wholeSpan(extent), make([]byte, len(extent.Data))))
		if !fx.InUse(disk) || fx.InUse(2-disk) {
			t.Fatalf("after a read from disk %d: %v, %v", disk, fx.InUse(0), fx.InUse(2))
		}
	}

	if counts[1] != 0 || counts[2] != fx.extentsOn(fx.diskC) {
		t.Errorf("extents by disk: %v", counts)
	}
}
