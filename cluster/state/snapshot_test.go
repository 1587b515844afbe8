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
	l := newFixtureWithGenesis(t)
	for i := range uint64(4) {
		tx := l.kv.Begin(l.index + 1 + i)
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

	l.index += 5
	l.mustApply(scriptProposal(1, 3, 1, "sx"))
	s, err := l.machine.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	l.mustApply(scriptProposal(1, 4, 1, "sy")) // the snapshot must not contain later entries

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
	return l, chunks, s.Index()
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
	l, chunks, index := newLargeSnapshot(t)
	o := newFixture(t)
	o.mustApply(factProposal(5, 1, OpenSession{})) // Restore must remove the old state
	if err := o.machine.Restore(index, chunkSource(chunks)); err != nil {
		t.Fatal(err)
	}
	if o.machine.Applied() != index || !slices.Equal(o.resets, []uint64{index}) {
		t.Fatal(o.machine.Applied(), o.resets)
	}
	if !bytes.Equal(dumpStore(t, o.kv), dumpStore(t, l.kv.CloneAt(index))) {
		t.Fatal("the states differ")
	}

	o.reopen()
	o.index = index
	o.mustApply(scriptProposal(1, 4, 1, "sy"))
	if !bytes.Equal(dumpStore(t, o.kv), dumpStore(t, l.kv)) {
		t.Fatal("the states differ after one more entry")
	}
}

// A snapshot of an early index may have fewer versions than chunks.
func TestRestoreAcceptsMoreChunksThanVersions(t *testing.T) {
	for index := uint64(1); index < 4; index++ {
		kvs := mem.New()
		tx := kvs.Begin(index)
		for k := range 80 {
			_ = tx.Set(fmt.Appendf([]byte{TagMeta}, "big%d", k), bytes.Repeat([]byte{byte(k)}, 60<<10))
		}
		_ = tx.Set(appliedKey, []byte{byte(index)})
		if err := tx.Commit(); err != nil {
			t.Fatal(err)
		}

		m, err := New(kvs, Options{})
		if err != nil {
			t.Fatal(err)
		}
		s, err := m.Snapshot()
		if err != nil {
			t.Fatal(err)
		}

		o := newFixture(t)
		if err := o.machine.Restore(index, s.Next); err != nil {
			t.Fatal(err)
		}
		s.Close()
		if !bytes.Equal(dumpStore(t, o.kv), dumpStore(t, kvs)) || o.kv.Newest() != index {
			t.Fatal("the states differ")
		}
	}
}

// New detects a restore that was cut off after any chunk. A second restore repairs it.
func TestInterruptedRestoreIsDetected(t *testing.T) {
	l, chunks, index := newLargeSnapshot(t)
	for n := range chunks {
		o := newFixture(t)
		cut := append(slices.Clone(chunks[:n]), nil)
		if err := o.machine.Restore(index, chunkSource(cut)); !errors.Is(err, fault.Invalid) {
			t.Fatalf("cut after %d chunks: %v", n, err)
		}
		_, err := New(o.kv, Options{})
		if n > 0 && !errors.Is(err, fault.Corrupt) {
			t.Fatalf("cut after %d chunks, and it opens: %v", n, err)
		}

		if err := o.machine.Restore(index, chunkSource(chunks)); err != nil {
			t.Fatal(err)
		}
		o.reopen()
		if !bytes.Equal(dumpStore(t, o.kv), dumpStore(t, l.kv.CloneAt(index))) {
			t.Fatal("the states differ")
		}
	}
}

