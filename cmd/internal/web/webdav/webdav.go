// Package webdav serves a directory to phones, Macs, Windows and browsers (RFC 4918, classes 1 and 2).
//
// The server is an ordinary program on the mount, with the rights of its user. Each request opens the directory anew,
// as an os.Root. So no name or link leads out of it, and a restart of the daemon costs only the requests under way.
//
// The request of a login or a link has its own root, and its goroutine has the rights of the credential's account. All
// other goroutines have the rights of the server, so a handler must not leave its work on files to them.
//
// A change is answered when it is on disk. It holds its names (nameLocks) while it checks its conditions and takes
// effect. The mutex of an upload is taken before its names. No other mutex of this package is held together with
// another one.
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

	"dfs/cmd/internal/web/filepage"
	"dfs/cmd/internal/web/once"
	"dfs/cmd/internal/web/webdav/access"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/guest"
	"dfs/net/localrpc"
)

const (
	connsMax          = 256
	sweepInterval     = 10 * time.Second
	shutdownTimeout   = 5 * time.Second // for requests under way when the server ends
	readHeaderTimeout = 2 * time.Minute // for a request: some clients first ask their user about the certificate
)

// Options describe a server.
type Options struct {
	Open     func() (*os.Root, error) // opens the served directory; fails while the drive is not mounted
	Title    string                   // the directory's name on the page
	Path     string                   // its absolute path, for the credentials in Table
	Table    *access.CredentialStore  // nil: no logins and links
	Password string
	ReadOnly bool
	Pending  string       // a local directory for this server alone, see tempFileCleanupJournal
	TLS      *tls.Config  // nil: plain HTTP
	Log      *slog.Logger // gets no passwords
	Now      func() time.Time
}

// Server answers the requests for one directory.
type Server struct {
	opts            Options
	auth            *authenticator
	linkAuth        linkAuthenticators
	locks           lockTable
	nameLocks       pathSubtreeLocks
	cleanupJournal  tempFileCleanupJournal
	noPropertyCache propertyNegativeCache
	uploadQuotas    uploadLinkQuotas
	uploads         uploadTable
	results         once.Store
	pageHandler     *filepage.Handler
}

var _ http.Handler = (*Server)(nil)

// New returns a server.
func New(opts Options) *Server {
	return &Server{
		opts:           opts,
		auth:           newAuthenticator(opts.Password),
		cleanupJournal: tempFileCleanupJournal{dir: opts.Pending},
		pageHandler:    filepage.New(),
	}
}

// Serve answers on l until ctx ends.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	// Clients that do not trust the certificate would fill the error log. Only HTTP/1.1 is offered: see DESIGN.md.
	server := &http.Server{Handler: s, ErrorLog: slog.NewLogLogger(s.opts.Log.Handler(), slog.LevelDebug)}
	localrpc.LimitServerTo(server, connsMax)
	server.ReadHeaderTimeout = readHeaderTimeout
	if s.opts.TLS != nil {
		l = tls.NewListener(batchListener{l}, s.opts.TLS)
		server.ConnContext = withBatchConn
	}

	ctx, cancel := context.WithCancel(ctx)
	var shutdownWG sync.WaitGroup
	defer shutdownWG.Wait()
	defer cancel()
	go func() { // not awaited, because the drive may hang
		for again := true; again; again = clock.Sleep(ctx, sweepInterval) {
			s.bindCredentials()
			s.uploads.expire(s.opts.Now())
			s.sweepStaged()
		}
	}()

	shutdownWG.Go(func() {
		<-ctx.Done()
		shutdownCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
		defer cancel()
		if server.Shutdown(shutdownCtx) != nil {
			server.Close()
		}
	})

	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return fault.WrapKind("webdav", fault.Other, err)
	}
	return nil
}

// request is one request of a client.
type request struct {
	*Server
	authenticatedClient
	w          *deadlineWriter
	r          *http.Request
	root       *os.Root
	name       string                  // relative to root; "." is root itself
	clientName string                  // name as the client has spelled it
	ifLists    []ifHeaderConditionList // of the header If
}

// isFromMac reports whether the client is the file system behind Finder.
func (q *request) isFromMac() bool { return strings.HasPrefix(q.r.UserAgent(), "WebDAVFS/") }

// methodTable has the handlers that a visitor may use.
type methodTable map[string]func(*request) error

var (
	writerMethods = methodTable{
		"GET":       (*request).get,
		"HEAD":      (*request).get,
		"PROPFIND":  (*request).propfind,
		"PUT":       (*request).put,
		"MKCOL":     (*request).mkcol,
		"DELETE":    (*request).delete,
		"COPY":      (*request).copy,
		"MOVE":      (*request).move,
		"PROPPATCH": (*request).proppatch,
		"LOCK":      (*request).lock,
		"UNLOCK":    (*request).unlock,
	}
	readerMethods     = methodTable{"GET": (*request).get, "HEAD": (*request).get, "PROPFIND": (*request).propfind}
	fileLinkMethods   = methodTable{"GET": (*request).getFileLink, "HEAD": (*request).getFileLink}
	uploadLinkMethods = methodTable{
		"GET":  (*request).getUploadLink,
		"HEAD": (*request).getUploadLink,
		"PUT":  (*request).putAtUploadLink,
	}
)

