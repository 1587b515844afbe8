package admin

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"dfs/net/fault"
	"dfs/net/localrpc"
	"dfs/net/peer"
)

// Options are the options of a Server. Data is required; the zero value works for the others.
type Options struct {
	Data   string // directory of the control socket
	Public string // a second control socket, on which every user may ask; "": none
	HTTP   string // HOST:PORT of status page and metrics; port 0 chooses one; "" and "off" for none
	Key    string // password for clients that do not connect over loopback; "": refuse them
	Stop   func() // ends the daemon like SIGTERM; called more than once
	Log    *slog.Logger
}

// Server serves the control socket and the HTTP address of one peer.
type Server struct {
	opts           Options
	socket         net.Listener
	publicListener net.Listener // nil when off
	webListener    net.Listener // nil when off
	startTime      time.Time
	node           ManagedPeer // set by Run

	openingReason atomic.Pointer[string] // see SetOpening
	nodeReady     chan struct{}          // closed when node is set
	serveOnce     sync.Once              // calls serve
	cancel        func()                 // set by serve
	serveErr      chan error
}

// NewServer opens the listeners before there is a peer to serve. An address in use is therefore reported before a
// cluster is created or joined. Questions wait until Run answers them. NewServer returns fault.Busy when another
// program uses the HTTP address.
func NewServer(opts Options) (*Server, error) {
	opts.Log = cmp.Or(opts.Log, slog.New(slog.DiscardHandler))
	if opts.Stop == nil {
		opts.Stop = func() {}
	}

	s := &Server{opts: opts, startTime: time.Now(), nodeReady: make(chan struct{}), serveErr: make(chan error, 1)}
	var err error
	s.socket, err = ListenSocket(opts.Data)
	if err != nil {
		return nil, err
	}

	if opts.HTTP != "" && opts.HTTP != "off" {
		s.webListener, err = net.Listen("tcp", opts.HTTP)
		if err != nil {
			s.socket.Close()
			return nil, peer.ListenError("--http", opts.HTTP, err)
		}
	}

	if opts.Public != "" {
		s.publicListener, err = ListenPublic(opts.Public)
		if err != nil { // the peer works without it
			opts.Log.Warn("other users cannot ask this peer for its status", "err", err)
		}
	}
	return s, nil
}

// HTTP returns the HOST:PORT of the status page, or "".
func (s *Server) HTTP() string {
	if s.webListener == nil {
		return ""
	}
	return s.webListener.Addr().String()
}

// Close closes the listeners of a server that will not run. Waiting questions fail.
func (s *Server) Close() {
	// This keeps a later call from starting to serve, and waits for one that is starting.
	s.serveOnce.Do(func() {})
	if s.cancel != nil {
		s.cancel()
	}
	s.socket.Close()
	if s.publicListener != nil {
		s.publicListener.Close()
	}
	if s.webListener != nil {
		s.webListener.Close()
	}
}

// Run serves node until ctx ends. Requests in progress then have one second to finish.
func (s *Server) Run(ctx context.Context, node ManagedPeer) error {
	s.node = node
	close(s.nodeReady)
	s.serveOnce.Do(s.serve)
	defer s.cancel()
	defer context.AfterFunc(ctx, s.cancel)()
	return fault.Wrap("admin", <-s.serveErr)
}

// serve begins to answer on all listeners, until cancel is called.
func (s *Server) serve() {
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	baseContext := func(net.Listener) context.Context { return ctx }
	newControl := func() *controlServer { return &controlServer{node: s.node, status: s.status, stop: s.opts.Stop} }
	private := func() http.Handler { return newControl().privateHandler() }
	public := func() http.Handler { return newControl().publicHandler() }
	errorLog := slog.NewLogLogger(s.opts.Log.Handler(), slog.LevelDebug)

	servers := []*http.Server{{
		Handler:     s.delayUntilOpen(private),
		BaseContext: baseContext,
		ConnContext: withUser,
		ErrorLog:    errorLog,
	}}
	listeners := []net.Listener{s.socket}
	if s.publicListener != nil {
		servers = append(servers, &http.Server{
			Handler:     s.delayUntilOpen(public),
			BaseContext: baseContext,
			ConnContext: withUser,
			ErrorLog:    errorLog,
		})
		listeners = append(listeners, s.publicListener)
	}
	if s.webListener != nil {
		servers = append(servers, &http.Server{
			Handler:      s.delayUntilOpen(s.webHandler),
			BaseContext:  baseContext,
			ReadTimeout:  localrpc.RequestTimeout,
			WriteTimeout: 30 * time.Second,
			ErrorLog:     errorLog,
		})
		listeners = append(listeners, s.webListener)
	}

	for _, srv := range servers {
		localrpc.LimitServer(srv)
	}
	go func() { s.serveErr <- localrpc.Serve(ctx, servers, listeners) }()
}

// status returns the node's status with the fields that only the server knows.
func (s *Server) status(ctx context.Context) (Status, error) {
	status, err := s.node.Status(ctx)
	status.Schema = Schema
	status.Self.HTTP = s.HTTP()
	status.Self.ByRoot = s.opts.Public != ""
	if status.Peers == nil {
		status.Peers = []PeerStatus{}
	}
	return status, err
}
