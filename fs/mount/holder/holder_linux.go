package holder

import (
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/ledger"
	"dfs/net/fault"
)

// socketEnvVar tells a daemon the descriptor of its control socket.
const socketEnvVar = "DFS_HOLDER"

// Holder holds the mount of one peer. It is safe for concurrent use.
type Holder struct {
	timeout time.Duration
	log     *slog.Logger

	mu            sync.Mutex
	mount         *HeldMount   // nil: there is none
	endedMount    *HeldMount   // the last one, while there is none
	hasDropped    bool         // see Dropped
	unservedSince time.Time    // since when nobody answers its requests; zero: a daemon does
	takenByDaemon bool         // the present daemon has it, and limits the wait of programs itself
	daemon        *controlConn // nil unless the present daemon has said hello
}

// New returns a Holder. Programs wait for the next daemon for timeout at most.
func New(timeout time.Duration, log *slog.Logger) *Holder {
	return &Holder{timeout: timeout, log: log}
}

// Connect gives a daemon its control socket. The caller must call ended when cmd has ended or has failed to start.
func (h *Holder) Connect(cmd *exec.Cmd) (ended func()) {
	conn, daemonEnd, err := newSocketPair()
	if err != nil {
		h.log.Warn("the mount will end with its daemon", "err", err)
		h.Drop()
		return func() {}
	}

	// The child's descriptors for ExtraFiles begin after the three standard ones.
	cmd.Env = append(cmd.Environ(), fmt.Sprint(socketEnvVar, "=", 3+len(cmd.ExtraFiles)))
	cmd.ExtraFiles = append(cmd.ExtraFiles, daemonEnd)
	var connLoop sync.WaitGroup
	connLoop.Go(func() { conn.run(func(m message) { h.handleRequest(conn, m) }) })

	return func() {
		daemonEnd.Close()
		conn.conn.Close()
		connLoop.Wait()

		h.mu.Lock()
		defer h.mu.Unlock()
		if h.daemon == nil && cmd.ProcessState != nil && cmd.ProcessState.Exited() { // an older version
			h.dropLocked()
		}
		h.daemon = nil
		h.takenByDaemon = false
		h.awaitDaemonLocked()
	}
}

func newSocketPair() (holderEnd *controlConn, daemonEnd *os.File, err error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	if holderEnd, err = newControlConn(pair[0]); err != nil {
		unix.Close(pair[1])
		return nil, nil, err
	}
	return holderEnd, os.NewFile(uintptr(pair[1]), "holder"), nil
}

func (h *Holder) handleRequest(conn *controlConn, m message) {
	h.mu.Lock()
	defer h.mu.Unlock()

	var reply message
	switch m.Ask {
	case requestHello:
		h.daemon = conn
	case requestTake:
		reply.mount = h.mount
		reply.Waited = time.Since(h.unservedSince)
		h.takenByDaemon = true
	case requestEnded:
		reply.mount = h.endedMount
	case requestDrop:
		h.dropLocked()
	case requestHold:
		h.dropLocked()
		h.endedMount.Close()
		h.mount = m.mount
		h.endedMount = nil
	case requestServing:
		h.unservedSince = time.Time{}
	default:
		reply = unknownRequestReply(m)
	}

	reply.Holds = h.mount != nil
	conn.send(reply) // under the lock, which keeps the descriptors open; one message always fits into the socket
}

// awaitDaemonLocked drops the mount unless a daemon takes it in time. Daemons that die before they serve do not extend
// that time.
func (h *Holder) awaitDaemonLocked() {
	if h.unservedSince.IsZero() {
		h.unservedSince = time.Now()
	}

	since := h.unservedSince
	time.AfterFunc(h.timeout-time.Since(since), func() {
		h.mu.Lock()

		// If unservedSince has changed, a daemon has served meanwhile, and this timer is outdated.
		timedOut := h.mount != nil && !h.takenByDaemon && h.unservedSince.Equal(since)
		if timedOut {
			h.dropLocked()
		}
		h.mu.Unlock()
		if timedOut {
			h.log.Error("no daemon has taken the mount over; its programs get errors", "after", h.timeout)
		}
	})
}

// Drop closes the device. The mount's connection ends unless a daemon has it.
func (h *Holder) Drop() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.dropLocked()
}

func (h *Holder) dropLocked() {
	if m := h.mount; m != nil {
		unix.Close(m.Device)
		h.endedMount = &HeldMount{Ledger: m.Ledger, Below: m.Below}
		h.hasDropped = true
	}
	h.mount = nil
	h.unservedSince = time.Time{}
}

// Dropped reports whether any mount has ended in the hands of this Holder.
func (h *Holder) Dropped() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.hasDropped
}

// Format returns the format of the ledger that the next daemon must read.
func (h *Holder) Format() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mount == nil {
		return ledger.Format
	}
	return ledger.FormatOf(h.mount.Ledger)
}

// Release gives the descriptors to the caller, or returns nil.
func (h *Holder) Release() (m *HeldMount) {
	h.mu.Lock()
	defer h.mu.Unlock()
	m, h.mount = h.mount, nil
	return m
}

// Adopt takes what another Holder has released.
func (h *Holder) Adopt(m *HeldMount) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mount = m
	h.awaitDaemonLocked()
}

// PrepareHandOver calls that method of the MountHandOverSource.
func (h *Holder) PrepareHandOver() error { return h.requestDaemon(requestPrepare) }

// HandOver calls that method of the MountHandOverSource.
func (h *Holder) HandOver() error { return h.requestDaemon(requestHandOver) }

var errStarting = fault.New("reload", fault.Busy, "the daemon is still opening its data")

func (h *Holder) requestDaemon(request string) error {
	h.mu.Lock()
	conn := h.daemon
	h.mu.Unlock()

	if conn == nil {
		return errStarting
	}
	_, err := conn.request(message{Ask: request})
	return err
}
