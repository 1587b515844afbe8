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
	fx := &ssdFixture{disksFixture: newFixture(t)}
	must(t, fx.Apply([]DiskSpec{{fx.diskB, 16 << 20}, {fx.diskC, diskLimit}}))
	fx.options.Kind = func(dir string) disk.Kind {
		if filepath.Dir(dir) == fx.diskB {
			return kind
		}
		return disk.KindHardDisk
	}
	if setting != nil {
		fx.options.SSD = setting(fx.diskB)
	}
	fx.reopen()
	return fx
}

// putBatch stores one batch with extents of so many blocks, and returns how many of them b has got.
func (fx *ssdFixture) putBatch(blocks ...int) (onB int) {
	fx.t.Helper()
	var batch []blockstore.Extent
	for _, n := range blocks {
		fx.lastID++
		batch = append(batch, storetest.Extent(fx.lastID, n))
	}
	must(fx.t, fx.PutSynced(fx.t.Context(), batch...))
	fx.extents = append(fx.extents, batch...)

	for _, extent := range batch {
		holders, err := fx.disksHolding(fx.t.Context(), extent.ID)
		if err != nil || len(holders) != 1 {
			fx.t.Fatalf("%d disks have an extent: %v", len(holders), err)
		}
		if holders[0].Path == fx.diskB {
			onB++
		}
	}
	return onB
}

// checkExtentsOnB puts ten batches, and checks how many extents of each go to disk B. One batch may go there
// because B has room.
func (fx *ssdFixture) checkExtentsOnB(what string, wantPerBatch int, blocks ...int) {
	fx.t.Helper()
	onB := 0
	for range 10 {
		onB += fx.putBatch(blocks...)
	}
	if onB < 10*wantPerBatch || onB > 10*wantPerBatch+len(blocks)-wantPerBatch {
		fx.t.Errorf("%s: the disk has got %d extents, want %d", what, onB, 10*wantPerBatch)
	}
}

func TestSmallExtentsPreferAnSSD(t *testing.T) {
	fx := newSSDFixture(t, disk.KindNVMe, nil)
	fx.checkExtentsOnB("the largest small extent", 1, smallBlocks)
	fx.checkExtentsOnB("one block more", 0, smallBlocks+1)
	fx.checkExtentsOnB("a batch that begins with a large extent", 2, smallBlocks+1, 1, 8)

	ssd := fx.openDiskOf(fx.memberAt(fx.diskB))
	ssd.stalledChecks.Store(avoidAfterChecks)
	fx.checkExtentsOnB("while it does not answer", 0, 1)
	ssd.stalledChecks.Store(0)

	repaired := storetest.Extent(1000, 8)
	before := fx.diskInfo(fx.diskB).Stored
	must(t, fx.Mend(t.Context(), blockstore.RepairPatch{
		ID:     repaired.ID,
		Blocks: 8,
		Set:    blockset.Set{{End: 8}},
		Data:   repaired.Data,
		Sums:   repaired.Sums,
	}))
	if fx.diskInfo(fx.diskB).Stored == before {
		t.Error("a repaired extent went to a hard disk")
	}

	for fx.diskInfo(fx.diskB).Stored < 8<<20 {
		if fx.putBatch(smallBlocks) != 1 {
			t.Fatalf("it is not preferred with %d bytes", fx.diskInfo(fx.diskB).Stored)
		}
	}
	fx.checkExtentsOnB("once it is half full", 0, 1)
	fx.requireMissing(0)
}

func TestLostSSDIsNotPreferred(t *testing.T) {
	fx := newSSDFixture(t, disk.KindSATASSD, nil)
	fx.loseDisk(fx.openDiskOf(fx.memberAt(fx.diskB)), Failed, "a test")
	fx.checkExtentsOnB("a failed disk", 0, 1)
}

func TestOtherDiskKindsCountAsSSDOnlyBySetting(t *testing.T) {
	for _, kind := range []disk.Kind{disk.KindUSB, disk.KindCard, disk.KindVirtual, disk.KindMixed, disk.KindUnknown} {
		newSSDFixture(t, kind, nil).checkExtentsOnB(string(kind), 0, 1)
	}
	newSSDFixture(t, disk.KindNVMe, func(string) SSDSetting { return SSDSetting{Off: true} }).
		checkExtentsOnB("off", 0, 1)

	fx := newSSDFixture(t, disk.KindUSB, func(b string) SSDSetting { return SSDSetting{Dirs: []string{b}} })
	fx.checkExtentsOnB("named", 1, 1)
	if b, c := fx.diskInfo(fx.diskB), fx.diskInfo(fx.diskC); b.Kind != disk.KindUSB || !b.SSD ||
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
