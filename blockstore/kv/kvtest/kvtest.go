// Package kvtest is the contract suite of kv.Store. Every implementation runs all of it.
package kvtest

import (
	"fmt"
	"sync"
	"testing"

	"dfs/blockstore/kv"
	"dfs/net/fault"
)

// Reopener is a store that can be closed and opened again with its contents. Reopen closes the receiver. The open
// function given to Run may return one.
type Reopener interface {
	kv.Store
	Reopen(t *testing.T) kv.Store
}

// Run runs the contract suite. open makes an empty store for each test and closes it by t.Cleanup.
func Run(t *testing.T, open func(t *testing.T) kv.Store) {
	for _, c := range []struct {
		name string
		test func(*testing.T, kv.Store)
	}{
		{"empty", testNewStoreIsEmpty},
		{"own writes", testTxnSeesOwnWrites},
		{"versions", testReaderSeesItsVersion},
		{"floor", testFloorKeepsNeededVersions},
		{"scan", testScanFollowsPrefixAndStart},
		{"scan merges", testScanMergesPendingWrites},
		{"abandoned", testAbandonedTxnChangesNothing},
		{"limits", testSizeLimitsAreEnforced},
		{"order of commits", testCommitRefusesOldVersion},
		{"empty commit", testEmptyCommitAdvancesVersion},
		{"slices are copies", testSlicesAreCopied},
		{"readers beside the writer", testReadersAreIsolatedFromWriter},
		{"large transaction", testLargeTxnCommits},
		{"wipe", testWipeEmptiesStore},
		{"durable", testDurableNeverDecreases},
		{"model", testRandomHistoryMatchesModel},
	} {
		t.Run(c.name, func(t *testing.T) { c.test(t, open(t)) })
	}

	if s, ok := open(t).(Reopener); ok {
		t.Run("reopen", func(t *testing.T) { testReopenKeepsVersions(t, s) })
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// commitPairs commits version with the pairs given; an empty value deletes.
func commitPairs(t *testing.T, s kv.Store, version uint64, pairs ...string) {
	t.Helper()
	txn := s.Begin(version)
	defer txn.Close()
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] == "" {
			must(t, txn.Delete([]byte(pairs[i])))
		} else {
			must(t, txn.Set([]byte(pairs[i]), []byte(pairs[i+1])))
		}
	}
	must(t, txn.Commit())
}

// scanAsText returns the result of a scan as "k=v k=v", and checks that Get agrees.
func scanAsText(t *testing.T, r kv.Reader, prefix, from string) string {
	t.Helper()
	var out string
	type pair struct{ k, v string }
	var pairs []pair
	var fromKey []byte
	if from != "" {
		fromKey = []byte(from)
	}
	must(t, r.Scan([]byte(prefix), fromKey, func(k, v []byte) bool {
		pairs = append(pairs, pair{string(k), string(v)})
		return true
	}))

	for i, p := range pairs {
		if i > 0 {
			out += " "
		}
		out += p.k + "=" + p.v
		if v, found, err := r.Get([]byte(p.k)); err != nil || !found || string(v) != p.v {
			t.Fatalf("Get(%q) = %q, %v, %v after a scan found %q", p.k, v, found, err, p.v)
		}
	}
	return out
}

func requireContents(t *testing.T, r kv.Reader, want string) {
	t.Helper()
	if got := scanAsText(t, r, "", ""); got != want {
		t.Fatalf("found %q, want %q", got, want)
	}
}

func requireContentsAt(t *testing.T, s kv.Store, version uint64, want string) {
	t.Helper()
	r := s.At(version)
	defer r.Close()
	requireContents(t, r, want)
}

func testNewStoreIsEmpty(t *testing.T, s kv.Store) {
	if n := s.Newest(); n != 0 {
		t.Fatalf("Newest %d", n)
	}
	requireContentsAt(t, s, 0, "")
	requireContentsAt(t, s, 9, "")
	r := s.At(1)
	defer r.Close()
	if v, found, err := r.Get([]byte("a")); v != nil || found || err != nil {
		t.Fatalf("Get = %q, %v, %v", v, found, err)
	}
}

