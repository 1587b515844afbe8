// Package dashboard shows a cluster in a browser, and the operating system lab of "dfsctl sim".
//
// The server runs in the process of the user who typed "dfsctl dashboard", and can do what that user can do, no more.
// It has no knowledge of its own: the page runs commands of dfsctl and shows their JSON documents, and files are read
// and written through the mount, where the kernel checks permissions, or else by the route of "dfsctl file". So each
// action on the page has a command line that does the same.
package dashboard

import (
	"cmp"
	"context"
	"crypto/tls"
	"embed"
	"errors"
	"io"
	"io/fs"
	"log"
	"net"
	"net/http"
	"sync"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/web/filepage"
	"dfs/cmd/internal/web/once"
	"dfs/net/fault"
)

//go:embed page
var pages embed.FS

// RunDfsctlFunc runs "dfsctl ARGS" and returns its exit code.
type RunDfsctlFunc func(ctx context.Context, args []string, in io.Reader, out, errs io.Writer) int

// Options say what a Server shows. Command is required.
type Options struct {
	Command  RunDfsctlFunc
	Mount    func() (string, error) // where the drive is mounted now; nil: the lab alone
	Host     string                 // the name that was given to listen on
	Password string                 // needed, beside the link, from other machines
	TLS      *tls.Config            // nil: plain HTTP
	// Entered is called when a browser at an address opened a valid link: ok says whether it was let in. nil: no calls.
	Entered func(ctx context.Context, from string, ok bool)

	Files    func(context.Context) (FileTransfer, error) // the route of "dfsctl file"; required with Mount
	Umask    fs.FileMode                                 // for uploads by that route
	DevPeers map[string]DevPeerCommands                  // the other peers of a "dfsd dev", by name
	Sample   string                                      // the path of the file that Home shows until another is chosen
}

// DevPeerCommands has the command lines that stop and start a peer. The page only shows them.
type DevPeerCommands struct {
	Stop  string `json:"stop"`
	Start string `json:"start"`
}

// ErrNoMount is the error of Options.Mount for a peer without a mount.
var ErrNoMount = fault.New("dashboard", fault.NotExist, "the drive is not mounted on this machine")

// Server serves the page. Its methods may be called concurrently.
type Server struct {
	opts         Options
	logins       *loginStore
	results      once.Store
	feeds        *feedCache
	commandSlots chan struct{} // one token for each command that may run at once
	filePage     *filepage.Handler
	uploadsMu    sync.RWMutex // each upload holds it for reading, so that Serve can wait for them
	handler      http.Handler
}

// Limits of one server. A browser needs few of each; more is a page that went wrong.
const (
	commandsMax    = 8
	outputMax      = 16 << 20 // bytes that a command may print
	requestMax     = 4 << 20  // bytes of a request that is no file
	commandTimeout = 2 * time.Minute
)

// New makes a server.
func New(opts Options) *Server {
	s := &Server{
		opts:         opts,
		logins:       newLoginStore(),
		commandSlots: make(chan struct{}, commandsMax),
		filePage:     filepage.New(),
	}
	s.feeds = newFeedCache(s)

	mux := http.NewServeMux()
	mux.HandleFunc("GET /login/{key}", s.handleLogin)
	mux.HandleFunc("POST /login/{key}", s.handleLogin)
	mux.Handle("POST /lab", s.requireSession(s.handleLab))
	mux.Handle("GET /exercises", s.requireSession(handleExercises))
	mux.Handle("POST /text", s.requireSession(handleText))

	if opts.Mount != nil {
		mux.Handle("POST /run", s.oncePerSession(s.handleRun))
		mux.Handle("GET /live", s.requireSession(s.feeds.serve))
		mux.Handle("GET /follow", s.requireSession(s.handleFollow))
		mux.Handle("GET /output/{task}", s.requireSession(s.handleOutput))
		for _, pattern := range filepage.Patterns() {
			mux.Handle(pattern, s.oncePerSession(s.handleBrowse))
		}
		mux.Handle("POST /move/{path...}", s.oncePerSession(s.handleMove))
		mux.Handle("DELETE /file/{path...}", s.oncePerSession(s.handleRemove))
		mux.Handle("PUT /file/{path...}", s.requireSession(s.handleUpload))
		mux.Handle("POST /folder/{path...}", s.oncePerSession(s.handleMakeFolder))
		mux.Handle("GET /whole/{path...}", s.withFiles(handleGetFile))
		mux.Handle("PUT /whole/{path...}", s.withFiles(s.handlePutFile))
		mux.Handle("POST /drop/{name}", s.withFiles(s.handleDrop))
	}

	mux.Handle("GET /about", s.requireSession(s.handleAbout))
	mux.Handle("GET /{file...}", s.requireSession(s.handlePage))

	sameOrigin := http.NewCrossOriginProtection()
	s.handler = s.withSecurityChecks(sameOrigin.Handler(mux))
	return s
}

// Serve answers on l until ctx ends. Open streams end at once.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	srv := &http.Server{
		Handler:           s.handler,
		TLSConfig:         s.opts.TLS,
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    64 << 10,
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ErrorLog:          log.New(io.Discard, "", 0), // clients that go away
	}
	stop := context.AfterFunc(ctx, func() { srv.Close() })
	defer stop()
	var err error
	if s.opts.TLS != nil {
		err = srv.ServeTLS(l, "", "")
	} else {
		err = srv.Serve(l)
	}
	if errors.Is(err, http.ErrServerClosed) {
		s.awaitUploads()
		return nil
	}
	return fault.WrapKind("window", fault.Other, err)
}

// awaitUploads gives interrupted uploads time to delete their partial files. It does not wait for a drive that hangs.
func (s *Server) awaitUploads() {
	for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if s.uploadsMu.TryLock() {
			s.uploadsMu.Unlock()
			return
		}
	}
}

// withSecurityChecks refuses requests that come from other web pages or use a foreign host name. It also sets the
// headers that restrict what the page may do in the browser.
func (s *Server) withSecurityChecks(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", filepage.Policy)
		h.Set("X-Content-Type-Options", "nosniff")
		// With no-referrer, browsers send the password form with "Origin: null", which is refused below.
		h.Set("Referrer-Policy", "same-origin")
		h.Set("Cache-Control", "no-store")
		if code, why := admin.CheckForeign(r, s.opts.Host); code != 0 {
			http.Error(w, why, code)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// handleAbout tells the page which views it can show.
func (s *Server) handleAbout(w http.ResponseWriter, _ *http.Request) {
	if s.opts.Mount == nil {
		writeJSON(w, map[string]bool{"lab": true})
		return
	}
	_, err := s.opts.Mount()
	about := map[string]any{"lab": false, "mounted": err == nil, "dev_peers": s.opts.DevPeers}
	if s.opts.Sample != "" {
		about["sample"] = escapePath(s.opts.Sample)
	}
	writeJSON(w, about)
}

// handlePage serves the embedded files.
func (s *Server) handlePage(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("file")
	name = cmp.Or(name, "index.html")
	if _, err := fs.Stat(pages, "page/"+name); err != nil {
		filepage.ServeAsset(w, r, name)
		return
	}
	w.Header().Set("Cache-Control", "no-cache")
	http.ServeFileFS(w, r, pages, "page/"+name)
}
