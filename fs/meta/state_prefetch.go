package meta

import (
	"bytes"
	"slices"

	"dfs/cluster/state"
)

// A read of one key from the store costs as much as about ten steps of a scan. An op that is about to read hundreds of
// neighbouring keys therefore scans for them first. This changes no result.

const (
	prefetchKeysMin = 32 // fewer keys are read one by one
	prefetchSkipMax = 8  // other keys that a scan may pass for each wanted key that it has decided
)

// prefetchTx is a transaction that remembers the values of some keys, until they are written.
type prefetchTx struct {
	state.Tx
	values map[string][]byte // nil: the key does not exist
}

// prefetch makes the op's later reads of the keys cheap. All keys must have the given prefix. It sorts them in place.
func (a *opApplier) prefetch(prefix []byte, keys [][]byte) error {
	if len(keys) < prefetchKeysMin {
		return nil
	}
	cache, ok := a.history.Tx.(*prefetchTx)
	if !ok {
		cache = &prefetchTx{a.history.Tx, make(map[string][]byte, 3*len(keys))}
		a.history.Tx = cache
	}
	slices.SortFunc(keys, bytes.Compare)
	return cache.load(prefix, keys)
}

// prefetchInodes returns a wrapper of tx in which reads of these inodes are cheap, as far as they have similar numbers.
// Files that were created together have such numbers.
func prefetchInodes(tx state.Tx, inos []Ino) (state.Tx, error) {
	if len(inos) < prefetchKeysMin {
		return tx, nil
	}

	inos = slices.Compact(slices.Sorted(slices.Values(inos)))
	cache := &prefetchTx{tx, make(map[string][]byte, len(inos))}
	var run [][]byte
	for i, ino := range inos {
		run = append(run, inodeKey(ino))
		if i+1 < len(inos) && inos[i+1]-ino <= inodeScanGapMax {
			continue
		}
		if len(run) >= inodeScanGapMax {
			if err := cache.load(keyPrefix('i'), run); err != nil {
				return nil, err
			}
		}
		run = run[:0]
	}
	return cache, nil
}

// namedInodes returns the inodes that a batch creates, renames or removes.
func (b Batch) namedInodes() []Ino {
	inos := make([]Ino, 0, len(b.Ops))
	for _, op := range b.Ops {
		switch o := AsConditional(op).Op.(type) {
		case Create:
			inos = append(inos, o.Ino)
		case Unlink:
			inos = append(inos, o.Ino)
		case Rename:
			inos = append(inos, o.Ino)
		case Rmdir:
			inos = append(inos, o.Ino)
		}
	}
	return inos
}

// load reads the keys with one scan, and remembers their values. They must be sorted and have the prefix. It gives up
// if they are too far apart; Get then reads the rest one by one.
func (t *prefetchTx) load(prefix []byte, keys [][]byte) error {
	// Each decided key earns credit, and each key of the scan costs one. So a scan through sparse keys ends early.
	credit := prefetchKeysMin
	stopped := false
	err := t.Tx.Scan(prefix, keys[0], func(k, v []byte) bool {
		for ; len(keys) > 0 && bytes.Compare(keys[0], k) <= 0; keys = keys[1:] {
			var value []byte
			if bytes.Equal(keys[0], k) {
				value = append([]byte{}, v...)
			}
			t.values[string(keys[0])] = value
			credit += prefetchSkipMax
		}
		credit--
		stopped = len(keys) == 0 || credit == 0
		return !stopped
	})

	if err == nil && !stopped {
		for _, k := range keys { // the scan has ended before these keys, so they do not exist
			t.values[string(k)] = nil
		}
	}
	return err
}

func (t *prefetchTx) Get(key []byte) ([]byte, bool, error) {
	if v, known := t.values[string(key)]; known {
		return bytes.Clone(v), v != nil, nil
	}
	return t.Tx.Get(key)
}

func (t *prefetchTx) Set(key, value []byte) error {
	delete(t.values, string(key))
	return t.Tx.Set(key, value)
}

func (t *prefetchTx) Delete(key []byte) error {
	delete(t.values, string(key))
	return t.Tx.Delete(key)
}