func TestBadChunksAreRefused(t *testing.T) {
	_, chunks, index := newLargeSnapshot(t)
	flip := func(i int) [][]byte {
		c := slices.Clone(chunks)
		c[1] = slices.Clone(c[1])
		c[1][i] ^= 1
		return c
	}

	for what, c := range map[string][][]byte{
		"a flipped bit":    flip(len(chunks[1]) / 2),
		"a flipped sum":    flip(0),
		"a missing chunk":  append(slices.Clone(chunks[:1]), chunks[2:]...),
		"a repeated chunk": append(slices.Clone(chunks[:1]), chunks...),
		"one too many":     append(slices.Clone(chunks), chunks[0]),
		"a short chunk":    {{1, 2}},
	} {
		o := newFixture(t)
		if err := o.machine.Restore(index, chunkSource(c)); err == nil {
			t.Errorf("%s was taken", what)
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
	r := rand.New(rand.NewPCG(4, 4))
	key := func() []byte { return []byte{'k', byte('a' + r.IntN(3)), byte('a' + r.IntN(6))} }
	for round := range 200 {
		kvs := mem.New()
		tx := kvs.Begin(1)
		want := map[string]string{}
		for i := range 8 {
			k := key()
			want[string(k)] = fmt.Sprint(i)
			_ = tx.Set(k, fmt.Append(nil, i))
		}

		o := newProposalWriteOverlay(tx)
		for i := range 12 {
			k := key()
			if r.IntN(2) == 0 {
				delete(want, string(k))
				_ = o.Delete(k)
			} else {
				want[string(k)] = fmt.Sprint("o", i)
				_ = o.Set(k, fmt.Append(nil, "o", i))
			}

			prefix, from := key()[:1+r.IntN(2)], key()
			if r.IntN(2) == 0 {
				from = nil
			}
			limit := r.IntN(9)
			var got, exp []string
			if err := o.Scan(prefix, from, func(k, v []byte) bool {
				got = append(got, string(k)+"="+string(v))
				return len(got) < limit
			}); err != nil {
				t.Fatal(err)
			}

			for k, v := range want {
				if bytes.HasPrefix([]byte(k), prefix) && k >= string(from) {
					exp = append(exp, k+"="+v)
				}
			}
			slices.Sort(exp)
			if exp = exp[:min(len(exp), max(limit, 1))]; !slices.Equal(got, exp) {
				t.Fatalf("round %d: scan of %q from %q: %q, want %q", round, prefix, from, got, exp)
			}

			v, ok, _ := o.Get(k)
			if w, there := want[string(k)]; ok != there || string(v) != w {
				t.Fatalf("get %q: %q %v", k, v, ok)
			}
		}

		if err := o.flush(); err != nil {
			t.Fatal(err)
		}
		_ = tx.Commit()

		rd := kvs.At(1)
		n := 0
		_ = rd.Scan(nil, nil, func(k, v []byte) bool {
			n++
			if want[string(k)] != string(v) {
				t.Fatalf("%q is %q", k, v)
			}
			return true
		})
		if n != len(want) {
			t.Fatalf("%d keys, want %d", n, len(want))
		}
		rd.Close()
	}
}

// Entries after the latest proposals may carry none. A snapshot covers them too, and the index stays after a restart.
func TestRestoreCoversEntriesWithoutProposals(t *testing.T) {
	_, chunks, index := newLargeSnapshot(t)
	o := newFixture(t)
	if err := o.machine.Restore(index+2, chunkSource(chunks)); err != nil {
		t.Fatal(err)
	}
	if o.machine.Applied() != index+2 {
		t.Fatal(o.machine.Applied())
	}

	again, err := New(o.kv, Options{})
	if err != nil || again.Applied() != index+2 {
		t.Fatal(again.Applied(), err)
	}
}

// A reader must be able to tell a state from none, because other code acts on missing data. While a snapshot is
// installed, readers see no state, and never an index without its data.
func TestReadersSeeWholeStateOrNone(t *testing.T) {
	o, chunks, index := newLargeSnapshot(t)
	old := o.machine.Applied()
	var stop atomic.Bool
	var looks sync.WaitGroup

	looks.Go(func() {
		for !stop.Load() {
			r, at := o.machine.At(0)
			ms, err := NewView(r).Members()
			r.Close()
			switch {
			case err != nil:
				t.Error(err)
			case (at == 0) != (len(ms) == 0):
				t.Errorf("at index %d there are %d members", at, len(ms))
			case at != 0 && at != old && at != index:
				t.Errorf("read at index %d", at)
			default:
				continue
			}
			return
		}
	})

	for range 20 {
		if err := o.machine.Restore(index, chunkSource(chunks)); err != nil {
			t.Fatal(err)
		}
	}
	stop.Store(true)
	looks.Wait()
}

// A chunk may hold tens of thousands of small pairs. A store on disk must accept them.
func TestRestoreOnDiskAcceptsManySmallPairs(t *testing.T) {
	o := newFixtureWithGenesis(t)
	tx := o.kv.Begin(o.index + 1)
	for i := range 60_000 {
		if err := tx.Set(fmt.Appendf([]byte{TagMeta}, "small%06d", i), nil); err != nil {
			t.Fatal(err)
		}
	}
	if err := tx.Commit(); err != nil {
		t.Fatal(err)
	}

	o.index += 20
	o.mustApply(scriptProposal(1, 3, 1, "sx"))
	s, err := o.machine.Snapshot()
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
