package badger

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	bdg "github.com/dgraph-io/badger/v4"

	"dfs/net/fault"
)

// A compaction that cannot create its table makes the store corrupt, for good. One that can does not.
func TestTableLostInCompactionMakesStoreCorrupt(t *testing.T) {
	for _, blocked := range []bool{false, true} {
		dir := t.TempDir()
		opts := Options{MemtableBytes: 1 << 20}
		s := openStore(t, dir, opts)
		if blocked { // the first two tables come from flushes
			if err := os.WriteFile(filepath.Join(dir, "000001", "000003.sst"), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}

		for v := uint64(1); v <= 2; v++ {
			txn := s.Begin(v)
			err := errors.Join(txn.Set(fmt.Append(nil, v), nil), txn.Commit(), s.Flush(t.Context()))
			// The compaction may lose the table before Flush checks for that.
			if lostEarly := blocked && v == 2 && errors.Is(err, errTableLost); err != nil && !lostEarly {
				t.Fatal(err)
			}
		}

		tick := time.NewTicker(10 * time.Millisecond)
		timeout := time.After(time.Minute)
		defer tick.Stop()
		for slices.ContainsFunc(s.generation.db.Tables(), func(t bdg.TableInfo) bool { return t.ID == 1 }) {
			select {
			case <-tick.C:
			case <-timeout:
				t.Fatal("no compaction")
			}
		}

		verifyErr := s.Verify()
		if blocked {
			if err := s.awaitDurable(t.Context(), s.generation, 3); !errors.Is(err, errTableLost) {
				t.Errorf("a flush that waits while the table is lost: %v", err)
			}
		}

		r := s.At(2)
		_, found, readErr := r.Get([]byte("1"))
		r.Close()
		s.Close()
		s, openErr := Open(dir, opts)
		if openErr == nil {
			s.Close()
		}

		for _, err := range []error{verifyErr, readErr, openErr} {
			if (blocked && !errors.Is(err, fault.Corrupt)) || (!blocked && (err != nil || !found)) {
				t.Errorf("blocked %v: verify %v; read %v, %v; open %v", blocked, verifyErr, found, readErr, openErr)
			}
		}
	}
}

// Compactions with several tables, on both compactors and beside checks, are never taken for a loss.
func TestNormalCompactionsAreNotReportedAsLoss(t *testing.T) {
	s := openStore(t, t.TempDir(), Options{MemtableBytes: 1 << 20})
	rng := rand.New(rand.NewPCG(1, 2))
	for v := uint64(1); v <= 400; v++ {
		txn := s.Begin(v)
		for range 20 {
			txn.Set(fmt.Append(nil, rng.IntN(6000)), make([]byte, 4000))
		}
		err := txn.Commit()
		s.SetFloor(v)
		if err == nil && v%50 == 0 {
			err = s.Verify()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
