package segment

import "dfs/blockstore"

// entriesMax is the number of index entries kept decoded, some 200 bytes each. They cover 64 MiB of data in extents
// of 4 KiB, and 64 GiB in large ones.
const entriesMax = 16384

// indexEntryCache keeps the index entries of extents that were read lately. The store's mu guards it.
type indexEntryCache struct {
	byID       map[blockstore.ID]*indexEntry
	generation uint64 // counts calls of invalidate: an entry read from the index before such a call may be outdated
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
