package disks

import (
	"path/filepath"
	"runtime"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/disk"
	"dfs/blockstore/storetest"
)

const smallBlocks = smallExtentMax / blockstore.Size

// ssdFixture has hard disks, except for b. That offers 16 MiB, so by room it gets a thirtieth of the extents.
type ssdFixture struct {
	*disksFixture
	lastID uint64
}

func newSSDFixture(t *testing.T, kind disk.Kind, setting func(b string) SSDSetting) *ssdFixture {
	r := &ssdFixture{disksFixture: newFixture(t)}
	must(t, r.Apply([]DiskSpec{{r.diskB, 16 << 20}, {r.diskC, diskLimit}}))
	r.options.Kind = func(dir string) disk.Kind {
		if filepath.Dir(dir) == r.diskB {
			return kind
		}
		return disk.KindHardDisk
	}
	if setting != nil {
		r.options.SSD = setting(r.diskB)
	}
	r.reopen()
	return r
}

// putBatch stores one batch with extents of so many blocks, and returns how many of them b has got.
func (r *ssdFixture) putBatch(blocks ...int) (onB int) {
	r.t.Helper()
	var batch []blockstore.Extent
	for _, n := range blocks {
		r.lastID++
		batch = append(batch, storetest.Extent(r.lastID, n))
	}
	must(r.t, r.PutSynced(r.t.Context(), batch...))
	r.extents = append(r.extents, batch...)

	for _, extent := range batch {
		holders, err := r.disksHolding(r.t.Context(), extent.ID)
		if err != nil || len(holders) != 1 {
			r.t.Fatalf("%d disks have an extent: %v", len(holders), err)
		}
		if holders[0].Path == r.diskB {
			onB++
		}
	}
	return onB
}

// checkExtentsOnB puts ten batches, and checks how many extents of each b gets. One batch may go there by room.
func (r *ssdFixture) checkExtentsOnB(what string, each int, blocks ...int) {
	r.t.Helper()
	onB := 0
	for range 10 {
		onB += r.putBatch(blocks...)
	}
	if onB < 10*each || onB > 10*each+len(blocks)-each {
		r.t.Errorf("%s: the disk has got %d extents, want %d", what, onB, 10*each)
	}
}

func TestSmallExtentsPreferAnSSD(t *testing.T) {
	r := newSSDFixture(t, disk.KindNVMe, nil)
	r.checkExtentsOnB("the largest small extent", 1, smallBlocks)
	r.checkExtentsOnB("one block more", 0, smallBlocks+1)
	r.checkExtentsOnB("a batch that begins with a large extent", 2, smallBlocks+1, 1, 8)

	ssd := r.openDiskOf(r.memberAt(r.diskB))
	ssd.stalledChecks.Store(avoidAfterChecks)
	r.checkExtentsOnB("while it does not answer", 0, 1)
	ssd.stalledChecks.Store(0)

	repaired := storetest.Extent(1000, 8)
	before := r.diskInfo(r.diskB).Stored
	must(t, r.Mend(t.Context(), blockstore.RepairPatch{
		ID:     repaired.ID,
		Blocks: 8,
		Set:    blockset.Set{{End: 8}},
		Data:   repaired.Data,
		Sums:   repaired.Sums,
	}))
	if r.diskInfo(r.diskB).Stored == before {
		t.Error("a repaired extent went to a hard disk")
	}

	for r.diskInfo(r.diskB).Stored < 8<<20 {
		if r.putBatch(smallBlocks) != 1 {
			t.Fatalf("it is not preferred with %d bytes", r.diskInfo(r.diskB).Stored)
		}
	}
	r.checkExtentsOnB("once it is half full", 0, 1)
	r.requireMissing(0)
}

func TestLostSSDIsNotPreferred(t *testing.T) {
	r := newSSDFixture(t, disk.KindSATASSD, nil)
	r.loseDisk(r.openDiskOf(r.memberAt(r.diskB)), Failed, "a test")
	r.checkExtentsOnB("a failed disk", 0, 1)
}

func TestOtherDiskKindsCountAsSSDOnlyBySetting(t *testing.T) {
	for _, kind := range []disk.Kind{disk.KindUSB, disk.KindCard, disk.KindVirtual, disk.KindMixed, disk.KindUnknown} {
		newSSDFixture(t, kind, nil).checkExtentsOnB(string(kind), 0, 1)
	}
	newSSDFixture(t, disk.KindNVMe, func(string) SSDSetting { return SSDSetting{Off: true} }).
		checkExtentsOnB("off", 0, 1)

	r := newSSDFixture(t, disk.KindUSB, func(b string) SSDSetting { return SSDSetting{Dirs: []string{b}} })
	r.checkExtentsOnB("named", 1, 1)
	if b, c := r.diskInfo(r.diskB), r.diskInfo(r.diskC); b.Kind != disk.KindUSB || !b.SSD ||
		c.Kind != disk.KindHardDisk || c.SSD {
		t.Errorf("%+v, %+v", b, c)
	}
}

func TestSSDSettingCoversOneFileSystem(t *testing.T) {
	dir := t.TempDir()
	covers := func(named, dir string) bool { return SSDSetting{Dirs: []string{named}}.Covers(dir) }
	if !covers(filepath.Dir(dir), dir) || covers(dir, filepath.Dir(dir)) || covers(dir[:len(dir)-1], dir) {
		t.Error("it does not follow the folders")
	}
	if runtime.GOOS == "linux" && covers("/", "/proc") {
		t.Error("it covers another file system")
	}
}