func testTxnSeesOwnWrites(t *testing.T, s kv.Store) {
	commitPairs(t, s, 1, "a", "1", "b", "1")

	txn := s.Begin(2)
	defer txn.Close()
	must(t, txn.Set([]byte("c"), []byte("2")))
	must(t, txn.Set([]byte("a"), []byte("2")))
	must(t, txn.Delete([]byte("b")))
	must(t, txn.Delete([]byte("never")))

	requireContents(t, txn, "a=2 c=2")
	requireContentsAt(t, s, 2, "a=1 b=1")

	must(t, txn.Set([]byte("b"), []byte("3")))
	requireContents(t, txn, "a=2 b=3 c=2")
	must(t, txn.Commit())
	requireContentsAt(t, s, 2, "a=2 b=3 c=2")
}

func testReaderSeesItsVersion(t *testing.T, s kv.Store) {
	commitPairs(t, s, 3, "a", "3")
	commitPairs(t, s, 5, "a", "5", "b", "5")
	commitPairs(t, s, 9, "a", "")

	for _, c := range []struct {
		version uint64
		want    string
	}{{0, ""}, {2, ""}, {3, "a=3"}, {4, "a=3"}, {5, "a=5 b=5"}, {8, "a=5 b=5"}, {9, "b=5"}, {1 << 40, "b=5"}} {
		requireContentsAt(t, s, c.version, c.want)
	}
	if n := s.Newest(); n != 9 {
		t.Fatalf("Newest %d, want 9", n)
	}

	future := s.At(1 << 40) // reads the newest version of the moment it was made
	defer future.Close()
	commitPairs(t, s, 10, "a", "10")
	requireContents(t, future, "b=5")
}

func testFloorKeepsNeededVersions(t *testing.T, s kv.Store) {
	commitPairs(t, s, 1, "a", "1", "b", "1")
	held := s.At(1)
	defer held.Close()
	for v := uint64(2); v <= 40; v++ {
		commitPairs(t, s, v, "a", fmt.Sprint(v))
	}

	s.SetFloor(30)
	s.SetFloor(20) // a lower floor changes nothing
	requireContentsAt(t, s, 30, "a=30 b=1")
	requireContentsAt(t, s, 35, "a=35 b=1")
	requireContents(t, held, "a=1 b=1") // readable until it is closed
	s.SetFloor(1000)                    // above the newest version
	requireContentsAt(t, s, 1000, "a=40 b=1")
	commitPairs(t, s, 41, "a", "41")
	requireContentsAt(t, s, 1000, "a=41 b=1")
}

func testScanFollowsPrefixAndStart(t *testing.T, s kv.Store) {
	commitPairs(t, s, 1, "a", "1", "b", "2", "ba", "3", "bb", "4", "bb\x00", "5", "c", "6", "\xff", "7", "\xff\xff",
		"8")
	r := s.At(1)
	defer r.Close()
	for _, c := range []struct{ prefix, from, want string }{
		{"", "", "a=1 b=2 ba=3 bb=4 bb\x00=5 c=6 \xff=7 \xff\xff=8"},
		{"b", "", "b=2 ba=3 bb=4 bb\x00=5"},
		{"b", "bb", "bb=4 bb\x00=5"},
		{"b", "a", "b=2 ba=3 bb=4 bb\x00=5"},
		{"b", "c", ""},
		{"", "bb\x00", "bb\x00=5 c=6 \xff=7 \xff\xff=8"},
		{"\xff", "", "\xff=7 \xff\xff=8"},
		{"x", "", ""},
	} {
		if got := scanAsText(t, r, c.prefix, c.from); got != c.want {
			t.Errorf("Scan(%q, %q) = %q, want %q", c.prefix, c.from, got, c.want)
		}
	}

	n := 0
	must(t, r.Scan(nil, nil, func(k, v []byte) bool { n++; return n < 3 }))
	if n != 3 {
		t.Errorf("a scan told to stop after 3 called %d times", n)
	}

	// A scan's callback may call Get and Scan of the same reader.
	must(t, r.Scan([]byte("a"), nil, func(k, v []byte) bool {
		if got, found, err := r.Get([]byte("c")); err != nil || !found || string(got) != "6" {
			t.Errorf("Get inside a scan: %q, %v, %v", got, found, err)
		}
		must(t, r.Scan([]byte("b"), nil, func(k, v []byte) bool { return true }))
		return true
	}))
}

