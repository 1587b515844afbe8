package segment

import (
	"math/rand/v2"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/disk/disktest"
	"dfs/blockstore/kv"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/storetest"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// smallExtents returns n extents whose IDs fall into three milliseconds.
func smallExtents(rng *rand.Rand, n int) []blockstore.Extent {
	extents := make([]blockstore.Extent, n)
	for i := range extents {
		extents[i] = storetest.RandomExtent(rng, uint64(i), 1+rng.IntN(2))
		extents[i].ID[idTimeBytes-1] = byte(3 * i / n)
		extents[i].ID[idTimeBytes] = byte(rng.Uint32())
	}
	return extents
}

func TestBatchAgreesWithGetsAfterRotAndDeletes(t *testing.T) {
	for seed := range testenv.Seeds(t, 3) {
		rng := rand.New(rand.NewPCG(seed, 1))
		d := disktest.NewMemory()
		dir := t.TempDir()
		opts := Options{Disk: d, SegmentBytes: 1 << 18}
		extents := smallExtents(rng, 1500)
		s := openStore(t, dir, opts)
		must(t, s.Put(ctx, extents[:1400]...))
		must(t, s.Close()) // moves the entries into the index

		s = openStore(t, dir, opts)
		must(t, s.Put(ctx, extents[1400:1450]...))
		for _, i := range rng.Perm(1450)[:40] {
			entry, err := s.lookup(extents[i].ID)
			must(t, err)
			if i%2 == 0 {
				flipRandomBit(t, rng, d, entry)
			} else {
				must(t, s.Delete(ctx, wholeSpan(extents[i])))
			}
		}

		// The sparse batches make a scan give up, or are too small for one.
		for _, step := range []int{200, 40, 3, 1} {
			var spans []blockstore.StoredSpan
			for i := 0; i < len(extents); i += step {
				spans = append(spans, storetest.WholeSpan(extents[i]))
			}
			storetest.WantBatchLikeGet(t, s, spans)
		}
	}
}

func TestBatchReadsNeighboursAtOnce(t *testing.T) {
	reads := 0
	s := openStore(t, "", Options{Disk: withReadHook(disktest.NewMemory(), func(string) { reads++ }), KV: mem.New()})
	extents := smallExtents(rand.New(rand.NewPCG(1, 1)), 100)
	must(t, s.Put(ctx, extents...))
	var spans []blockstore.StoredSpan
	for _, extent := range extents {
		spans = append(spans, storetest.WholeSpan(extent))
	}

	reads = 0
	must(t, s.LendBatch(ctx, spans, func(_ int, _ []byte, _ []blockstore.Sum, err error) { must(t, err) }))

	if reads != 1 {
		t.Errorf("%d reads for neighbouring records, want 1", reads)
	}
}

func TestBatchPutRefusesIDThatIsInIndex(t *testing.T) {
	dir := t.TempDir()
	extents := smallExtents(rand.New(rand.NewPCG(1, 1)), 90)
	s := openStore(t, dir, Options{})
	must(t, s.Put(ctx, extents[40]))
	must(t, s.Close())
	s = openStore(t, dir, Options{})

	other := storetest.Extent(1000, 1)
	other.ID = extents[40].ID
	extents[40] = other

	if err := s.Put(ctx, extents...); fault.KindOf(err) != fault.Exist {
		t.Errorf("%v, want exist", err)
	}
}

// watchedIndex counts the single lookups in an index, and calls afterScan after each scan.
type watchedIndex struct {
	kv.Store
	gets      int
	afterScan func()
}

type watchedReader struct {
	kv.Reader
	index *watchedIndex
}

func (w *watchedIndex) At(version uint64) kv.Reader { return watchedReader{w.Store.At(version), w} }

func (r watchedReader) Get(key []byte) ([]byte, bool, error) {
	r.index.gets++
	return r.Reader.Get(key)
}

func (r watchedReader) Scan(prefix, from []byte, fn func(key, value []byte) bool) error {
	defer r.index.afterScan()
	return r.Reader.Scan(prefix, from, fn)
}

func TestSequentialGetsScanIndexAndSeeDeletes(t *testing.T) {
	for _, flushDuringScan := range []bool{false, true} {
		index := &watchedIndex{Store: mem.New(), afterScan: func() {}}
		s := openStore(t, "", Options{Disk: disktest.NewMemory(), KV: index})
		extents := smallExtents(rand.New(rand.NewPCG(1, 1)), 300)[:100]
		must(t, s.Put(ctx, extents...))
		must(t, s.checkpoint(ctx))
		deleted := extents[99]
		must(t, s.Delete(ctx, wholeSpan(deleted)))
		if flushDuringScan {
			index.afterScan = func() { must(t, s.checkpoint(ctx)) }
		}

		index.gets = 0
		for _, extent := range extents[:99] {
			must(t, getExtent(s, extent))
		}
		must(t, s.checkpoint(ctx))

		if !flushDuringScan && index.gets > scanIDsMin {
			t.Errorf("%d single lookups", index.gets)
		}
		if err := getExtent(s, deleted); fault.KindOf(err) != fault.NotExist {
			t.Errorf("with a flush during the scan (%t), a deleted extent gives %v", flushDuringScan, err)
		}
	}
}
