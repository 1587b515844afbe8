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
	o       Options
	socket  net.Listener
	public  net.Listener // nil when off
	web     net.Listener // nil when off
	started time.Time
	node    Node // set by Run

	opening atomic.Pointer[string] // see SetOpening
	open    chan struct{}          // closed when node is set
	begin   sync.Once              // calls serve
	end     func()                 // set by serve
	ended   chan error
}

// NewServer opens the listeners before there is a peer to serve. An address in use is therefore reported before a
// cluster is created or joined. Questions wait until Run answers them. NewServer returns fault.Busy when another
// program uses the HTTP address.
func NewServer(o Options) (*Server, error) {
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	if o.Stop == nil {
		o.Stop = func() {}
	}

	s := &Server{o: o, started: time.Now(), open: make(chan struct{}), ended: make(chan error, 1)}
	var err error
	s.socket, err = ListenSocket(o.Data)
	if err != nil {
		return nil, err
	}

	if o.HTTP != "" && o.HTTP != "off" {
		s.web, err = net.Listen("tcp", o.HTTP)
		if err != nil {
			s.socket.Close()
			return nil, peer.ListenError("--http", o.HTTP, err)
		}
	}

	if o.Public != "" {
		s.public, err = ListenPublic(o.Public)
		if err != nil { // the peer works without it
			o.Log.Warn("other users cannot ask this peer for its status", "err", err)
		}
	}
	return s, nil
}

// HTTP returns the HOST:PORT of the status page, or "".
func (s *Server) HTTP() string {
	if s.web == nil {
		return ""
	}
	return s.web.Addr().String()
}

// Close closes the listeners of a server that will not run. Waiting questions fail.
func (s *Server) Close() {
	s.begin.Do(func() {})
	if s.end != nil {
		s.end()
	}
	s.socket.Close()
	if s.public != nil {
		s.public.Close()
	}
	if s.web != nil {
		s.web.Close()
	}
}

// Run serves node until ctx ends. Requests in progress then have one second to finish.
func (s *Server) Run(ctx context.Context, node Node) error {
	s.node = node
	close(s.open)
	s.begin.Do(s.serve)
	defer s.end()
	defer context.AfterFunc(ctx, s.end)()
	return fault.Wrap("admin", <-s.ended)
}

// serve begins to answer on all listeners, until end is called.
func (s *Server) serve() {
	ctx, end := context.WithCancel(context.Background())
	s.end = end
	base := func(net.Listener) context.Context { return ctx }
	newControl := func() *controlServer { return &controlServer{node: s.node, status: s.status, stop: s.o.Stop} }
	private := func() http.Handler { return newControl().privateHandler() }
	public := func() http.Handler { return newControl().publicHandler() }
	errs := slog.NewLogLogger(s.o.Log.Handler(), slog.LevelDebug)

	servers := []*http.Server{{
		Handler: s.onceOpen(private), BaseContext: base, ConnContext: withUser, ErrorLog: errs,
	}}
	listeners := []net.Listener{s.socket}
	if s.public != nil {
		servers = append(servers, &http.Server{
			Handler: s.onceOpen(public), BaseContext: base, ConnContext: withUser, ErrorLog: errs,
		})
		listeners = append(listeners, s.public)
	}
	if s.web != nil {
		servers = append(servers, &http.Server{
			Handler: s.onceOpen(s.webHandler), BaseContext: base, ReadTimeout: localrpc.RequestTimeout,
			WriteTimeout: 30 * time.Second, ErrorLog: errs,
		})
		listeners = append(listeners, s.web)
	}

	for _, srv := range servers {
		localrpc.LimitServer(srv)
	}
	go func() { s.ended <- localrpc.Serve(ctx, servers, listeners) }()
}

// status returns the node's status with the fields that only the server knows.
func (s *Server) status(ctx context.Context) (Status, error) {
	st, err := s.node.Status(ctx)
	st.Schema = Schema
	st.Self.HTTP = s.HTTP()
	st.Self.ByRoot = s.o.Public != ""
	if st.Peers == nil {
		st.Peers = []PeerStatus{}
	}
	return st, err
}
