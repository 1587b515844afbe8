package holder

import (
	"encoding/json"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"dfs/net/fault"
)

// Requests. The two sides may run different versions, and answer an unknown request with an error.
const (
	requestHello    = "hello"     // to the holder: this daemon knows the protocol
	requestTake     = "take"      // the reply has the mount, if there is one
	requestEnded    = "ended"     // the reply has the mount that was dropped, if there is no newer one
	requestHold     = "hold"      // the request has a new mount
	requestDrop     = "drop"      // close the mount's device
	requestServing  = "serving"   // requests are answered again
	requestPrepare  = "prepare"   // to the daemon: MountHandOverSource.PrepareHandOver
	requestHandOver = "hand over" // MountHandOverSource.HandOver
)

// message is a request, or the reply to one.
type message struct {
	Ask    string `json:",omitempty"` // "": a reply
	Holds  bool
	Ended  bool          // the mount has no device
	Waited time.Duration // since a daemon last answered requests
	Kind   fault.Kind
	Error  string

	mount *HeldMount // travels beside the message; the receiver owns the descriptors
}

func errorReply(err error) message {
	if err == nil {
		return message{}
	}
	return message{Kind: fault.KindOf(err), Error: strings.TrimPrefix(fault.Text(err), "reload: ")}
}

func unknownRequestReply(m message) message {
	return errorReply(fault.New(m.Ask, fault.Unsupported, "unknown request"))
}

// controlConn is one end of the socket between a holder and its daemon. Each side has at most one open request.
type controlConn struct {
	conn      *net.UnixConn
	requestMu sync.Mutex
	replies   chan message // closed when the other side has ended
}

// newControlConn takes over a socket.
func newControlConn(socket int) (*controlConn, error) {
	f := os.NewFile(uintptr(socket), "holder")
	defer f.Close()
	c, err := net.FileConn(f)
	if err != nil {
		return nil, err
	}

	conn, ok := c.(*net.UnixConn)
	if !ok {
		c.Close()
		return nil, unix.ENOTSOCK
	}
	return &controlConn{conn: conn, replies: make(chan message, 1)}, nil
}

// run passes the requests of the other side to answer, until that side ends. answer must see to a reply.
func (c *controlConn) run(answer func(message)) {
	defer close(c.replies)
	text := make([]byte, 16<<10)
	rights := make([]byte, unix.CmsgSpace(3*4))
	for {
		var m message
		n, rightsLen, _, _, err := c.conn.ReadMsgUnix(text, rights)
		if err != nil || json.Unmarshal(text[:n], &m) != nil {
			return
		}
		m.mount = parseMountRights(rights[:rightsLen], m.Ended)
		if m.Ask == "" {
			c.replies <- m
		} else {
			answer(m)
		}
	}
}

func parseMountRights(rights []byte, ended bool) *HeldMount {
	messages, _ := unix.ParseSocketControlMessage(rights)
	if len(messages) != 1 {
		return nil
	}

	fds, _ := unix.ParseUnixRights(&messages[0])
	fields := fds

	// An ended mount has no device, so its first descriptor is that of the ledger.
	if ended {
		fields = append([]int{0}, fds...)
	}
	switch len(fields) {
	case 2:
		return &HeldMount{fields[0], fields[1], 0}
	case 3:
		return &HeldMount{fields[0], fields[1], fields[2]}
	}

	for _, fd := range fds { // this process has too many open files
		unix.Close(fd)
	}
	return nil
}

// send sends a message. After an error it closes the connection, so that nobody waits for a reply.
func (c *controlConn) send(m message) {
	var rights []byte
	if m.mount != nil {
		rights = unix.UnixRights(m.mount.Descriptors()...)
		m.Ended = m.mount.Device == 0
	}

	text, err := json.Marshal(m)
	if err == nil {
		_, _, err = c.conn.WriteMsgUnix(text, rights, nil)
	}
	if err != nil {
		c.conn.Close()
	}
}

// request sends a request and returns its reply.
func (c *controlConn) request(m message) (message, error) {
	c.requestMu.Lock()
	defer c.requestMu.Unlock()

	c.send(m)
	reply, ok := <-c.replies
	switch {
	case !ok:
		return reply, fault.New("reload", fault.Unreachable, "the daemon has ended")
	case reply.Error != "":
		return reply, fault.New("reload", reply.Kind, "%s", reply.Error)
	}
	return reply, nil
}

// Close closes the descriptors. m may be nil.
func (m *HeldMount) Close() {
	for _, fd := range m.Descriptors() {
		unix.Close(fd)
	}
}
