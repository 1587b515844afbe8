package holder

import (
	"context"
	"os"
	"strconv"
	"sync/atomic"
	"time"
)

// answerTimeout limits each request to the MountHandOverSource.
const answerTimeout = 20 * time.Second

// DaemonLink connects a daemon to its holder, for the life of the process. A nil DaemonLink is a holder that holds
// nothing. If the holder ends, so does the daemon; so errors of the connection are not reported.
type DaemonLink struct {
	conn   *controlConn
	daemon atomic.Pointer[MountHandOverSource]
}

// Dial returns the link to the holder that has started this process, or nil.
func Dial() *DaemonLink {
	socket, err := strconv.Atoi(os.Getenv(socketEnvVar))
	if err != nil {
		return nil
	}

	os.Unsetenv(socketEnvVar)
	l := &DaemonLink{}
	l.conn, err = newControlConn(socket)
	if err != nil {
		return nil
	}
	go l.conn.run(func(m message) { go func() { l.conn.send(l.handleRequest(m)) }() })
	l.request(requestHello, nil)
	return l
}

// SetDaemon lets d answer the holder's requests.
func (l *DaemonLink) SetDaemon(d MountHandOverSource) {
	if l != nil {
		l.daemon.Store(&d)
	}
}

func (l *DaemonLink) handleRequest(m message) message {
	ctx, cancel := context.WithTimeout(context.Background(), answerTimeout)
	defer cancel()
	switch d := l.daemon.Load(); {
	case d == nil:
		return errorReply(errStarting)
	case m.Ask == requestPrepare:
		return errorReply((*d).PrepareHandOver(ctx))
	case m.Ask == requestHandOver:
		return errorReply((*d).HandOver(ctx))
	}
	return unknownRequestReply(m)
}

func (l *DaemonLink) request(kind string, m *HeldMount) (reply message) {
	if l != nil {
		reply, _ = l.conn.request(message{Ask: kind, mount: m})
	}
	return reply
}

// HoldsMount reports whether the holder has a mount.
func (l *DaemonLink) HoldsMount() bool { return l.request(requestHello, nil).Holds }

// Take returns copies of the held descriptors, or nil, and how long requests have been waiting.
func (l *DaemonLink) Take() (m *HeldMount, waited time.Duration) {
	reply := l.request(requestTake, nil)
	if reply.mount == nil {
		reply = l.request(requestEnded, nil)
	}
	return reply.mount, reply.Waited
}

// Hold gives the holder copies of the descriptors of a new mount, and reports whether it has them.
func (l *DaemonLink) Hold(m HeldMount) bool { return l.request(requestHold, &m).Holds }

// Drop makes the holder close the device.
func (l *DaemonLink) Drop() { l.request(requestDrop, nil) }

// ReportServing reports that requests are answered.
func (l *DaemonLink) ReportServing() { l.request(requestServing, nil) }
