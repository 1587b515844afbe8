package control

import (
	"net"
	"slices"
	"sync"
)

// connTable lists the connections of a gate, oldest first, at most gateConns. If the table is full, a new connection
// replaces the oldest one that has not been admitted yet. So idle connections without a token cannot keep clients out.
type connTable struct {
	mu  sync.Mutex
	all []*connEntry
}

type connEntry struct {
	conn     net.Conn
	admitted bool // it was admitted
}

// add adds a connection and returns its entry as in. If another connection had to make room, enter returns that one
// as out, and the caller must close it. Both results are nil if the table is full of admitted connections.
func (c *connTable) add(conn net.Conn) (in, out *connEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.all) >= gateConns {
		i := slices.IndexFunc(c.all, func(x *connEntry) bool { return !x.admitted })
		if i < 0 {
			return nil, nil
		}
		out = c.all[i]
		c.all = slices.Delete(c.all, i, i+1)
	}
	in = &connEntry{conn: conn}
	c.all = append(c.all, in)
	return in, out
}

// markAdmitted notes that x was admitted.
func (c *connTable) markAdmitted(x *connEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	x.admitted = true
}

// remove removes x if it is still there.
func (c *connTable) remove(x *connEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.Index(c.all, x); i >= 0 {
		c.all = slices.Delete(c.all, i, i+1)
	}
}
