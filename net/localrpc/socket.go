// Package localrpc carries requests between the processes of one peer: HTTP on a unix socket in the data directory,
// mostly with JSON bodies. It is the common part of control.sock (cluster/admin), plane.sock (sched/control) and
// machine.sock (sched/plane/link).
//
// On Windows each socket is a named pipe, and its file in the data directory says which one (pipe_windows.go).
//
// An answer with a status other than 200 is a refusal. It brings the kind, the text and the next step of an error to
// the client.
package localrpc

import (
	"errors"
	"io/fs"
	"net"
	"os"
	"time"

	"dfs/net/fault"
)

const dialTimeout = 5 * time.Second

// socketListener removes its file when it is closed.
type socketListener struct {
	net.Listener
	path string
}

func (s *socketListener) Close() error {
	os.Remove(s.path)
	return s.Listener.Close()
}

// dialError explains why a socket in dir could not be opened.
func dialError(dir string, err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fault.New("control socket", fault.NotExist, "no daemon runs on %s", dir)
	case errors.Is(err, fs.ErrPermission):
		return fault.New("control socket", fault.Permission, "%s belongs to another user", dir)
	}
	return noAnswerError(dir)
}

func noAnswerError(dir string) error {
	return fault.New("control socket", fault.Unreachable, "no daemon answers on %s", dir)
}
