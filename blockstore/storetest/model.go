package storetest

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"dfs/blockstore"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// Rand returns the random numbers of a test.
func Rand(t testing.TB) *rand.Rand {
	return rand.New(rand.NewPCG(testenv.Seed(t), 1))
}

// Model is a simple reference store. It records which blocks of which extents exist.
type Model struct {
	Extents map[blockstore.ID]blockstore.Extent
	Live    map[blockstore.ID][]bool
	ids     []blockstore.ID // of Extents, in order of arrival
}

// NewModel returns an empty model.
func NewModel() *Model {
	return &Model{Extents: map[blockstore.ID]blockstore.Extent{}, Live: map[blockstore.ID][]bool{}}
}

// Put adds an extent. It ignores an extent that already exists.
func (m *Model) Put(extent blockstore.Extent) {
	if _, known := m.Extents[extent.ID]; !known {
		m.ids = append(m.ids, extent.ID)
	}
	if m.Live[extent.ID] == nil {
		m.Extents[extent.ID] = extent
		m.Live[extent.ID] = allTrue(len(extent.Sums))
	}
}

func allTrue(n int) []bool {
	live := make([]bool, n)
	for i := range live {
		live[i] = true
	}
	return live
}

// Delete removes blocks.
func (m *Model) Delete(s blockstore.Span) {
	live := m.Live[s.Extent]
	anyLive := false
	for i := range live {
		if uint32(i) >= s.First && uint64(i) < uint64(s.First)+uint64(s.Count) {
			live[i] = false
		}
		anyLive = anyLive || live[i]
	}
	if !anyLive {
		delete(m.Live, s.Extent)
	}
}

// Check reads every block of every extent that the model ever had, and compares the result with the model.
func (m *Model) Check(t testing.TB, s blockstore.Store) {
	t.Helper()
	buf := make([]byte, blockstore.Size)
	for id, extent := range m.Extents {
		live := m.Live[id]
		if extent.Key != 0 {
			checkRuns(t, s, extent, func(run int) bool {
				from := min(run*blockstore.RunBlocks, len(live))
				return slices.Contains(live[from:min(from+blockstore.RunBlocks, len(live))], true)
			})
			continue
		}

		for i := range extent.Sums {
			err := s.Get(ctx, span(extent, i, 1), buf)
			switch exists := i < len(live) && live[i]; {
			case exists && err != nil:
				t.Fatalf("block %d of %v: %v", i, id, err)
			case exists && !bytes.Equal(buf, extent.Data[i*blockstore.Size:(i+1)*blockstore.Size]):
				t.Fatalf("block %d of %v has other bytes", i, id)
			case !exists && fault.KindOf(err) != fault.NotExist:
				t.Fatalf("block %d of %v: %v, want not exist", i, id, err)
			}
		}
	}
}

// Step performs one random operation on the store and the model: a put of a few extents, a delete of a few spans, or
// a sync.
func (m *Model) Step(t testing.TB, rng *rand.Rand, s blockstore.Store, maxBlocks int) {
	t.Helper()
	pickKnownExtent := func() (blockstore.Extent, bool) {
		if len(m.ids) == 0 {
			return blockstore.Extent{}, false
		}
		return m.Extents[m.ids[rng.IntN(len(m.ids))]], true
	}

	switch roll := rng.IntN(10); {
	case roll < 5:
		var batch []blockstore.Extent
		for range 1 + rng.IntN(4) {
			batch = append(batch, RandomExtent(rng, rng.Uint64(), 1+rng.IntN(maxBlocks)))
		}
		if extent, ok := pickKnownExtent(); ok && rng.IntN(4) == 0 {
			batch = append(batch, extent)
		}

		if err := s.Put(ctx, batch...); err != nil {
			t.Fatal(err)
		}
		for _, extent := range batch {
			m.Put(extent)
		}
	case roll < 9:
		var spans []blockstore.Span
		for range 1 + rng.IntN(4) {
			if extent, ok := pickKnownExtent(); ok {
				first := rng.IntN(len(extent.Sums))
				spans = append(spans, span(extent, first, 1+rng.IntN(len(extent.Sums))))
			}
		}

		if err := s.Delete(ctx, spans...); err != nil {
			t.Fatal(err)
		}
		for _, deleted := range spans {
			m.Delete(deleted)
		}
	default:
		if err := s.Sync(ctx); err != nil {
			t.Fatal(err)
		}
	}
}

func testRandomHistoryMatchesModel(t *testing.T, s blockstore.Store) {
	rng := Rand(t)
	m := NewModel()
	for range 150 {
		m.Step(t, rng, s, 30)
	}
	m.Check(t, s)
}
