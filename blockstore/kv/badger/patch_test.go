package badger

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"dfs/net/fault"
)

// After Patch, every key outside the gaps has its value. One flipped bit leaves no gap.
func TestPatchKeepsAllKeysOutsideLostRanges(t *testing.T) {
	const keys = 5000
	key, nameOf := [32]byte{1}, func(i int) []byte { return fmt.Appendf(nil, "key %05d", i) }
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	for _, encrypted := range []bool{false, true} {
		opts := Options{Key: &key, Encrypt: func() bool { return encrypted }}
		sourceDir := t.TempDir()
		s, err := Open(sourceDir, opts)
		must(err)
		txn := s.Begin(1)
		for i := range keys {
			must(txn.Set(nameOf(i), nameOf(i*i)))
		}
		must(txn.Commit())
		txn.Close()
		must(s.Close())

		for _, wipeSector := range []bool{false, true} {
			dir := t.TempDir()
			_, err := Copy(sourceDir, dir)
			must(err)

			tables, _ := filepath.Glob(filepath.Join(dir, "*", "*.sst"))
			b, err := os.ReadFile(tables[0])
			must(err)
			b[len(b)/3] ^= 8
			if wipeSector {
				clear(b[len(b)/3:][:4096])
			}
			must(os.WriteFile(tables[0], b, 0o600))
			if _, err := Open(dir, opts); !errors.Is(err, fault.Corrupt) {
				t.Fatalf("the damage is not found: %v", err)
			}

			gaps, err := Patch(dir, key)
			must(err)
			s, err := Open(dir, opts)
			must(err)

			r := s.At(1)
			lost := 0
			for i := range keys {
				v, _, err := r.Get(nameOf(i))
				must(err)
				if slices.ContainsFunc(gaps, func(g LostKeyRange) bool { return g.Overlaps(nameOf(i), nameOf(i)) }) {
					lost++
				} else if string(v) != string(nameOf(i*i)) {
					t.Fatalf("key %d has %q", i, v)
				}
			}
			if (lost > 0) != wipeSector || lost > keys/5 {
				t.Errorf("encrypted %t, sector %t: %d keys are in gaps", encrypted, wipeSector, lost)
			}
			r.Close()
			must(s.Close())
		}
	}
}
