package control

import (
	"net"
	"slices"
	"sync"
)

// connTable lists the connections of a gate, oldest first, at most gateConnsMax. If the table is full, a new connection
// replaces the oldest one that has not been admitted yet. So idle connections without a token cannot keep clients out.
type connTable struct {
	mu      sync.Mutex
	entries []*connEntry
}

type connEntry struct {
	conn     net.Conn
	admitted bool // its client has shown the right to ask
}

// add adds a connection and returns its entry as added. If another connection had to make room, add returns that one
// as evicted, and the caller must close it. Both results are nil if the table is full of admitted connections.
func (c *connTable) add(conn net.Conn) (added, evicted *connEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.entries) >= gateConnsMax {
		i := slices.IndexFunc(c.entries, func(x *connEntry) bool { return !x.admitted })
		if i < 0 {
			return nil, nil
		}
		evicted = c.entries[i]
		c.entries = slices.Delete(c.entries, i, i+1)
	}
	added = &connEntry{conn: conn}
	c.entries = append(c.entries, added)
	return added, evicted
}

// markAdmitted notes that entry was admitted.
func (c *connTable) markAdmitted(entry *connEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	entry.admitted = true
}

// remove removes entry if it is still there.
func (c *connTable) remove(entry *connEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.Index(c.entries, entry); i >= 0 {
		c.entries = slices.Delete(c.entries, i, i+1)
	}
}
