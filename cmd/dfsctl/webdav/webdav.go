// Package webdav serves a directory to phones, Macs, Windows and browsers (RFC 4918, classes 1 and 2).
//
// The server is an ordinary program on the mount, with the rights of its user. Each request opens the directory anew,
// as an os.Root. So no name or link leads out of it, and a restart of the daemon costs only the requests under way.
//
// A change is answered when it is on disk. It holds its names (turns) while it checks its conditions and takes effect.
// No mutex of this package is held together with another one.
package webdav

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/localrpc"
)

const (
	connsMax   = 256
	sweepEvery = 10 * time.Second
	endWithin  = 5 * time.Second // for requests under way when the server ends
	askWithin  = 2 * time.Minute // for a request: some clients first ask their user about the certificate
)

// Options describe a server.
type Options struct {
	Open     func() (*os.Root, error) // opens the served directory; fails while the drive is not mounted
	Title    string                   // the directory's name on the page
	Password string
	ReadOnly bool
	Pending  string       // a local directory for this server alone, see pending
	TLS      *tls.Config  // nil: plain HTTP
	Log      *slog.Logger // gets no passwords
	Now      func() time.Time
}

// Server answers the requests for one directory.
type Server struct {
	o       Options
	gate    *gate
	locks   lockTable
	turns   turns
	pending pending
	bare    bareFiles
}

var _ http.Handler = (*Server)(nil)

// New returns a server.
func New(o Options) *Server {
	return &Server{o: o, gate: newGate(o.Password), pending: pending{dir: o.Pending}}
}

// Serve answers on l until ctx ends.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	// Clients that do not trust the certificate would fill the error log. Only HTTP/1.1 is offered: see DESIGN.md.
	server := &http.Server{Handler: s, ErrorLog: slog.NewLogLogger(s.o.Log.Handler(), slog.LevelDebug)}
	localrpc.BoundTo(server, connsMax)
	server.ReadHeaderTimeout = askWithin
	if s.o.TLS != nil {
		l, server.ConnContext = tls.NewListener(batchListener{l}, s.o.TLS), withBatchConn
	}
	ctx, cancel := context.WithCancel(ctx)
	var ending sync.WaitGroup
	defer ending.Wait()
	defer cancel()
	go func() { // not awaited, because the drive may hang
		for s.sweep(); clock.Sleep(ctx, sweepEvery); s.sweep() {
		}
	}()
	ending.Go(func() {
		<-ctx.Done()
		grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), endWithin)
		defer cancel()
		if server.Shutdown(grace) != nil {
			server.Close()
		}
	})
	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return fault.Because("webdav", fault.Other, err)
	}
	return nil
}

// request is one request of a client that has given the password.
type request struct {
	*Server
	w    *response
	r    *http.Request
	root *os.Root
	name string   // relative to root; "." is root itself
	ifs  []ifList // of the header If
}

// fromMac reports whether the client is the file system behind Finder.
func (q *request) fromMac() bool { return strings.HasPrefix(q.r.UserAgent(), "WebDAVFS/") }

// methods has the handlers, and tells which of them change something.
var methods = map[string]struct {
	handle  func(*request) error
	changes bool
}{
	"OPTIONS":   {(*request).options, false},
	"GET":       {(*request).get, false},
	"HEAD":      {(*request).get, false},
	"PROPFIND":  {(*request).propfind, false},
	"PUT":       {(*request).put, true},
	"MKCOL":     {(*request).mkcol, true},
	"DELETE":    {(*request).delete, true},
	"COPY":      {(*request).copy, true},
	"MOVE":      {(*request).move, true},
	"PROPPATCH": {(*request).proppatch, true},
	"LOCK":      {(*request).lock, true},
	"UNLOCK":    {(*request).unlock, true},
}

// ServeHTTP answers one request.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", "sandbox; default-src 'none'; frame-ancestors 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cache-Control", "private, no-cache")
	q := &request{Server: s, w: &response{ResponseWriter: w}, r: limitBody(w, r)}
	q.w.conn, _ = r.Context().Value(batchKey{}).(*batchConn)
	defer q.w.extend() // for the bytes that net/http still buffers
	if err := q.serve(); err != nil {
		q.fail(err)
	}
}

// otherPages refuses changes that another site asks a browser for. The browser would add the password.
var otherPages http.CrossOriginProtection

func (q *request) serve() (err error) {
	if err := q.authenticate(); err != nil {
		return err
	}
	method, known := methods[q.r.Method]
	switch {
	case !known:
		return refusal{http.StatusMethodNotAllowed, "this is no method of WebDAV"}
	case method.changes && q.o.ReadOnly:
		return refusal{http.StatusForbidden, "this server is read-only"}
	case otherPages.Check(q.r) != nil:
		return refusal{http.StatusForbidden, "the request comes from another site"}
	}
	if q.name, err = nameOf(q.r.URL.Path); err != nil {
		return err
	}
	if q.ifs, err = parseIf(q.r.Header.Get("If")); err != nil {
		return err
	}
	if q.root, err = q.o.Open(); err != nil {
		// Not 404, which would tell programs that synchronise to delete their files.
		return refusal{http.StatusServiceUnavailable, "the served directory cannot be opened: " + cause(err)}
	}
	defer q.root.Close()
	return method.handle(q)
}

// allowed returns the value of the header Allow.
func (s *Server) allowed() string {
	if s.o.ReadOnly {
		return "OPTIONS, GET, HEAD, PROPFIND"
	}
	return "OPTIONS, GET, HEAD, PROPFIND, PUT, MKCOL, DELETE, COPY, MOVE, PROPPATCH, LOCK, UNLOCK"
}

func (q *request) options() error {
	h := q.w.Header()
	h.Set("Allow", q.allowed())
	h["DAV"] = []string{"1, 2"} // some clients compare the case of these names
	if q.o.ReadOnly {
		h["DAV"] = []string{"1"} // without locks, Finder mounts read-only
	}
	h["MS-Author-Via"] = []string{"DAV"}
	return nil
}
