package control

import (
	"net"
	"slices"
	"sync"
)

// clientConnLimiter lists the connections of a gate, oldest first, at most gateConnsMax. If the list is full, a new
// connection replaces the oldest one that has not been admitted yet. So idle connections without a token cannot keep
// clients out.
type clientConnLimiter struct {
	mu      sync.Mutex
	entries []*connAdmissionEntry
}

type connAdmissionEntry struct {
	conn     net.Conn
	admitted bool // its client has shown the right to ask
}

// add adds a connection and returns its entry as added. If another connection had to make room, add returns that one
// as evicted, and the caller must close it. Both results are nil if the table is full of admitted connections.
func (c *clientConnLimiter) add(conn net.Conn) (added, evicted *connAdmissionEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.entries) >= gateConnsMax {
		i := slices.IndexFunc(c.entries, func(x *connAdmissionEntry) bool { return !x.admitted })
		if i < 0 {
			return nil, nil
		}
		evicted = c.entries[i]
		c.entries = slices.Delete(c.entries, i, i+1)
	}
	added = &connAdmissionEntry{conn: conn}
	c.entries = append(c.entries, added)
	return added, evicted
}

// markAdmitted notes that entry was admitted.
func (c *clientConnLimiter) markAdmitted(entry *connAdmissionEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	entry.admitted = true
}

// remove removes entry if it is still there.
func (c *clientConnLimiter) remove(entry *connAdmissionEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.Index(c.entries, entry); i >= 0 {
		c.entries = slices.Delete(c.entries, i, i+1)
	}
}
