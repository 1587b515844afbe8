package state

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"dfs/blockstore/kv/badger"
	"dfs/blockstore/kv/mem"
	"dfs/net/fault"
)

// newLargeSnapshot returns a fixture with a large state, the chunks of its snapshot, and the snapshot's index.
func newLargeSnapshot(t *testing.T) (*machineFixture, [][]byte, uint64) {
	t.Helper()
	fx := newFixtureWithGenesis(t)
	for i := range uint64(4) {
		tx := fx.kv.Begin(fx.index + 1 + i)
		for k := range 20 {
			if err := tx.Set(fmt.Appendf([]byte{TagMeta}, "big%d.%d", i, k),
				bytes.Repeat([]byte{byte(k)}, 60<<10)); err != nil {
				t.Fatal(err)
			}
		}
		if err := tx.Commit(); err != nil {
			t.Fatal(err)
		}
	}

	fx.index += 5
	fx.mustApply(scriptProposal(1, 3, 1, "sx"))
	s, err := fx.machine.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	fx.mustApply(scriptProposal(1, 4, 1, "sy")) // the snapshot must not contain later entries

	var chunks [][]byte
	for {
		b, err := s.Next()
		if err != nil {
			t.Fatal(err)
		}
		if b == nil {
			break
		}
		if len(b) > ChunkBytes {
			t.Fatalf("a chunk of %d bytes", len(b))
		}
		chunks = append(chunks, b)
	}
	if len(chunks) < 4 {
		t.Fatalf("%d chunks", len(chunks))
	}
	return fx, chunks, s.Index()
}

func chunkSource(chunks [][]byte) func() ([]byte, error) {
	return func() ([]byte, error) {
		if len(chunks) == 0 {
			return nil, nil
		}
		b := chunks[0]
		chunks = chunks[1:]
		return b, nil
	}
}

func TestRestoredSnapshotGivesEqualState(t *testing.T) {
	fx, chunks, index := newLargeSnapshot(t)
	target := newFixture(t)
	target.mustApply(factProposal(5, 1, OpenSession{})) // Restore must remove the old state
	if err := target.machine.Restore(index, chunkSource(chunks)); err != nil {
		t.Fatal(err)
	}
	if target.machine.Applied() != index || !slices.Equal(target.resets, []uint64{index}) {
		t.Fatal(target.machine.Applied(), target.resets)
	}
	if !bytes.Equal(dumpStore(t, target.kv), dumpStore(t, fx.kv.CloneAt(index))) {
		t.Fatal("the states differ")
	}

	target.reopen()
	target.index = index
	target.mustApply(scriptProposal(1, 4, 1, "sy"))
	if !bytes.Equal(dumpStore(t, target.kv), dumpStore(t, fx.kv)) {
		t.Fatal("the states differ after one more entry")
	}
}

// A snapshot of an early index may have fewer versions than chunks.
func TestRestoreAcceptsMoreChunksThanVersions(t *testing.T) {
	for index := uint64(1); index < 4; index++ {
		store := mem.New()
		tx := store.Begin(index)
		for k := range 80 {
			_ = tx.Set(fmt.Appendf([]byte{TagMeta}, "big%d", k), bytes.Repeat([]byte{byte(k)}, 60<<10))
		}
		_ = tx.Set(appliedKey, []byte{byte(index)})
		if err := tx.Commit(); err != nil {
			t.Fatal(err)
		}

		m, err := New(store, Options{})
		if err != nil {
			t.Fatal(err)
		}
		s, err := m.Snapshot()
		if err != nil {
			t.Fatal(err)
		}

		target := newFixture(t)
		if err := target.machine.Restore(index, s.Next); err != nil {
			t.Fatal(err)
		}
		s.Close()
		if !bytes.Equal(dumpStore(t, target.kv), dumpStore(t, store)) || target.kv.Newest() != index {
			t.Fatal("the states differ")
		}
	}
}

