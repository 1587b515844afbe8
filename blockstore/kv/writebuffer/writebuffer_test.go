package writebuffer

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"dfs/blockstore/kv"
	"dfs/blockstore/kv/badger"
	"dfs/blockstore/kv/kvtest"
	"dfs/blockstore/kv/mem"
	"dfs/net/testenv"
)

// reopenableStore is a kvtest.Reopener.
type reopenableStore struct {
	*Store
	dir     string
	options Options
}

func (r reopenableStore) Reopen(t *testing.T) kv.Store {
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	return openStore(t, r.dir, r.options)
}

func openStore(t *testing.T, dir string, opts Options) reopenableStore {
	t.Helper()
	base, err := badger.Open(dir, badger.Options{})
	if err != nil {
		t.Fatal(err)
	}
	s := New(base, opts)
	t.Cleanup(func() { s.Close() })
	return reopenableStore{s, dir, opts}
}

func TestStoreMeetsContract(t *testing.T) {
	for _, opts := range []Options{
		{}, {FlushVersions: 2, FlushBytes: 200, MaxVersions: 5, MaxBytes: 1000, LargeBytes: 300},
	} {
		t.Run(fmt.Sprint("badger, ", opts.FlushVersions), func(t *testing.T) {
			kvtest.Run(t, func(t *testing.T) kv.Store { return openStore(t, t.TempDir(), opts) })
		})
		t.Run(fmt.Sprint("mem, ", opts.FlushVersions), func(t *testing.T) {
			kvtest.Run(t, func(t *testing.T) kv.Store { return New(mem.New(), opts) })
		})
	}
}

// contentsByVersion maps each version to its contents.
type contentsByVersion map[uint64]map[string]string

