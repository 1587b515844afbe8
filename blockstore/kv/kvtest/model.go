package kvtest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"dfs/blockstore/kv"
	"dfs/net/testenv"
)

// referenceStore is the simplest possible store: a whole map for each version.
type referenceStore struct {
	versions []map[string]string // by version; nil where none was committed
}

func (m *referenceStore) at(version uint64) map[string]string {
	for v := min(version, uint64(len(m.versions)-1)); ; v-- {
		if m.versions[v] != nil || v == 0 {
			return m.versions[v]
		}
	}
}

func formatScan(pairs map[string]string, prefix, from string) string {
	var out []string
	for _, k := range slices.Sorted(maps.Keys(pairs)) {
		if strings.HasPrefix(k, prefix) && k >= from {
			out = append(out, k+"="+pairs[k])
		}
	}
	return strings.Join(out, " ")
}

// testRandomHistoryMatchesModel runs a random history of commits, reads at kept versions, floors and reopenings beside
// the model.
func testRandomHistoryMatchesModel(t *testing.T, s kv.Store) {
	rng := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	model := &referenceStore{versions: []map[string]string{{}}}
	randomKey := func() string {
		return strings.Repeat(string(rune('a'+rng.IntN(3))), 1+rng.IntN(3)) + fmt.Sprint(rng.IntN(20))
	}

	var floor uint64
	type heldReader struct {
		version uint64
		r       kv.Reader
	}
	var heldReaders []heldReader

	checkReader := func(r kv.Reader, contents map[string]string, what string) {
		t.Helper()
		prefix := ""
		from := ""
		switch rng.IntN(4) {
		case 0:
			prefix = randomKey()[:1]
		case 1:
			from = randomKey()
		case 2:
			prefix = randomKey()[:2]
			from = prefix + "1"
		}

		if got, want := scanAsText(t, r, prefix, from), formatScan(contents, prefix, from); got != want {
			t.Fatalf("%s, scan(%q, %q):\n got %s\nwant %s", what, prefix, from, got, want)
		}

		k := randomKey()
		v, found, err := r.Get([]byte(k))
		must(t, err)
		if want, has := contents[k]; has != found || string(v) != want {
			t.Fatalf("%s, Get(%q) = %q, %v; want %q, %v", what, k, v, found, want, has)
		}
	}

	for step := range testenv.ByTier(250, 600, 600) {
		newest := uint64(len(model.versions) - 1)
		switch roll := rng.IntN(20); {
		case roll < 10: // a transaction
			version := newest + 1 + rng.Uint64N(3)
			next := maps.Clone(model.at(newest))
			txn := s.Begin(version)
			for range rng.IntN(8) {
				k, v := randomKey(), fmt.Sprint(step, "-", rng.IntN(100))
				if rng.IntN(3) == 0 {
					must(t, txn.Delete([]byte(k)))
					delete(next, k)
				} else {
					must(t, txn.Set([]byte(k), []byte(v)))
					next[k] = v
				}
				if rng.IntN(4) == 0 {
					checkReader(txn, next, fmt.Sprintf("step %d, inside transaction %d", step, version))
				}
			}

			if rng.IntN(5) > 0 {
				must(t, txn.Commit())
				for uint64(len(model.versions)) < version {
					model.versions = append(model.versions, nil)
				}
				model.versions = append(model.versions, next)
			}
			txn.Close()
		case roll < 15: // a read at a kept version
			version := floor + rng.Uint64N(newest-floor+2)
			r := s.At(version)
			checkReader(r, model.at(version), fmt.Sprintf("step %d, at %d of %d", step, version, newest))
			if rng.IntN(3) == 0 && len(heldReaders) < 10 {
				heldReaders = append(heldReaders, heldReader{min(version, newest), r})
			} else {
				r.Close()
			}
		case roll < 17: // a reader held since earlier
			if len(heldReaders) > 0 {
				i := rng.IntN(len(heldReaders))
				checkReader(heldReaders[i].r, model.at(heldReaders[i].version),
					fmt.Sprintf("step %d, held at %d", step, heldReaders[i].version))
				heldReaders[i].r.Close()
				heldReaders = slices.Delete(heldReaders, i, i+1)
			}
		case roll < 19:
			floor += rng.Uint64N(newest - floor + 1)
			s.SetFloor(floor)
		default:
			if reopener, ok := s.(Reopener); ok && rng.IntN(4) == 0 {
				for _, held := range heldReaders {
					held.r.Close()
				}
				heldReaders = nil
				s = reopener.Reopen(t)
				if n := s.Newest(); n != newest {
					t.Fatalf("step %d: Newest %d after reopening, want %d", step, n, newest)
				}
			}
		}
	}

	for _, held := range heldReaders {
		held.r.Close()
	}
}
