package supervisor

import (
	"context"
	"net"
	"net/http"

	"dfs/cmd/dfsd/hook"
	"dfs/cmd/dfsd/upsocket"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/localrpc"
)

// serveSocket serves peerconf.UpSocket until listenCtx ends. ctx is that of the supervisor.
func (s *Supervisor) serveSocket(ctx, listenCtx context.Context, h *hook.AlertNotifier) {
	mux := http.NewServeMux()
	handle(mux, "test", h.SendTest)
	handle(mux, "config", s.showSettings)
	handle(mux, "plan", s.reloader.plan)
	handle(mux, "set",
		func(_ context.Context, req upsocket.SettingsChangeRequest) (upsocket.SettingsChangeOutcome, error) {
			return s.changeSettings(ctx, req) // it goes on without the client
		})
	s.reloader.addRoutes(ctx, mux)
	server := &http.Server{Handler: mux, BaseContext: func(net.Listener) context.Context { return ctx }}
	localrpc.LimitServer(server)
	l, err := localrpc.Listen(s.cfg.Data, peerconf.UpSocket)
	if err == nil {
		err = localrpc.Serve(listenCtx, []*http.Server{server}, []net.Listener{l})
	}
	if err != nil && ctx.Err() == nil {
		s.log.Warn("dfsd reload, dfsd config and dfsctl events test will not work", "err", err)
	}
}

func handle[Request, Doc any](mux *http.ServeMux, verb string, answer func(context.Context, Request) (Doc, error)) {
	mux.HandleFunc("POST /v1/"+verb, func(w http.ResponseWriter, r *http.Request) {
		var req Request
		var doc Doc
		_, err := localrpc.ReadRequest(w, r, verb, 32<<10, &req)
		if err == nil {
			doc, err = answer(r.Context(), req)
		}
		w.Header().Set("Connection", "close")
		localrpc.WriteReply(w, doc, err)
	})
}
