package writebuffer

import (
	"fmt"
	"testing"

	"dfs/blockstore/kv"
	"dfs/blockstore/kv/mem"
)

// Readers of several versions share the cache. Each must get the values of its own version.
func TestCachedValuesBelongToTheirVersion(t *testing.T) {
	s := New(mem.New(), Options{LargeBytes: 1}) // every transaction is written to the base store at once
	defer s.Close()
	values := []string{"none", "a", "", "none", "b"} // by version
	var readers []kv.Reader

	for version, value := range values {
		if version > 0 {
			txn := s.Begin(uint64(version))
			err := txn.Set([]byte("k"), []byte(value))
			if value == "none" {
				err = txn.Delete([]byte("k"))
			}
			if err != nil || txn.Commit() != nil {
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
	cache := newReadCache(1)
	for i := range 5 * cacheKeys {
		cache.add(fmt.Append(nil, i), 1, nil, false)
	}
	cache.add([]byte("large"), 1, make([]byte, cachePairBytes), true)
	if _, known := cache.get([]byte("large"), 1); known || len(cache.current)+len(cache.previous) != 2*cacheKeys {
		t.Errorf("%d and %d keys; the large one: %v", len(cache.current), len(cache.previous), known)
	}
}