// permittedMethods returns the visitor's handlers besides OPTIONS, and the reason why there are no more.
func (q *request) permittedMethods() (m methodTable, why string) {
	const readOnly = "this server is read-only"
	switch kind := q.credential.Kind; {
	case q.canWrite():
		return writerMethods, ""
	case kind == access.Upload && q.opts.ReadOnly:
		return nil, readOnly
	case kind == access.Upload:
		return uploadLinkMethods, "this link only takes uploads"
	case kind == access.File:
		return fileLinkMethods, "this link only gives one file"
	case q.opts.ReadOnly:
		return readerMethods, readOnly
	}
	return readerMethods, "you may only read here"
}

// ServeHTTP answers one request.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", "sandbox; default-src 'none'; frame-ancestors 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cache-Control", "private, no-cache")

	q := &request{Server: s, w: &deadlineWriter{ResponseWriter: w}, r: limitBody(w, r)}
	q.w.conn, _ = r.Context().Value(batchingConnContextKey{}).(*writeBatchingConn)
	defer q.w.extendDeadline() // for the bytes that net/http still buffers

	if err := q.identifyClient(); err != nil {
		if err != errAnswered {
			q.fail(err)
		}
		return
	}

	// Other visitors can only read or upload, so they get no memory for results.
	if once.HasID(r) && q.canWrite() {
		q.answerOnce()
		return
	}
	q.answer()
}

// answerOnce is answer for a change with an ID. A repeated change gets the first result.
func (q *request) answerOnce() {
	login := q.credential.Name + "/" + q.credential.Hash // a later login of the same name has another hash
	q.results.Serve(q.w, q.r, login, func(w http.ResponseWriter, r *http.Request) {
		first := *q
		first.w = &deadlineWriter{ResponseWriter: w}
		first.r = r
		first.answer()
	})
}

// answer serves an identified visitor, and sends the error if that fails.
func (q *request) answer() {
	switch err := q.serve(); {
	case err == nil:
	case q.r.Method == http.MethodPut || q.r.Method == http.MethodPatch:
		q.refuseUpload(err)
	default:
		q.fail(err)
	}
}

// crossOriginGuard refuses changes that another site asks a browser for. The browser would add the password.
var crossOriginGuard http.CrossOriginProtection

// serve answers a visitor who has shown a valid password or link.
func (q *request) serve() (err error) {
	if filepage.Owns(q.urlPrefix+"/", q.r.URL.Path) {
		return q.runAsVisitor((*request).servePageAPI)
	}

	permitted, why := q.permittedMethods()
	method := q.r.Method
	isResume := method == http.MethodPatch && q.r.URL.Query().Has("upload")
	if isResume {
		method = http.MethodPut // it needs the same rights
	}

	handle := permitted[method]
	switch {
	case method == "OPTIONS":
		handle = (*request).options
	case writerMethods[method] == nil:
		return statusError{http.StatusMethodNotAllowed, "this is no method of WebDAV"}
	case handle == nil:
		return statusError{http.StatusForbidden, why}
	case crossOriginGuard.Check(q.r) != nil:
		return statusError{http.StatusForbidden, "the request comes from another site"}
	case isResume:
		handle = (*request).resumeUpload
	}

	q.name, err = nameOfPath(strings.TrimPrefix(q.r.URL.Path, q.urlPrefix))
	if err != nil {
		return err
	}
	q.ifLists, err = parseIf(q.r.Header.Get("If"))
	if err != nil {
		return err
	}

	return q.runAsVisitor(func(q *request) error {
		q.resolveSpelling()
		if q.canWrite() && readerMethods[method] == nil {
			if err := q.checkChangeable(q.name); err != nil {
				return err
			}
		}
		if q.name == pageRoutesName && (method == http.MethodPut || method == "MKCOL" || method == "LOCK") {
			return errPageRoutesName
		}
		if q.isGuest() && readerMethods[method] == nil {
			return guest.Do(func() error { return handle(q) })
		}
		return handle(q)
	})
}

// allowHeader returns the value of the header Allow.
func (q *request) allowHeader() string {
	permitted, _ := q.permittedMethods()
	text := "OPTIONS"
	for name := range strings.FieldsSeq("GET HEAD PROPFIND PUT MKCOL DELETE COPY MOVE PROPPATCH LOCK UNLOCK") {
		if permitted[name] != nil {
			text += ", " + name
		}
	}
	return text
}

func (q *request) options() error {
	h := q.w.Header()
	h.Set("Allow", q.allowHeader())
	h["DAV"] = []string{"1, 2"} // some clients compare the case of these names
	if !q.canWrite() {
		h["DAV"] = []string{"1"} // without locks, Finder mounts read-only
	}
	h["MS-Author-Via"] = []string{"DAV"}
	return nil
}
