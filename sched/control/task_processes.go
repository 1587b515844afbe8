package control

import (
	"context"
	"net/http"

	"dfs/sched/plane/link"
)

// registerTaskProcesses lets the daemon ask for the tasks behind the callers of its mount.
func (s *Service) registerTaskProcesses(mux *http.ServeMux) {
	handle(mux, link.TaskProcessesVerb, func(context.Context, struct{}) (link.TaskProcesses, error) {
		if s.worker == nil {
			return link.TaskProcesses{}, nil
		}
		return link.TaskProcesses{TaskByProcess: s.worker.TasksByProcess()}, nil
	})
}