func testScanMergesPendingWrites(t *testing.T, s kv.Store) {
	commitPairs(t, s, 1, "b", "1", "d", "1", "f", "1")
	txn := s.Begin(2)
	defer txn.Close()

	for _, k := range []string{"a", "c", "d", "g"} {
		must(t, txn.Set([]byte(k), []byte("2")))
	}
	must(t, txn.Delete([]byte("b")))
	must(t, txn.Delete([]byte("e")))
	must(t, txn.Set([]byte("e"), []byte("3"))) // set again after its delete
	must(t, txn.Set([]byte("h"), []byte("3")))
	must(t, txn.Delete([]byte("h")))

	requireContents(t, txn, "a=2 c=2 d=2 e=3 f=1 g=2")
	if got := scanAsText(t, txn, "", "d"); got != "d=2 e=3 f=1 g=2" {
		t.Fatalf("from d: %q", got)
	}
	must(t, txn.Commit())
	requireContentsAt(t, s, 2, "a=2 c=2 d=2 e=3 f=1 g=2")
}

func testAbandonedTxnChangesNothing(t *testing.T, s kv.Store) {
	commitPairs(t, s, 1, "a", "1")
	txn := s.Begin(2)
	must(t, txn.Set([]byte("a"), []byte("2")))
	txn.Close()
	requireContentsAt(t, s, 2, "a=1")
	commitPairs(t, s, 2, "b", "2")
	requireContentsAt(t, s, 2, "a=1 b=2")
}

func testSizeLimitsAreEnforced(t *testing.T, s kv.Store) {
	txn := s.Begin(1)
	defer txn.Close()
	key, value := make([]byte, kv.MaxKey), make([]byte, kv.MaxValue)
	must(t, txn.Set(key, value))
	must(t, txn.Set([]byte{1}, nil))

	for _, c := range []struct {
		key, value int
		kind       fault.Kind
	}{{0, 1, fault.Invalid}, {kv.MaxKey + 1, 1, fault.Invalid}, {1, kv.MaxValue + 1, fault.TooBig}} {
		if err := txn.Set(make([]byte, c.key), make([]byte, c.value)); fault.KindOf(err) != c.kind {
			t.Errorf("key %d, value %d: %v, want %v", c.key, c.value, err, c.kind)
		}
	}

	must(t, txn.Commit())
	r := s.At(1)
	defer r.Close()
	if v, found, err := r.Get(key); err != nil || !found || len(v) != kv.MaxValue {
		t.Fatalf("largest pair: %d bytes, %v, %v", len(v), found, err)
	}
	if v, found, err := r.Get([]byte{1}); err != nil || !found || len(v) != 0 {
		t.Fatalf("empty value: %q, %v, %v", v, found, err)
	}
}

func testCommitRefusesOldVersion(t *testing.T, s kv.Store) {
	commitPairs(t, s, 5, "a", "5")
	for _, v := range []uint64{0, 4, 5} {
		txn := s.Begin(v)
		must(t, txn.Set([]byte("a"), []byte("again")))
		if err := txn.Commit(); fault.KindOf(err) != fault.Invalid {
			t.Errorf("commit of %d after 5: %v, want invalid", v, err)
		}
		txn.Close()
	}
	requireContentsAt(t, s, 9, "a=5")
}

func testEmptyCommitAdvancesVersion(t *testing.T, s kv.Store) {
	commitPairs(t, s, 1, "a", "1")
	commitPairs(t, s, 7)
	if n := s.Newest(); n != 7 {
		t.Fatalf("Newest %d, want 7", n)
	}
	requireContentsAt(t, s, 7, "a=1")
	if reopener, ok := s.(Reopener); ok {
		if n := reopener.Reopen(t).Newest(); n != 7 {
			t.Fatalf("Newest %d after reopening, want 7", n)
		}
	}
}