func readContents(t *testing.T, r kv.Reader) map[string]string {
	t.Helper()
	out := map[string]string{}
	err := r.Scan(nil, nil, func(k, v []byte) bool {
		out[string(k)] = string(v)
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// At any moment the base store, which is all that a crash leaves, holds exactly one version. Readers see their
// version however the floor moves.
func TestCrashLeavesOneWholeVersion(t *testing.T) {
	for seed := range testenv.Seeds(t, 30) {
		rng := rand.New(rand.NewPCG(seed, 1))
		base := mem.New()
		s := New(base, Options{
			FlushVersions: 1 + rng.IntN(9),
			FlushBytes:    1 + rng.IntN(2000),
			MaxVersions:   10 + rng.IntN(20),
			MaxBytes:      4000,
			LargeBytes:    500,
		})

		states := contentsByVersion{0: {}}
		current := map[string]string{}
		type heldReader struct {
			r       kv.Reader
			version uint64
		}
		var readers []heldReader
		floor := uint64(0)

		for v := uint64(1); v < 200; v++ {
			txn := s.Begin(v)
			next := map[string]string{}
			for k, val := range current {
				next[k] = val
			}

			for range rng.IntN(6) {
				key := fmt.Sprint(rng.IntN(12))
				if rng.IntN(3) == 0 {
					txn.Delete([]byte(key))
					delete(next, key)
					continue
				}
				value := fmt.Sprint(v, string(make([]byte, rng.IntN(150))))
				txn.Set([]byte(key), []byte(value))
				next[key] = value
			}
			if got := readContents(t, txn); fmt.Sprint(got) != fmt.Sprint(next) {
				t.Fatalf("seed %d: the transaction of %d reads %q, want %q", seed, v, got, next)
			}

			if rng.IntN(8) == 0 {
				txn.Close()
				states[v] = current
				continue // an entry that changed nothing
			}
			if err := txn.Commit(); err != nil {
				t.Fatal(err)
			}
			current = next
			states[v] = current

			at := base.Newest()
			r := base.At(at)
			if got := readContents(t, r); fmt.Sprint(got) != fmt.Sprint(states[at]) {
				t.Fatalf("seed %d: a crash at %d leaves %q as %d, want %q", seed, v, got, at, states[at])
			}
			r.Close()

			if rng.IntN(3) == 0 {
				at := floor + uint64(rng.IntN(int(v-floor)+1))
				readers = append(readers, heldReader{s.At(at), at})
			}
			if rng.IntN(4) == 0 {
				floor += uint64(rng.IntN(int(v-floor) + 1))
				s.SetFloor(floor)
			}

			if len(readers) > 3 || rng.IntN(9) == 0 {
				for _, held := range readers {
					if got := readContents(t, held.r); fmt.Sprint(got) != fmt.Sprint(states[held.version]) {
						t.Fatalf("seed %d: version %d reads %q at %d, want %q",
							seed, held.version, got, v, states[held.version])
					}
					held.r.Close()
				}
				readers = nil
			}
		}
	}
}

// Transactions that write the same keys are merged into few once the floor has passed them.
func TestTransactionsBelowFloorAreMerged(t *testing.T) {
	s := New(mem.New(), Options{})
	for v := uint64(1); v <= 1000; v++ {
		txn := s.Begin(v)
		txn.Set([]byte("applied"), fmt.Append(nil, v))
		txn.Set(fmt.Append(nil, "name ", v), make([]byte, 50))
		if err := txn.Commit(); err != nil {
			t.Fatal(err)
		}
		if v%100 == 0 {
			s.SetFloor(v)
		}
	}

	if s.flushedTxns > 10 {
		t.Errorf("%d transactions below for 1000 here", s.flushedTxns)
	}
	if err := s.Close(); err != nil || s.base.Newest() != 1000 {
		t.Fatal(err, s.base.Newest())
	}
}

// Flush makes every earlier commit durable, held or not, while the writer goes on.
func TestFlushDuringCommitsMakesEarlierOnesDurable(t *testing.T) {
	s := openStore(t, t.TempDir(), Options{})
	commit := func(v uint64) {
		txn := s.Begin(v)
		if err := errors.Join(txn.Set([]byte("applied"), fmt.Append(nil, v)), txn.Commit()); err != nil {
			t.Fatal(err)
		}
	}

	v := uint64(0)
	for range 3 {
		for range 100 {
			v++
			commit(v)
		}
		flushedVersion := v
		flushed := make(chan error, 1)
		go func() { flushed <- s.Flush(t.Context()) }()
		for done := false; !done; {
			v++
			commit(v)
			select {
			case err := <-flushed:
				if err != nil {
					t.Fatal(err)
				}
				done = true
			default:
			}
		}
		if d := s.Durable(); d < flushedVersion || d > v {
			t.Errorf("%d of %d versions are durable, at least %d were flushed", d, v, flushedVersion)
		}
	}

	r := s.At(v)
	defer r.Close()
	if got, _, err := r.Get([]byte("applied")); err != nil || string(got) != fmt.Sprint(v) {
		t.Errorf("%s, %v, want %d", got, err, v)
	}
}

// BenchmarkCommit runs with a floor that moves, and with one that stands still, as during the replay of a log.
func BenchmarkCommit(b *testing.B) {
	for _, c := range []struct {
		name                 string
		buffered, fixedFloor bool
	}{{"below", false, false}, {"gathered", true, false}, {"replay", true, true}} {
		b.Run(c.name, func(b *testing.B) {
			base, err := badger.Open(b.TempDir(), badger.Options{})
			if err != nil {
				b.Fatal(err)
			}
			var s kv.Store = base
			if c.buffered {
				s = New(base, Options{})
			}
			defer s.Close()
			b.ReportAllocs()
			v := uint64(0)
			for b.Loop() {
				v++
				txn := s.Begin(v)
				for k := range 6 {
					txn.Set(fmt.Append(nil, "same ", k), make([]byte, 60))
				}
				txn.Set(fmt.Append(nil, "new ", v), make([]byte, 60))
				txn.Set(fmt.Append(nil, "newer ", v), make([]byte, 60))
				if err := txn.Commit(); err != nil {
					b.Fatal(err)
				}
				if v%250 == 0 && !c.fixedFloor {
					s.SetFloor(v)
				}
			}
		})
	}
}

// A drain may come while a transaction is open, and again during the next one. What it has written stays written: the
// merged transactions do not grow until the base store refuses them.
func TestDrainDuringTransactionsLosesNoKey(t *testing.T) {
	s := openStore(t, t.TempDir(), Options{})
	const versions = 100 // 3 MiB together
	value := make([]byte, 32<<10)
	for v := uint64(1); v <= versions; v++ {
		s.SetFloor(v - 1)
		txn := s.Begin(v)
		if err := errors.Join(txn.Set(fmt.Append(nil, v), value), s.Drain(), txn.Commit()); err != nil {
			t.Fatalf("version %d: %v", v, err)
		}
	}

	r := s.At(versions)
	defer r.Close()
	if n := len(readContents(t, r)); n != versions {
		t.Errorf("%d keys, want %d", n, versions)
	}
}
