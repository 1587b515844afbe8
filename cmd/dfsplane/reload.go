package main

import (
	"context"
	"net/http"

	"dfs/net/localrpc"
	"dfs/sched/control"
	"dfs/sched/worker"
)

// addReloadRoutes adds the verbs with which dfsd prepares a reload. Only the owner's socket has them.
func addReloadRoutes(sidecarCtx context.Context, mux *http.ServeMux, handover *daemonHandover) {
	w := handover.worker
	handle := func(verb string, answer func(context.Context) any) {
		mux.HandleFunc("POST /v1/"+verb, func(out http.ResponseWriter, r *http.Request) {
			var doc any
			_, err := localrpc.ReadRequest(out, r, verb, 1<<10, &struct{}{})
			if err == nil {
				doc = answer(r.Context())
			}
			localrpc.WriteReply(out, doc, err)
		})
	}

	handle(worker.StopForReloadVerb, func(ctx context.Context) any {
		w.StopForReload(ctx)
		return control.Done{}
	})
	handle(worker.PauseTakingVerb, func(context.Context) any { return w.PauseTaking() })
	handle(worker.ResumeTakingVerb, func(context.Context) any {
		w.ResumeTaking()
		return control.Done{}
	})
	handle(worker.BeginHandoverVerb, func(ctx context.Context) any {
		handover.begin(ctx, sidecarCtx)
		return control.Done{}
	})
	handle(worker.CancelHandoverVerb, func(context.Context) any {
		handover.cancel()
		return control.Done{}
	})
}
