package segment

import "dfs/blockstore"

// entriesMax is the number of index entries kept decoded, some 200 bytes each. They cover 64 MiB of data in extents
// of 4 KiB, and 64 GiB in large ones.
const entriesMax = 16384

// indexEntryCache keeps the index entries of extents that were read lately. The store's mu guards it.
type indexEntryCache struct {
	byID       map[blockstore.ID]*indexEntry
	generation uint64 // counts invalidations and flushes: an entry read from the index before one may be outdated

	missedMillisecond [idTimeBytes]byte // of the last ID that was sought in the index
	missesInRow       int               // in that millisecond
}

// countMiss counts a lookup in the index. It returns true once for each row of scanIDsMin lookups in one millisecond.
// Such a caller walks over the small extents of a file, as the check after each commit does.
func (c *indexEntryCache) countMiss(id blockstore.ID) bool {
	if millisecond := [idTimeBytes]byte(id[:]); millisecond != c.missedMillisecond {
		c.missedMillisecond = millisecond
		c.missesInRow = 0
	}
	c.missesInRow++
	return c.missesInRow == scanIDsMin
}

// prefetchMax limits the entries that cacheMillisecond reads.
const prefetchMax = 1024

// cacheMillisecond adds to the cache the entries whose IDs have the time of id. It leaves errors to the lookups.
func (s *Store) cacheMillisecond(id blockstore.ID, generation uint64) {
	r := s.index.At(newestVersion)
	defer r.Close()

	var ids []blockstore.ID
	var entries []*indexEntry
	err := r.Scan(entryKey(id)[:len(entryPrefix)+idTimeBytes], nil, func(key, value []byte) bool {
		if e, err := decodeEntry(value); err == nil && len(key) == len(entryPrefix)+len(id) {
			ids = append(ids, blockstore.ID(key[len(entryPrefix):]))
			entries = append(entries, e)
		}
		return len(ids) < prefetchMax
	})
	if err != nil {
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for i, id := range ids {
		// The index has an outdated entry for an extent whose change waits in memory.
		if _, known := s.entryInMemoryLocked(id); !known {
			s.entryCache.add(id, entries[i], generation)
		}
	}
}

// invalidate removes the entry of id, because it has changed.
func (c *indexEntryCache) invalidate(id blockstore.ID) {
	c.generation++
	delete(c.byID, id)
}

// add stores the entry of id from the index, unless an entry has changed since generation was read.
func (c *indexEntryCache) add(id blockstore.ID, e *indexEntry, generation uint64) {
	if c.generation != generation {
		return
	}
	if c.byID == nil || len(c.byID) >= entriesMax {
		c.byID = map[blockstore.ID]*indexEntry{} // drop all at once: entries in use are soon cached again
	}
	c.byID[id] = e
}
