package main

import (
	"context"
	"net"
	"net/http"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/net/fault"
	"dfs/net/localrpc"
)

// serveTrials answers `dfsctl events test` until ctx ends. dfsctl does not call the hook itself, because a service has
// other variables and rights than a shell.
func (h *hook) serveTrials(ctx context.Context) {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /v1/test", func(w http.ResponseWriter, r *http.Request) {
		e := admin.Event{Time: time.Now().UTC(), Kind: "test", Peer: h.peer(), Text: "this is a test of the alert"}
		_, err := localrpc.Read(w, r, "hook", 1024, &e.Severity)
		if err == nil {
			err = h.try(r.Context(), e)
		}
		localrpc.Answer(w, e, err)
	})
	server := &http.Server{Handler: mux, BaseContext: func(net.Listener) context.Context { return ctx }}
	localrpc.Bound(server)
	l, err := localrpc.Listen(h.data, cli.HookSocket)
	if err == nil {
		err = localrpc.Serve(ctx, []*http.Server{server}, []net.Listener{l})
	}
	if err != nil && ctx.Err() == nil {
		h.log.Warn("dfsctl events test cannot reach the hook", "err", err)
	}
}

// try calls the hook once. Its error includes the last output of a command.
func (h *hook) try(ctx context.Context, e admin.Event) error {
	var out lastOutput
	err := h.call(ctx, e, &out)
	if err == nil {
		return nil
	}
	why := strings.TrimSuffix(err.Error()+": "+strings.Join(strings.Fields(string(out)), " "), ": ")
	return fault.Advise(fault.New("hook", fault.Other, "%s", admin.Plain(why)), "correct the peer's --on-event")
}

// lastOutput keeps the end of a command's output.
type lastOutput []byte

func (o *lastOutput) Write(p []byte) (int, error) {
	const kept = 500
	all := append(*o, p...)
	*o = all[max(0, len(all)-kept):]
	return len(p), nil
}
