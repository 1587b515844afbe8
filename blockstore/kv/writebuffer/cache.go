package writebuffer

import (
	"sync"

	"dfs/blockstore/kv/tree"
)

// A change of a name reads the same few keys several times: when the name is looked up, when the op is tried, and when
// it is applied. A read from badger takes 2 to 5 us, and one from a map a fiftieth of that.

const (
	cacheKeys      = 2048 // in each of two maps
	cachePairBytes = 512  // a larger pair is not cached
)

// readCache caches the values that were last read from the newest version of the store below.
type readCache struct {
	mu                sync.Mutex
	newestVersion     uint64                 // the version that was written last, or is being written
	current, previous map[string]cachedValue // when current is full, it replaces previous
}

type cachedValue struct {
	value        []byte // nil if the key does not exist
	sinceVersion uint64 // the key has this value in this version and all later ones
}

func newReadCache(newest uint64) *readCache {
	return &readCache{newestVersion: newest, current: map[string]cachedValue{}, previous: map[string]cachedValue{}}
}

// get returns the value of key in a version, if it is cached. The caller must not change it.
func (r *readCache) get(key []byte, version uint64) (value []byte, known bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	cached, known := r.current[string(key)]
	if !known {
		cached, known = r.previous[string(key)]
	}
	return cached.value, known && cached.sinceVersion <= version
}

// add caches a value that was read from a version, unless a later version may have changed it.
func (r *readCache) add(key []byte, version uint64, value []byte, found bool) {
	if len(key)+len(value) > cachePairBytes {
		return
	}
	cached := cachedValue{sinceVersion: version}
	if found {
		cached.value = append([]byte{}, value...)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if version != r.newestVersion {
		return
	}
	if len(r.current) >= cacheKeys {
		r.current, r.previous = r.previous, r.current
		clear(r.current)
	}
	r.current[string(key)] = cached
}

// invalidate drops the keys that a version changes. Call it before that version is written.
func (r *readCache) invalidate(version uint64, changes tree.Tree) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.newestVersion = version
	changes.Ascend(nil, func(key, _ []byte) bool {
		delete(r.current, string(key))
		delete(r.previous, string(key))
		return true
	})
}
