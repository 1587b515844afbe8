package segment

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/disk"
	"dfs/blockstore/disk/disktest"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/storetest"
	"dfs/net/fault"
)

var ctx = context.Background()

func openStore(t testing.TB, dir string, opts Options) *Store {
	t.Helper()
	s, err := Open(dir, opts)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestStoreMeetsContract(t *testing.T) {
	storetest.Run(t, func(t *testing.T) blockstore.Store { return openStore(t, t.TempDir(), Options{}) })
}

func TestStoreOnMemoryDiskMeetsContract(t *testing.T) {
	storetest.Run(t, func(t *testing.T) blockstore.Store {
		return openStore(t, "", Options{Disk: disktest.NewMemory(), KV: mem.New(), SegmentBytes: 1 << 16})
	})
}

func TestSecondOpenIsBusy(t *testing.T) {
	dir := t.TempDir()
	openStore(t, dir, Options{})
	if _, err := Open(dir, Options{}); fault.KindOf(err) != fault.Busy {
		t.Fatalf("%v, want busy", err)
	}
}

func TestOpenChecksAndRepairsStoreIdentity(t *testing.T) {
	dir := t.TempDir()
	s := openStore(t, dir, Options{Cluster: [16]byte{1}})
	id := s.Identity()
	must(t, s.Put(ctx, storetest.Extent(1, 1)))
	must(t, s.Close())

	for name, opts := range map[string]Options{
		"another store":   {Store: [16]byte{9}},
		"another cluster": {Cluster: [16]byte{2}},
	} {
		if _, err := Open(dir, opts); fault.KindOf(err) != fault.Conflict {
			t.Errorf("%s: %v, want conflict", name, err)
		}
	}

	missing := filepath.Join(dir, "missing")
	if _, err := Open(missing, Options{Store: id.Store}); fault.KindOf(err) != fault.Conflict {
		t.Errorf("missing directory: %v, want conflict", err)
	}
	if _, err := os.Stat(missing); err == nil {
		t.Error("a directory was made where a store was expected")
	}
	if _, err := Open(t.TempDir(), Options{Store: id.Store}); fault.KindOf(err) != fault.Conflict {
		t.Errorf("empty directory: %v, want conflict", err)
	}

	reopened := openStore(t, dir, Options{Store: id.Store, Cluster: id.Cluster})
	if reopened.Identity() != id {
		t.Errorf("identity %v, was %v", reopened.Identity(), id)
	}
	must(t, reopened.Close())

	must(t, os.Remove(filepath.Join(dir, idName)))
	repaired := openStore(t, dir, Options{Store: id.Store}) // reads the copy of the identity
	must(t, repaired.Close())

	for _, name := range idNames {
		text, err := os.ReadFile(filepath.Join(dir, name))
		must(t, err)
		for at := range text { // whichever bit flips, the other file is intact
			damaged := bytes.Clone(text)
			damaged[at] ^= 1 << (at % 8)
			must(t, os.WriteFile(filepath.Join(dir, name), damaged, 0o600))
			loaded, err := loadOrCreateIdentity(disk.Dir(dir), Options{}.withDefaults())
			if err != nil || loaded != id {
				t.Fatalf("%s, byte %d: %v, %v", name, at, loaded, err)
			}
			if content, _ := os.ReadFile(filepath.Join(dir, name)); !bytes.Equal(content, text) {
				t.Fatalf("%s was not mended", name)
			}
		}
	}

	for _, name := range idNames {
		must(t, os.Remove(filepath.Join(dir, name)))
	}
	if _, err := Open(dir, Options{}); fault.KindOf(err) != fault.Conflict {
		t.Errorf("identity lost: %v, want conflict", err)
	}
	if files, _ := filepath.Glob(filepath.Join(dir, "*"+segmentSuffix)); len(files) != 1 {
		t.Errorf("%d segments are left", len(files))
	}
}

// Random histories with compactions and reopenings, some of which lose the index.
func TestReopenKeepsExtentsEvenWithoutIndex(t *testing.T) {
	rng := storetest.Rand(t)
	dir := t.TempDir()
	opts := Options{SegmentBytes: 1 << 17}
	s := openStore(t, dir, opts)
	model := storetest.NewModel()
	for i := range 12 {
		for range 40 {
			model.Step(t, rng, s, 20)
		}
		if i%2 == 0 {
			if _, err := s.Compact(ctx); err != nil {
				t.Fatal(err)
			}
		}

		usageBefore := s.Usage()
		must(t, s.Close())
		if i%3 == 2 {
			must(t, os.RemoveAll(filepath.Join(dir, "index")))
		}
		s = openStore(t, dir, opts)
		if usage := s.Usage(); usage != usageBefore {
			t.Fatalf("usage %+v after reopening, was %+v", usage, usageBefore)
		}
	}
	model.Check(t, s)
}

func TestClosedStoreRefusesPut(t *testing.T) {
	s := openStore(t, t.TempDir(), Options{})
	extent := storetest.Extent(1, 1)
	must(t, s.Put(ctx, extent))
	must(t, s.Close())
	must(t, s.Close())
	if err := s.Put(ctx, extent); fault.KindOf(err) != fault.Closed {
		t.Errorf("put: %v", err)
	}
}

func TestGetReportsRotInBlocksHeaderAndSums(t *testing.T) {
	dir := t.TempDir()
	s := openStore(t, dir, Options{SumsBytes: 1})
	small, large := storetest.Extent(1, 4), storetest.Extent(2, 1000)
	must(t, s.Put(ctx, small, large))
	f, err := os.OpenFile(filepath.Join(dir, segmentName(1)), os.O_RDWR, 0)
	must(t, err)
	defer f.Close()

	h := recordHeader{heldBlocks: 4}
	largeOffset := h.size()
	for _, c := range []struct {
		name  string
		off   int64
		span  blockstore.Span
		other blockstore.Span // still readable; Count 0: none
	}{
		{"a block of a small record", h.dataOffset() + 2*512 + 5, blockstore.Span{Extent: small.ID, First: 2, Count: 1},
			blockstore.Span{Extent: small.ID, First: 3, Count: 1}},
		{"its header", 70, blockstore.Span{Extent: small.ID, First: 3, Count: 1},
			blockstore.Span{Extent: large.ID, First: 0, Count: 1000}},
		{"a block of a large record", largeOffset + 8192 + 9*512,
			blockstore.Span{Extent: large.ID, First: 0, Count: 20},
			blockstore.Span{Extent: large.ID, First: 500, Count: 2}},
		{"its sums", largeOffset + 200, blockstore.Span{Extent: large.ID, First: 500, Count: 2}, blockstore.Span{}},
	} {
		var b [1]byte
		if _, err := f.ReadAt(b[:], c.off); err != nil {
			t.Fatal(err)
		}
		b[0] ^= 4
		if _, err := f.WriteAt(b[:], c.off); err != nil {
			t.Fatal(err)
		}

		if err := s.Get(ctx, c.span, make([]byte, c.span.Bytes())); fault.KindOf(err) != fault.Corrupt {
			t.Errorf("%s: %v, want corrupt", c.name, err)
		}
		if c.other.Count > 0 {
			if err := s.Get(ctx, c.other, make([]byte, c.other.Bytes())); err != nil {
				t.Errorf("%s: elsewhere: %v", c.name, err)
			}
		}
	}
}

func TestSyncedThroughReachesMarkAfterSync(t *testing.T) {
	s := openStore(t, t.TempDir(), Options{})
	must(t, s.Put(ctx, storetest.Extent(1, 1)))
	mark := s.Mark()
	if s.SyncedThrough() >= mark {
		t.Fatal("synced before any sync")
	}
	must(t, s.Put(ctx, storetest.Extent(2, 1)))
	must(t, s.Sync(ctx))
	if s.SyncedThrough() < mark || s.SyncedThrough() != s.Mark() {
		t.Fatalf("synced through %d of %d", s.SyncedThrough(), s.Mark())
	}
}

func TestPutFailsAtCapacityUntilCompaction(t *testing.T) {
	s := openStore(t, t.TempDir(), Options{Capacity: 4 << 20})
	var spans []blockstore.Span
	var err error
	for i := uint64(1); err == nil && i < 1000; i++ {
		extent := storetest.Extent(i, 64)
		if err = s.Put(ctx, extent); err == nil {
			spans = append(spans, blockstore.Span{Extent: extent.ID, Count: 64})
		}
	}
	if fault.KindOf(err) != fault.NoSpace || len(spans) < 80 {
		t.Fatalf("after %d extents of 32 KiB in 4 MiB: %v", len(spans), err)
	}

	var freed []blockstore.Span
	for i, span := range spans {
		if i%5 != 0 {
			freed = append(freed, span)
		}
	}
	must(t, s.Delete(ctx, freed...))
	for compacted := true; compacted; {
		compacted, err = s.Compact(ctx)
		must(t, err)
	}

	if u := s.Usage(); u.Disk > 2<<20 || u.Disk > u.Capacity {
		t.Fatalf("after freeing four fifths: %+v", u)
	}

	for i := range uint64(30) {
		must(t, s.Put(ctx, storetest.Extent(5000+i, 64)))
	}
	for i, span := range spans {
		if i%5 == 0 {
			must(t, s.Get(ctx, span, make([]byte, span.Bytes())))
		}
	}
}

// Another log shares the disk: puts leave the reserve to it, while deletes still work.
func TestPutsLeaveTheReserve(t *testing.T) {
	free := int64(1 << 20)
	s, err := Open(t.TempDir(), Options{
		Free:         func() (int64, error) { return free, nil },
		Reserve:      1 << 19,
		SegmentBytes: 1 << 16,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	first, second := storetest.Extent(1, 8), storetest.Extent(2, 8)
	if err := s.Put(t.Context(), first); err != nil {
		t.Fatal(err)
	}

	free = 1 << 19
	if err := s.Put(t.Context(), second); !errors.Is(err, fault.NoSpace) {
		t.Fatalf("a put into the reserve: %v", err)
	}
	if err := s.Put(t.Context(), first); err != nil {
		t.Errorf("what is there already needs no room: %v", err)
	}
	if err := s.Delete(t.Context(), blockstore.Span{Extent: first.ID, Count: 8}); err != nil {
		t.Errorf("delete on a full disk: %v", err)
	}
}
