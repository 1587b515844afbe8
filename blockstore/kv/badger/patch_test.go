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
	key, name := [32]byte{1}, func(i int) []byte { return fmt.Appendf(nil, "key %05d", i) }
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	for _, encrypted := range []bool{false, true} {
		opts := Options{Key: &key, Encrypt: func() bool { return encrypted }}
		from := t.TempDir()
		s, err := Open(from, opts)
		must(err)
		x := s.Begin(1)
		for i := range keys {
			must(x.Set(name(i), name(i*i)))
		}
		must(x.Commit())
		x.Close()
		must(s.Close())

		for _, sector := range []bool{false, true} {
			dir := t.TempDir()
			_, err := Copy(from, dir)
			must(err)

			tables, _ := filepath.Glob(filepath.Join(dir, "*", "*.sst"))
			b, err := os.ReadFile(tables[0])
			must(err)
			b[len(b)/3] ^= 8
			if sector {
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
				v, _, err := r.Get(name(i))
				must(err)
				if slices.ContainsFunc(gaps, func(g LostKeyRange) bool { return g.Overlaps(name(i), name(i)) }) {
					lost++
				} else if string(v) != string(name(i*i)) {
					t.Fatalf("key %d has %q", i, v)
				}
			}
			if (lost > 0) != sector || lost > keys/5 {
				t.Errorf("encrypted %t, sector %t: %d keys are in gaps", encrypted, sector, lost)
			}
			r.Close()
			must(s.Close())
		}
	}
}
