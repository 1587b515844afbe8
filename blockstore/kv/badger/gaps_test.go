package badger

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"dfs/blockstore/kv"
	"dfs/blockstore/kv/mem"
	"dfs/net/testenv"
)

// commitChanges commits a version that sets some keys and deletes others.
func commitChanges(t testing.TB, s kv.Store, version uint64, set, deleted string) {
	t.Helper()
	txn := s.Begin(version)
	defer txn.Close()
	for _, k := range strings.Fields(deleted) {
		if err := txn.Delete([]byte(k)); err != nil {
			t.Fatal(err)
		}
	}
	for _, k := range strings.Fields(set) {
		if err := txn.Set([]byte(k), []byte("x")); err != nil {
			t.Fatal(err)
		}
	}
	if err := txn.Commit(); err != nil {
		t.Fatal(err)
	}
}

// firstKey returns the first key of a scan, "" if there is none.
func firstKey(t testing.TB, r kv.Reader, prefix, from string) (got string) {
	t.Helper()
	if err := r.Scan([]byte(prefix), []byte(from), func(k, _ []byte) bool {
		got = string(k)
		return false
	}); err != nil {
		t.Fatal(err)
	}
	return got
}

func firstKeyAt(t testing.TB, s kv.Store, version uint64, prefix string) string {
	t.Helper()
	r := s.At(version)
	defer r.Close()
	return firstKey(t, r, prefix, "")
}

// formatDeadRanges returns the remembered gaps as "from-to". A '+' stands for the zero byte that makes the next key
// after one.
func formatDeadRanges(s *Store) string {
	var ranges []string
	for _, deadRange := range s.generation.deadRanges.ranges {
		ranges = append(ranges, strings.ReplaceAll(fmt.Sprintf("%s-%s", deadRange.from, deadRange.to), "\x00", "+"))
	}
	return strings.Join(ranges, " ")
}

// A second search for the first live key skips the dead ones before it, and still finds every key that was set since.
func TestDeadRangesAreRecordedAndHideNoNewKey(t *testing.T) {
	dir := t.TempDir()
	s := openReopenable(t, dir, 1)
	requireFirstKey := func(at uint64, want, gaps string) {
		t.Helper()
		for range 2 { // the first search finds the gap, the second uses it
			if k := firstKeyAt(t, s, at, "q"); k != want {
				t.Fatalf("version %d begins with %q, want %q", at, k, want)
			}
			if got := formatDeadRanges(s.Store); got != gaps {
				t.Fatalf("gaps %q, want %q", got, gaps)
			}
		}
	}

	commitChanges(t, s, 1, "q1 q2 q3 q5 r1", "")
	requireFirstKey(1, "q1", "")
	commitChanges(t, s, 2, "", "q1 q2 q3")
	requireFirstKey(1, "q1", "") // a reader of an older version learns nothing about a newer one
	requireFirstKey(2, "q5", "q-q5")
	requireFirstKey(1, "q1", "q-q5")

	commitChanges(t, s, 3, "q2", "")
	requireFirstKey(3, "q2", "q-q2")
	requireFirstKey(2, "q5", "q-q2")
	commitChanges(t, s, 4, "", "q2 q5")
	requireFirstKey(4, "", "q-r")

	txn := s.Begin(5)
	if err := txn.Set([]byte("q4"), nil); err != nil {
		t.Fatal(err)
	}
	if k := firstKey(t, txn, "q", ""); k != "q4" {
		t.Errorf("a transaction finds %q of its own", k)
	}
	txn.Close() // no commit: the gap stays
	requireFirstKey(4, "", "q-r")
	commitChanges(t, s, 5, "q7 a1", "")
	requireFirstKey(5, "q7", "q-q7")

	// A reopened store knows no gaps, and a reader of an older version must not teach it a wrong one.
	s = s.Reopen(t).(reopenableStore)
	requireFirstKey(4, "", "")
	requireFirstKey(5, "q7", "q-q7")
}

// Dead entries between live keys become gaps too, wherever scans begin. The map of a file that was written in many
// pieces looks like that.
func TestDeadRangesBetweenLiveKeysAreRecorded(t *testing.T) {
	s := openReopenable(t, t.TempDir(), 4)
	commitChanges(t, s, 1, "x1 x2 x3 x4 x5 x6 x7 x8 x9 y", "")
	commitChanges(t, s, 2, "x4", "x1 x2 x3 x5 x7 x8 x9")
	for _, c := range []struct{ from, first, gaps string }{
		{"x3", "x4", ""}, // the range holds only two dead entries, fewer than the minimum
		{"x2", "x4", "x2-x4"},
		{"x3", "x4", "x2-x4"},
		{"x", "x4", "x2-x4"},
		{"x8", "", "x2-x4 x8-y"},
		{"x61", "", "x2-x4 x8-y"},
	} {
		if got := strings.Join(scanKeys(t, s, 2, "x", c.from, 1), ""); got != c.first ||
			formatDeadRanges(s.Store) != c.gaps {
			t.Errorf("from %s the first is %q, with gaps %q; want %q and %q",
				c.from, got, formatDeadRanges(s.Store), c.first, c.gaps)
		}
	}

	commitChanges(t, s, 3, "x8", "x6")
	if got := strings.Join(scanKeys(t, s, 3, "x", "", 9), " "); got != "x4 x8" ||
		formatDeadRanges(s.Store) != "x2-x4 x4+-x8 x8+-y" {
		t.Errorf("%q are left, with gaps %q", got, formatDeadRanges(s.Store))
	}
}

