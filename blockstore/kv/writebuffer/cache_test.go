package writebuffer

import (
	"fmt"
	"testing"

	"dfs/blockstore/kv"
	"dfs/blockstore/kv/mem"
)

// Readers of several versions share the cache. Each must get the values of its own version.
func TestCachedValuesBelongToTheirVersion(t *testing.T) {
	s := New(mem.New(), Options{LargeBytes: 1}) // every transaction is written below at once
	defer s.Close()
	values := []string{"none", "a", "", "none", "b"} // by version
	var readers []kv.Reader

	for version, value := range values {
		if version > 0 {
			x := s.Begin(uint64(version))
			err := x.Set([]byte("k"), []byte(value))
			if value == "none" {
				err = x.Delete([]byte("k"))
			}
			if err != nil || x.Commit() != nil {
				t.Fatal("cannot commit", version)
			}
		}
		readers = append(readers, s.At(uint64(version)))
		defer readers[version].Close()
		for range 3 {
			for i, r := range readers {
				got, found, err := r.Get([]byte("k"))
				if err != nil || found == (values[i] == "none") || (found && string(got) != values[i]) {
					t.Fatalf("version %d of %d has %q, %v, %v", i, version, got, found, err)
				}
				clear(got) // the slice is the caller's
			}
		}
	}

	if err := s.Wipe(); err != nil {
		t.Fatal(err)
	}
	r := s.At(0)
	defer r.Close()
	if _, found, err := r.Get([]byte("k")); found || err != nil {
		t.Errorf("after a wipe: %v, %v", found, err)
	}
}

func TestCacheIsBounded(t *testing.T) {
	r := newReadCache(1)
	for i := range 5 * cacheKeys {
		r.add(fmt.Append(nil, i), 1, nil, false)
	}
	r.add([]byte("large"), 1, make([]byte, cachePairBytes), true)
	if _, known := r.get([]byte("large"), 1); known || len(r.current)+len(r.previous) != 2*cacheKeys {
		t.Errorf("%d and %d keys; the large one: %v", len(r.current), len(r.previous), known)
	}
}
