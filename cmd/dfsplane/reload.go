package main

import (
	"context"
	"net/http"

	"dfs/net/localrpc"
	"dfs/sched/worker"
)

// addReloadRoutes adds the verbs with which dfsd prepares a reload. Only the owner's socket has them.
func addReloadRoutes(mux *http.ServeMux, w *worker.Worker) {
	handle := func(verb string, answer func(context.Context) []string) {
		mux.HandleFunc("POST /v1/"+verb, func(out http.ResponseWriter, r *http.Request) {
			var jobs []string
			_, err := localrpc.ReadRequest(out, r, verb, 1<<10, &struct{}{})
			if err == nil {
				jobs = answer(r.Context())
			}
			localrpc.WriteReply(out, jobs, err)
		})
	}

	handle(worker.StopForReloadVerb, w.StopForReload)
	handle(worker.PauseTakingVerb, func(context.Context) []string { return w.PauseTaking() })
}
