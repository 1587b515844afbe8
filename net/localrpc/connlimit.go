package localrpc

import (
	"net"
	"net/http"
	"slices"
	"sync"
	"time"
)

// Limits of every server in dfs: simultaneous connections, the time to send a request, and the idle time after it.
const (
	connsMax       = 128
	RequestTimeout = 5 * time.Second
	idleMax        = 30 * time.Second
)

// LimitServer limits a server's connections, the time to send a request, and the idle time. When there are too many
// connections, it closes the oldest one that is not being answered. A client with a request therefore gets through,
// however many idle connections there are. LimitServer also makes a panic in s.Handler end the process.
func LimitServer(s *http.Server) { LimitServerTo(s, connsMax) }

// LimitServerTo is LimitServer with another limit for connections.
func LimitServerTo(s *http.Server, conns int) {
	c := &connLimiter{maxConns: conns}
	s.ConnState = c.onStateChange
	s.Handler = crashOnPanic(s.Handler)
	s.ReadHeaderTimeout = RequestTimeout
	s.IdleTimeout = idleMax
	s.MaxHeaderBytes = 16 << 10
}

// connLimiter holds the connections that are waiting for a request, oldest first, and the set of the other ones.
type connLimiter struct {
	maxConns    int
	mu          sync.Mutex
	idleConns   []net.Conn
	activeConns map[net.Conn]bool
}

func (c *connLimiter) onStateChange(conn net.Conn, s http.ConnState) {
	if evicted := c.updateState(conn, s); evicted != nil {
		evicted.Close()
	}
}

// updateState records the new state of conn. It returns the connection that must be closed for it, which may be conn
// itself.
func (c *connLimiter) updateState(conn net.Conn, s http.ConnState) (evicted net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.activeConns == nil {
		c.activeConns = map[net.Conn]bool{}
	}

	if i := slices.Index(c.idleConns, conn); i >= 0 {
		c.idleConns = slices.Delete(c.idleConns, i, i+1)
	}
	delete(c.activeConns, conn)

	switch s {
	case http.StateActive:
		c.activeConns[conn] = true
	case http.StateNew, http.StateIdle:
		c.idleConns = append(c.idleConns, conn)
		if len(c.idleConns)+len(c.activeConns) > c.maxConns {
			evicted = c.idleConns[0]
			c.idleConns = c.idleConns[1:]
		}
	}
	return evicted
}

// LimitRequestTime wraps a handler of a server without a time limit for answers. The complete request must arrive
// within a few seconds, whatever its path. A handler that needs longer calls ClearDeadline once it has read the
// request.
func LimitRequestTime(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		setRequestDeadline(w)
		h.ServeHTTP(w, r)
	})
}

func setRequestDeadline(w http.ResponseWriter) {
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(RequestTimeout)) // fails only without deadlines
}

// ClearDeadline removes the time limit, because the request has been read.
func ClearDeadline(w http.ResponseWriter) {
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
}