// New detects a restore that was cut off after any chunk. A second restore repairs it.
func TestInterruptedRestoreIsDetected(t *testing.T) {
	fx, chunks, index := newLargeSnapshot(t)
	for n := range chunks {
		target := newFixture(t)
		truncated := append(slices.Clone(chunks[:n]), nil)
		if err := target.machine.Restore(index, chunkSource(truncated)); !errors.Is(err, fault.Invalid) {
			t.Fatalf("cut after %d chunks: %v", n, err)
		}
		_, err := New(target.kv, Options{})
		if n > 0 && !errors.Is(err, fault.Corrupt) {
			t.Fatalf("cut after %d chunks, and it opens: %v", n, err)
		}

		if err := target.machine.Restore(index, chunkSource(chunks)); err != nil {
			t.Fatal(err)
		}
		target.reopen()
		if !bytes.Equal(dumpStore(t, target.kv), dumpStore(t, fx.kv.CloneAt(index))) {
			t.Fatal("the states differ")
		}
	}
}

func TestBadChunksAreRefused(t *testing.T) {
	_, chunks, index := newLargeSnapshot(t)
	flipBitAt := func(i int) [][]byte {
		damaged := slices.Clone(chunks)
		damaged[1] = slices.Clone(damaged[1])
		damaged[1][i] ^= 1
		return damaged
	}

	for name, damaged := range map[string][][]byte{
		"a flipped bit":    flipBitAt(len(chunks[1]) / 2),
		"a flipped sum":    flipBitAt(0),
		"a missing chunk":  append(slices.Clone(chunks[:1]), chunks[2:]...),
		"a repeated chunk": append(slices.Clone(chunks[:1]), chunks...),
		"one too many":     append(slices.Clone(chunks), chunks[0]),
		"a short chunk":    {{1, 2}},
	} {
		target := newFixture(t)
		if err := target.machine.Restore(index, chunkSource(damaged)); err == nil {
			t.Errorf("%s was taken", name)
		}
	}

	if err := newFixture(t).machine.Restore(index-1, chunkSource(chunks)); !errors.Is(err, fault.Invalid) {
		t.Error("a snapshot of a later index was taken:", err)
	}
}

// The bytes after the sum may be anything.
func FuzzChunk(f *testing.F) {
	f.Add([]byte{1, 0, 1, 1, 1, 'k', 1, 'v'})
	f.Add([]byte{1, 0, 1, 0})
	f.Fuzz(func(t *testing.T, body []byte) {
		b := binary.LittleEndian.AppendUint32(nil, crc32.Checksum(body, castagnoli))
		c, err := decodeChunk(append(b, body...))
		if err == nil && len(c.keys) != len(c.values) {
			t.Fatal("keys without values")
		}
	})
}

// Reads and scans of the overlay return the same as those of a map with the same writes.
func TestOverlayBehavesLikeMap(t *testing.T) {
	rng := rand.New(rand.NewPCG(4, 4))
	randomKey := func() []byte { return []byte{'k', byte('a' + rng.IntN(3)), byte('a' + rng.IntN(6))} }
	for round := range 200 {
		store := mem.New()
		tx := store.Begin(1)
		want := map[string]string{}
		for i := range 8 {
			k := randomKey()
			want[string(k)] = fmt.Sprint(i)
			_ = tx.Set(k, fmt.Append(nil, i))
		}

		overlay := newProposalWriteOverlay(tx)
		for i := range 12 {
			k := randomKey()
			if rng.IntN(2) == 0 {
				delete(want, string(k))
				_ = overlay.Delete(k)
			} else {
				want[string(k)] = fmt.Sprint("o", i)
				_ = overlay.Set(k, fmt.Append(nil, "o", i))
			}

			prefix, from := randomKey()[:1+rng.IntN(2)], randomKey()
			if rng.IntN(2) == 0 {
				from = nil
			}
			limit := rng.IntN(9)
			var got, wantPairs []string
			if err := overlay.Scan(prefix, from, func(k, v []byte) bool {
				got = append(got, string(k)+"="+string(v))
				return len(got) < limit
			}); err != nil {
				t.Fatal(err)
			}

			for k, v := range want {
				if bytes.HasPrefix([]byte(k), prefix) && k >= string(from) {
					wantPairs = append(wantPairs, k+"="+v)
				}
			}
			slices.Sort(wantPairs)
			if wantPairs = wantPairs[:min(len(wantPairs), max(limit, 1))]; !slices.Equal(got, wantPairs) {
				t.Fatalf("round %d: scan of %q from %q: %q, want %q", round, prefix, from, got, wantPairs)
			}

			v, ok, _ := overlay.Get(k)
			if wantValue, exists := want[string(k)]; ok != exists || string(v) != wantValue {
				t.Fatalf("get %q: %q %v", k, v, ok)
			}
		}

		if err := overlay.flush(); err != nil {
			t.Fatal(err)
		}
		_ = tx.Commit()

		reader := store.At(1)
		n := 0
		_ = reader.Scan(nil, nil, func(k, v []byte) bool {
			n++
			if want[string(k)] != string(v) {
				t.Fatalf("%q is %q", k, v)
			}
			return true
		})
		if n != len(want) {
			t.Fatalf("%d keys, want %d", n, len(want))
		}
		reader.Close()
	}
}