// A reader does not know which keys were set after its version, so it must not record a gap.
func TestOldReaderRecordsNoDeadRange(t *testing.T) {
	s := openReopenable(t, t.TempDir(), 1)
	commitChanges(t, s, 1, "q1 q3", "")
	commitChanges(t, s, 2, "", "q1")
	r := s.At(2)
	defer r.Close()
	commitChanges(t, s, 3, "q2", "")
	if k := firstKey(t, r, "q", ""); k != "q3" || formatDeadRanges(s.Store) != "" {
		t.Errorf("it begins with %q, with gaps %q", k, formatDeadRanges(s.Store))
	}
}

// The number of remembered gaps is limited.
func TestDeadRangeCountIsBounded(t *testing.T) {
	set := newDeadRangeSet(0)
	for i := range 2 * gapsMax {
		set.record(fmt.Appendf(nil, "q%d", i), fmt.Appendf(nil, "q%d+", i), 0)
	}
	if len(set.ranges) != gapsMax {
		t.Errorf("%d are known", len(set.ranges))
	}
}

// scanKeys returns up to n keys of a scan.
func scanKeys(t testing.TB, s kv.Store, version uint64, prefix, from string, n int) (keys []string) {
	t.Helper()
	r := s.At(version)
	defer r.Close()
	err := r.Scan([]byte(prefix), []byte(from), func(k, _ []byte) bool {
		keys = append(keys, string(k))
		return len(keys) < n
	})
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

// For random changes and versions, a scan with gaps returns the same keys as one without.
func TestScanWithDeadRangesMatchesMemoryStore(t *testing.T) {
	seed := testenv.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	s := openReopenable(t, t.TempDir(), 1+rng.IntN(3))
	model := mem.New()
	randomKeys := func(n int) string {
		var b strings.Builder
		for range n {
			fmt.Fprintf(&b, "%c%c%c ", 'a'+rng.IntN(2), 'a'+rng.IntN(4), 'a'+rng.IntN(4))
		}
		return b.String()
	}

	for version := uint64(1); version <= testenv.ByTier[uint64](400, 1500, 1500); version++ {
		set, deleted := randomKeys(rng.IntN(3)), randomKeys(rng.IntN(8))
		commitChanges(t, s, version, set, deleted)
		commitChanges(t, model, version, set, deleted)
		if rng.IntN(testenv.ByTier(60, 200, 200)) == 0 {
			s = s.Reopen(t).(reopenableStore)
		}
		for range 8 {
			at := version - uint64(rng.IntN(int(min(version, 4))))
			prefix := randomKeys(1)[:rng.IntN(3)]
			from := prefix
			if rng.IntN(3) == 0 {
				from = randomKeys(1)[:1+rng.IntN(3)]
			}
			n := 1 + rng.IntN(6)
			if got, want := scanKeys(t, s, at, prefix, from, n),
				scanKeys(t, model, at, prefix, from, n); !slices.Equal(got, want) {
				t.Fatalf("version %d, read after %d: %q from %q has %q, want %q", at, version, prefix, from, got, want)
			}
		}
	}
}

// BenchmarkHead finds the first key of a queue behind 20,000 deleted ones.
func BenchmarkHead(b *testing.B) {
	s, err := Open(b.TempDir(), Options{})
	if err != nil {
		b.Fatal(err)
	}
	defer s.Close()
	for v := range uint64(20_000) {
		commitChanges(b, s, v+1, fmt.Sprintf("q%08d", v+1), fmt.Sprintf("q%08d", v))
	}
	for b.Loop() {
		if k := firstKeyAt(b, s, s.Newest(), "q"); k != "q00020000" {
			b.Fatal(k)
		}
	}
}

// BenchmarkMap reads three extents of a file's map at a time, as read-ahead does. In the second case each extent
// replaced 800 small pieces.
func BenchmarkMap(b *testing.B) {
	const extents = 100
	for _, pieces := range []int{0, 800} {
		b.Run(fmt.Sprint(pieces), func(b *testing.B) {
			s, err := Open(b.TempDir(), Options{})
			if err != nil {
				b.Fatal(err)
			}
			defer s.Close()
			for k := range extents {
				var small strings.Builder
				for i := range pieces {
					fmt.Fprintf(&small, "x%04d%04d ", k, i)
				}
				commitChanges(b, s, uint64(2*k+1), small.String(), "")
				commitChanges(b, s, uint64(2*k+2), fmt.Sprintf("x%04d9999", k), small.String())
			}
			for i := 0; b.Loop(); i++ {
				if got := scanKeys(b, s, s.Newest(), "x",
					fmt.Sprintf("x%04d%04d", i/4%(extents-3), i%4*200), 3); len(got) != 3 {
					b.Fatal(got)
				}
			}
		})
	}
}
