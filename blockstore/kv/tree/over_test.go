package tree

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"dfs/net/testenv"
)

// treeScanner is a Scanner over a tree. A scan that reaches the end returns err.
type treeScanner struct {
	Tree
	err error
}

func (s treeScanner) Scan(prefix, from []byte, fn func(key, value []byte) bool) error {
	s.Ascend(slices.MaxFunc([][]byte{prefix, from}, bytes.Compare), func(k, v []byte) bool {
		return bytes.HasPrefix(k, prefix) && fn(k, v)
	})
	return s.err
}

// ScanOver returns the same pairs as a scan of one tree that holds both.
func TestScanOverMatchesScanOfMergedTree(t *testing.T) {
	rng := testenv.PCG(t, 3, 4)
	randomKey := func() []byte { return fmt.Append(nil, rng.IntN(150)) }
	for round := range 2000 {
		var below, over, merged Tree
		for range rng.IntN(30) {
			k := randomKey()
			below, merged = below.Set(k, []byte("below")), merged.Set(k, []byte("below"))
		}
		for range rng.IntN(30) {
			if k := randomKey(); rng.IntN(3) == 0 {
				over = over.Set(k, nil)
				merged = merged.Delete(k)
			} else {
				v := []byte("over")[:rng.IntN(5)] // an empty value is no delete
				over = over.Set(k, v)
				merged = merged.Set(k, v)
			}
		}

		prefix := randomKey()[:rng.IntN(2)]
		from := randomKey()
		limit := 1 + rng.IntN(40)
		collectPairs := func(
			scan func(prefix, from []byte, fn func(key, value []byte) bool) error,
		) (got []string) {
			err := scan(prefix, from, func(k, v []byte) bool {
				got = append(got, fmt.Sprintf("%s=%s", k, v))
				return len(got) < limit
			})
			if err != nil {
				t.Fatal(err)
			}
			return got
		}

		got := collectPairs(func(prefix, from []byte, fn func(key, value []byte) bool) error {
			return over.ScanOver(treeScanner{Tree: below}, prefix, from, fn)
		})
		if want := collectPairs(treeScanner{Tree: merged}.Scan); !slices.Equal(got, want) {
			t.Fatalf("round %d, prefix %q from %q, at most %d: %v, want %v", round, prefix, from, limit, got, want)
		}
	}
}

// After an error ScanOver passes on no more pairs, because it does not know the next key below.
func TestScanOverStopsAtError(t *testing.T) {
	scanErr := errors.New("broken")
	below := treeScanner{Tree{}.Set([]byte("b"), []byte("1")), scanErr}
	over := Tree{}.Set([]byte("a"), []byte("2")).Set([]byte("c"), []byte("3"))

	var got []string
	err := over.ScanOver(below, nil, nil, func(k, _ []byte) bool {
		got = append(got, string(k))
		return true
	})
	if !errors.Is(err, scanErr) || !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("%v, %v", got, err)
	}
}
