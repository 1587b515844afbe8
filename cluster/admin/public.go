package admin

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"dfs/blockstore/disk"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
	"dfs/net/localrpc"
)

// Paths of a machine's peer that was installed from a package. Every user may connect to MachineSocket. The permitted
// questions depend on the user.
const (
	MachineData   = "/var/lib/dfs"
	MachineSocket = "/run/dfs/control.sock"
)

// PublicSocket returns the path of the socket on which every user may ask root's peer in data.
func PublicSocket(data string) string {
	if data == MachineData {
		return MachineSocket
	}
	sum := sha256.Sum256([]byte(data))
	return filepath.Join(filepath.Dir(MachineSocket), hex.EncodeToString(sum[:8])+".sock")
}

// staleSocketAge is the age from which a public socket that nobody serves is removed. Killed daemons leave them.
const staleSocketAge = time.Minute

// removeStaleSockets removes sockets in dir that nobody serves.
func removeStaleSockets(dir string) {
	paths, err := filepath.Glob(filepath.Join(dir, "*.sock"))
	if err != nil {
		return
	}
	for _, path := range paths {
		info, err := os.Lstat(path)
		if err != nil || info.Mode()&os.ModeSocket == 0 || time.Since(info.ModTime()) < staleSocketAge {
			continue
		}
		c, err := net.DialTimeout("unix", path, time.Second)
		if err == nil {
			c.Close()
		} else if oserr.Is(err, syscall.ECONNREFUSED) {
			os.Remove(path)
		}
	}
}

// ListenPublic opens a socket at path to which every user can connect. It creates the directory if necessary.
func ListenPublic(path string) (net.Listener, error) {
	dir, name := filepath.Split(path)
	if err := disk.MkdirAllPublic(dir); err != nil {
		return nil, oserr.Wrap("public socket", err)
	}
	removeStaleSockets(dir)
	l, err := localrpc.Listen(dir, name)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, 0o666); err != nil {
		l.Close()
		return nil, oserr.Wrap("public socket", err)
	}
	return l, nil
}

// callerUIDContextKey is the key for the client's user id in the context of a request.
type callerUIDContextKey struct{}

func withUser(ctx context.Context, c net.Conn) context.Context {
	ctx = localrpc.WithAccount(ctx, c)
	user, groups := UserOf(c)
	return context.WithValue(context.WithValue(ctx, callerUIDContextKey{}, user), callerGroupsContextKey{}, groups)
}

// publicHandler serves the public socket. It passes all requests of root and of this daemon's user. For other users,
// the access of the verb decides.
func (c *controlServer) publicHandler() http.Handler {
	h := c.newMux(func(v verbRoute) bool { return v.access != privateSocket })
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, ok := r.Context().Value(callerUIDContextKey{}).(int)
		if !ok || (user != 0 && user != os.Geteuid()) {
			if err := checkAccess(w, r, c.node, user); err != nil {
				localrpc.WriteError(w, err)
				return
			}
		}
		h.ServeHTTP(w, r)
	})
}

// checkAccess returns an error unless a user may send the request. It leaves the request's body unread.
func checkAccess(w http.ResponseWriter, r *http.Request, node ManagedPeer, user int) error {
	route := routes[r.URL.Path] // an unknown route is left to the peer's owner
	if route.access == checkedByNode && user >= 0 {
		return nil
	}

	if route.access != everybody && route.access != fileOwner {
		return fault.Advise(fault.New("control", fault.Permission, "the peer of this machine belongs to another user"),
			"the same command with sudo")
	}

	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, requestBytesMax))
	if err != nil {
		return fault.WrapKind("control", fault.Invalid, err)
	}

	// The body is read here to find its path, and again by the handler.
	r.Body = io.NopCloser(bytes.NewReader(body))
	req, err := readRequestBody(w, r)
	r.Body = io.NopCloser(bytes.NewReader(body))
	if err != nil || (route.access == everybody && req.Path == "") {
		return err
	}

	// A file of others and one that does not exist get the same answer.
	if stat, err := node.Stat(r.Context(), req.path()); err != nil || req.Path == "" || int(stat.UID) != user {
		refusal := fault.New(route.name, fault.Permission, "you may only ask about your own files, with their path")
		return fault.Advise(refusal, "the same command with sudo")
	}
	return nil
}
