package peer

import (
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"dfs/net/clock"
)

// activityTrackingConn is the raw connection. It records when bytes last arrived, and can write without waiting: it
// keeps the bytes that the system does not accept at once, at most one record or one spilled frame, for drain.
type activityTrackingConn struct {
	net.Conn
	net         *Net
	raw         syscall.RawConn // nil: writing without waiting is not possible
	receivedAt  atomic.Int64    // when bytes last arrived; clock
	nonblocking atomic.Bool     // write without waiting

	receivedBytes atomic.Uint64 // bytes

	spillMu  sync.Mutex  // held while spilling and the write deadline change
	spilling atomic.Bool // see spillUntil

	// Set after the handshake, before others read or write.
	counters     *peerTrafficCounters
	relayed      bool
	fetchedBytes *atomic.Uint64 // outboundConnPool.fetchedBytes, if this is a dialled bulk connection

	mu     sync.Mutex // held while writing
	unsent []byte
}

func (n *Net) newTrackingConn(raw net.Conn) *activityTrackingConn {
	w := &activityTrackingConn{Conn: raw, net: n}
	if s, ok := raw.(syscall.Conn); ok && canWriteNow {
		w.raw, _ = s.SyscallConn()
	}
	w.receivedAt.Store(n.clock())
	return w
}

// Read implements net.Conn.
func (c *activityTrackingConn) Read(p []byte) (n int, err error) {
	if c.raw != nil {
		n, err = readRaw(c.Conn, c.raw, p)
	} else {
		n, err = c.Conn.Read(p)
	}
	if n > 0 {
		c.receivedAt.Store(c.net.clock())
		c.receivedBytes.Add(uint64(n))
		c.countBytes(n, true)
		if c.fetchedBytes != nil {
			c.fetchedBytes.Add(uint64(n))
			c.net.fetchedBytes.Add(uint64(n))
		}
	}
	return n, err
}

// countBytes counts bytes for the other peer's statistics.
func (c *activityTrackingConn) countBytes(n int, received bool) {
	if c.counters == nil { // the handshake has no owner yet
		return
	}
	if received {
		c.counters.received.Add(uint64(n))
	} else {
		c.counters.sent.Add(uint64(n))
	}
	if c.relayed {
		c.counters.relayed.Add(uint64(n))
	}
}

// Write implements net.Conn.
func (c *activityTrackingConn) Write(p []byte) (int, error) {
	c.countBytes(len(p), false)

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.nonblocking.Load() {
		n := 0

		// Bytes that are still unsent must leave first, so new ones queue behind them.
		if len(c.unsent) == 0 {
			var err error
			if n, err = writeNow(c.raw, p); err != nil {
				return n, err
			}
		}
		c.unsent = append(c.unsent, p[n:]...)
		return len(p), nil
	}

	n := 0
	err := c.drainLocked()
	if err == nil {
		n, err = c.Conn.Write(p)
	}

	// TLS cannot go on after a failed write, so the interrupted write is reported as complete.
	if c.spilling.Load() && errors.Is(err, os.ErrDeadlineExceeded) {
		c.unsent = append(c.unsent, p[n:]...)
		return len(p), nil
	}
	return n, err
}

// spillUntil interrupts a Write that waits, and makes Write keep all bytes for drain. It does nothing if done is
// closed. The writer must call endSpill after it has closed done.
func (c *activityTrackingConn) spillUntil(done <-chan struct{}) {
	c.spillMu.Lock()
	defer c.spillMu.Unlock()
	if !clock.IsClosed(done) {
		c.spilling.Store(true)
		_ = c.SetWriteDeadline(time.Unix(1, 0)) // fails only on a closed connection
	}
}

// endSpill lets Write wait again, and reports whether spillUntil was in effect.
func (c *activityTrackingConn) endSpill() bool {
	c.spillMu.Lock()
	defer c.spillMu.Unlock()
	spilled := c.spilling.Swap(false)
	if spilled {
		_ = c.SetWriteDeadline(time.Time{})
	}
	return spilled
}

// canWriteNow reports whether withoutBlocking may be called.
func (c *activityTrackingConn) canWriteNow() bool { return c.raw != nil }

// withoutBlocking runs write, during which Write never waits. It reports whether bytes are left for drain.
func (c *activityTrackingConn) withoutBlocking(write func() error) (hasUnsent bool, err error) {
	c.nonblocking.Store(true)
	err = write()
	c.nonblocking.Store(false)
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.unsent) > 0, err
}

// drain writes the bytes that withoutBlocking has left.
func (c *activityTrackingConn) drain() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.drainLocked()
}

func (c *activityTrackingConn) drainLocked() error {
	unsent := c.unsent
	c.unsent = nil
	if len(unsent) == 0 {
		return nil
	}
	n, err := c.Conn.Write(unsent)
	if err != nil {
		c.unsent = unsent[n:]
	}
	return err
}
