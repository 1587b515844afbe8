package admin

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"sync"

	"dfs/net/localrpc"
)

// SetOpening says why the peer is not open yet. Until Run, Client.Serving returns that reason, and other questions
// wait, except that of Client.NewestLevel.
func (s *Server) SetOpening(reason string) {
	s.openingReason.Store(&reason)
	s.serveOnce.Do(s.serve)
}

// IsOpening reports whether this answer of Client.Serving comes from Server.SetOpening.
func (s SelfStatus) IsOpening() bool { return !s.Ready && s.ID == "" && s.Reason != "" }

// delayUntilOpen returns a handler that delays requests until Run has the node, which newHandler needs.
func (s *Server) delayUntilOpen(newHandler func() http.Handler) http.Handler {
	handler := sync.OnceValue(newHandler)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-s.nodeReady:
			handler().ServeHTTP(w, r)
			return
		default:
		}
		if onControlSocket(r) && r.URL.Path == routePrefix+servingVerb.name {
			localrpc.WriteReply(w, SelfStatus{Reason: *s.openingReason.Load()}, nil)
			return
		}
		if onControlSocket(r) && r.URL.Path == routePrefix+newestLevelVerb.name {
			writeNewestLevel(w)
			return
		}
		// The context shows that a client has left only once the body is read. The handler refuses a broken body.
		body, _ := io.ReadAll(io.LimitReader(r.Body, requestBytesMax+1))
		r.Body = io.NopCloser(bytes.NewReader(body))
		select {
		case <-s.nodeReady:
			handler().ServeHTTP(w, r)
		case <-r.Context().Done():
			panic(http.ErrAbortHandler) // closes the connection, as the end of the daemon would
		}
	})
}

// onControlSocket reports whether a request has come through the control socket, which on Windows is a named pipe.
func onControlSocket(r *http.Request) bool {
	addr, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	return ok && (addr.Network() == "unix" || addr.Network() == "pipe")
}