func testSlicesAreCopied(t *testing.T, s kv.Store) {
	txn := s.Begin(1)
	k, v := []byte("a"), []byte("1")
	must(t, txn.Set(k, v))
	k[0], v[0] = 'x', 'x'
	must(t, txn.Commit())
	txn.Close()

	r := s.At(1)
	got, _, err := r.Get([]byte("a"))
	must(t, err)
	got[0] = 'y'
	r.Close()
	requireContentsAt(t, s, 1, "a=1")
}

// A reader sees one version, whatever is committed meanwhile. Here all keys of a version have the same value.
func testReadersAreIsolatedFromWriter(t *testing.T, s kv.Store) {
	const keys, versions = 20, 200
	var wg sync.WaitGroup
	stop := make(chan struct{})
	for range 3 {
		wg.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				version := s.Newest()
				r := s.At(version)
				n := 0
				err := r.Scan(nil, nil, func(k, v []byte) bool {
					if string(v) != fmt.Sprint(version) {
						t.Errorf("%s = %s at %d", k, v, version)
					}
					n++
					return true
				})
				if err != nil || (version > 0 && n != keys) {
					t.Errorf("at %d: %d keys, %v", version, n, err)
				}
				r.Close()
			}
		})
	}

	for v := uint64(1); v <= versions; v++ {
		txn := s.Begin(v)
		for k := range keys {
			must(t, txn.Set(fmt.Appendf(nil, "%02d", k), fmt.Append(nil, v)))
		}
		must(t, txn.Commit())
		txn.Close()
	}

	close(stop)
	wg.Wait()
}

// A log entry becomes one transaction, which may change 8,000 keys and 2 MiB.
func testLargeTxnCommits(t *testing.T, s kv.Store) {
	const n, size = 8000, 200
	txn := s.Begin(1)
	for i := range n {
		must(t, txn.Set(fmt.Appendf(nil, "key %09d of a length that is usual", i), make([]byte, size)))
	}
	must(t, txn.Commit())
	txn.Close()

	r := s.At(1)
	defer r.Close()
	got := 0
	must(t, r.Scan(nil, nil, func(k, v []byte) bool { got++; return len(v) == size }))
	if got != n {
		t.Fatalf("%d keys, want %d", got, n)
	}
}

func testWipeEmptiesStore(t *testing.T, s kv.Store) {
	commitPairs(t, s, 50, "a", "1", "b", "2")
	must(t, s.Wipe())
	if n := s.Newest(); n != 0 {
		t.Fatalf("Newest %d after Wipe", n)
	}
	requireContentsAt(t, s, 50, "")

	commitPairs(t, s, 7, "c", "3") // a wiped store accepts lower versions than before
	requireContentsAt(t, s, 7, "c=3")
	commitPairs(t, s, 80, "c", "4")
	requireContentsAt(t, s, 60, "c=3")

	if reopener, ok := s.(Reopener); ok {
		s = reopener.Reopen(t)
		requireContentsAt(t, s, 80, "c=4")
		requireContentsAt(t, s, 60, "c=3")
	}
}

func testReopenKeepsVersions(t *testing.T, s kv.Store) {
	reopener := s.(Reopener)
	commitPairs(t, s, 3, "a", "3")
	commitPairs(t, s, 8, "a", "8", "b", "8")

	s = reopener.Reopen(t)
	if n := s.Newest(); n != 8 {
		t.Fatalf("Newest %d, want 8", n)
	}
	requireContentsAt(t, s, 3, "a=3")
	requireContentsAt(t, s, 8, "a=8 b=8")
	if d := s.Durable(); d != 8 {
		t.Fatalf("Durable %d after a clean stop at 8", d)
	}

	commitPairs(t, s, 9, "b", "")
	requireContentsAt(t, s, 9, "a=8")
}

func testDurableNeverDecreases(t *testing.T, s kv.Store) {
	last := s.Durable()
	for v := uint64(1); v <= 50; v++ {
		commitPairs(t, s, v, "a", fmt.Sprint(v))
		d := s.Durable()
		if d < last || d > v {
			t.Fatalf("Durable %d at %d, was %d", d, v, last)
		}
		last = d
	}
}
