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

// watched is the raw connection. It records when bytes last arrived, and can write without waiting: it keeps the
// bytes that the system does not accept at once, at most one record or one spilled frame, for drain.
type watched struct {
	net.Conn
	net   *Net
	raw   syscall.RawConn // nil: writing without waiting is not possible
	heard atomic.Int64    // when bytes last arrived; clock
	hurry atomic.Bool     // write without waiting

	received atomic.Uint64 // bytes

	spillMu sync.Mutex  // held while spill and the write deadline change
	spill   atomic.Bool // see spillUntil

	// Set after the handshake, before others read or write.
	tally   *tally
	relayed bool
	fetched *atomic.Uint64 // link.fetched, if this is a dialled bulk connection

	mu   sync.Mutex // held while writing
	rest []byte
}

func (n *Net) watched(raw net.Conn) *watched {
	w := &watched{Conn: raw, net: n}
	if s, ok := raw.(syscall.Conn); ok && canWriteNow {
		w.raw, _ = s.SyscallConn()
	}
	w.heard.Store(n.clock())
	return w
}

// Read implements net.Conn.
func (w *watched) Read(p []byte) (n int, err error) {
	if w.raw != nil {
		n, err = readRaw(w.Conn, w.raw, p)
	} else {
		n, err = w.Conn.Read(p)
	}
	if n > 0 {
		w.heard.Store(w.net.clock())
		w.received.Add(uint64(n))
		w.passed(n, true)
		if w.fetched != nil {
			w.fetched.Add(uint64(n))
			w.net.fetched.Add(uint64(n))
		}
	}
	return n, err
}

// passed counts bytes for the other peer's figures.
func (w *watched) passed(n int, received bool) {
	if w.tally == nil { // the handshake has no owner yet
		return
	}
	if received {
		w.tally.received.Add(uint64(n))
	} else {
		w.tally.sent.Add(uint64(n))
	}
	if w.relayed {
		w.tally.relayed.Add(uint64(n))
	}
}

// Write implements net.Conn.
func (w *watched) Write(p []byte) (int, error) {
	w.passed(len(p), false)

	w.mu.Lock()
	defer w.mu.Unlock()
	if w.hurry.Load() {
		n := 0
		if len(w.rest) == 0 {
			var err error
			if n, err = writeNow(w.raw, p); err != nil {
				return n, err
			}
		}
		w.rest = append(w.rest, p[n:]...)
		return len(p), nil
	}

	n := 0
	err := w.drainLocked()
	if err == nil {
		n, err = w.Conn.Write(p)
	}
	if w.spill.Load() && errors.Is(err, os.ErrDeadlineExceeded) {
		w.rest = append(w.rest, p[n:]...)
		return len(p), nil
	}
	return n, err
}

// spillUntil interrupts a Write that waits, and makes Write keep all bytes for drain. It does nothing if done is
// closed. The writer must call endSpill after it has closed done.
func (w *watched) spillUntil(done <-chan struct{}) {
	w.spillMu.Lock()
	defer w.spillMu.Unlock()
	if !clock.Closed(done) {
		w.spill.Store(true)
		_ = w.SetWriteDeadline(time.Unix(1, 0)) // fails only on a closed connection
	}
}

// endSpill lets Write wait again, and reports whether spillUntil was in effect.
func (w *watched) endSpill() bool {
	w.spillMu.Lock()
	defer w.spillMu.Unlock()
	was := w.spill.Swap(false)
	if was {
		_ = w.SetWriteDeadline(time.Time{})
	}
	return was
}

// prompt reports whether now may be called.
func (w *watched) prompt() bool { return w.raw != nil }

// now runs write, during which Write never waits. It reports whether bytes are left for drain.
func (w *watched) now(write func() error) (left bool, err error) {
	w.hurry.Store(true)
	err = write()
	w.hurry.Store(false)
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.rest) > 0, err
}

// drain writes the bytes that now has left.
func (w *watched) drain() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.drainLocked()
}

func (w *watched) drainLocked() error {
	rest := w.rest
	w.rest = nil
	if len(rest) == 0 {
		return nil
	}
	n, err := w.Conn.Write(rest)
	if err != nil {
		w.rest = rest[n:]
	}
	return err
}
