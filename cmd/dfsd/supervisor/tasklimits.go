package supervisor

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"dfs/cmd/dfsd/upsocket"
	"dfs/cmd/internal/host/peerconf"
	"dfs/sched/control"
)

// taskLimitArgs returns the sidecar's flag for the limits that are in effect now.
func (s *Supervisor) taskLimitArgs() []string {
	limits := s.daemonSettings().TaskLimits
	if limits == (peerconf.TaskLimits{}) {
		return nil
	}
	text, _ := json.Marshal(limits) // it has only numbers
	return []string{"--task-limits=" + string(text)}
}

// applyTaskLimits puts a stored change into effect without a reload, which would restart the running tasks. It reports
// false if the change has other settings too, or the sidecar does not answer.
func (s *Supervisor) applyTaskLimits(ctx context.Context, names []string) bool {
	if slices.ContainsFunc(names, func(name string) bool { return !peerconf.IsTaskLimit(name) }) {
		return false
	}
	sources, err := s.sources()
	if err != nil {
		return false
	}
	cfg, err := sources.Config()
	if err != nil {
		return false
	}

	if s.daemonSettings().Plane != "off" {
		ctx, cancel := context.WithTimeout(ctx, upsocket.RequestTimeout)
		defer cancel()
		if control.NewClient(s.cfg.Data).Ask(ctx, "worker/limits", cfg.TaskLimits, &control.Done{}) != nil {
			return false
		}
	}

	values := maps.Clone(s.valuesInEffect())
	for name, value := range sources.Values() {
		if peerconf.IsTaskLimit(name) {
			values[name] = value
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.settings.TaskLimits = cfg.TaskLimits
	s.settingValues = values
	return true
}