// Entries after the latest proposals may carry none. A snapshot covers them too, and the index stays after a restart.
func TestRestoreCoversEntriesWithoutProposals(t *testing.T) {
	_, chunks, index := newLargeSnapshot(t)
	target := newFixture(t)
	if err := target.machine.Restore(index+2, chunkSource(chunks)); err != nil {
		t.Fatal(err)
	}
	if target.machine.Applied() != index+2 {
		t.Fatal(target.machine.Applied())
	}

	reopened, err := New(target.kv, Options{})
	if err != nil || reopened.Applied() != index+2 {
		t.Fatal(reopened.Applied(), err)
	}
}

// A reader must be able to tell a state from none, because other code acts on missing data. While a snapshot is
// installed, readers see no state, and never an index without its data.
func TestReadersSeeWholeStateOrNone(t *testing.T) {
	fx, chunks, index := newLargeSnapshot(t)
	oldIndex := fx.machine.Applied()
	var stop atomic.Bool
	var readers sync.WaitGroup

	readers.Go(func() {
		for !stop.Load() {
			r, readIndex := fx.machine.At(0)
			members, err := NewView(r).Members()
			r.Close()
			switch {
			case err != nil:
				t.Error(err)
			case (readIndex == 0) != (len(members) == 0):
				t.Errorf("at index %d there are %d members", readIndex, len(members))
			case readIndex != 0 && readIndex != oldIndex && readIndex != index:
				t.Errorf("read at index %d", readIndex)
			default:
				continue
			}
			return
		}
	})

	for range 20 {
		if err := fx.machine.Restore(index, chunkSource(chunks)); err != nil {
			t.Fatal(err)
		}
	}
	stop.Store(true)
	readers.Wait()
}

// A chunk may hold tens of thousands of small pairs. A store on disk must accept them.
func TestRestoreOnDiskAcceptsManySmallPairs(t *testing.T) {
	source := newFixtureWithGenesis(t)
	tx := source.kv.Begin(source.index + 1)
	for i := range 60_000 {
		if err := tx.Set(fmt.Appendf([]byte{TagMeta}, "small%06d", i), nil); err != nil {
			t.Fatal(err)
		}
	}
	if err := tx.Commit(); err != nil {
		t.Fatal(err)
	}

	source.index += 20
	source.mustApply(scriptProposal(1, 3, 1, "sx"))
	s, err := source.machine.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	store, err := badger.Open(t.TempDir(), badger.Options{MemtableBytes: 8 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	m, err := New(store, Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := m.Restore(s.Index(), s.Next); err != nil {
		t.Fatal(err)
	}

	n := 0
	r, _ := m.At(0)
	defer r.Close()
	if err := r.Scan([]byte{TagMeta}, nil, func(_, _ []byte) bool { n++; return true }); err != nil || n < 60_000 {
		t.Fatal(n, err)
	}
}
