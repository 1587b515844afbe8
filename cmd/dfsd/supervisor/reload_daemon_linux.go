package supervisor

import (
	"context"
	"errors"
	"os"
	"slices"

	"dfs/cmd/dfsd/upsocket"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/clock"
	"dfs/net/fault"
)

// If neither the programs nor the sidecar's arguments change, a reload replaces only the daemon, so that tasks go on.
// An exec would kill the sidecar. So a second Supervisor in the same process continues instead, and gets the sidecar.

// canKeepSidecar reports whether the running sidecar is the one that a reload with these settings would start.
func (r *reloader) canKeepSidecar(cfg peerconf.Config) bool {
	s := r.supervisor
	self, err := os.Stat("/proc/self/exe")
	if err != nil || !isSameProgram(self, r.program()) {
		return false
	}

	old := s.daemonSettings()
	if old.Plane == "off" && cfg.Plane == "off" {
		return true
	}

	// The sidecar asks the daemon for the peer's name only once.
	running := s.sidecar.program.Load()
	return running != nil && isSameProgram(*running, SidecarBeside(s.executable)) &&
		cfg.Name == old.Name && cfg.TaskLimits == old.TaskLimits &&
		slices.Equal(s.sidecarProcess(cfg).Args, s.sidecarProcess(old).Args)
}

func isSameProgram(running os.FileInfo, path string) bool {
	installed, err := os.Stat(path)
	return err == nil && os.SameFile(running, installed)
}

// plan tells a client whether its request would leave the tasks alone. It changes nothing.
func (r *reloader) plan(ctx context.Context, change peerconf.SettingsChange) (upsocket.ReloadPlan, error) {
	s := r.supervisor
	isPlainReload := len(change.Names()) == 0
	if isPlainReload {
		// A refusal must not come only after days of waiting. One that asks for a restart does concern the tasks.
		switch err := r.check(ctx); {
		case errors.Is(err, fault.Invalid):
			return upsocket.ReloadPlan{KeepsTasks: true}, nil
		case err != nil:
			return upsocket.ReloadPlan{}, nil
		}
	}

	sources, err := s.sources()
	if err == nil && !isPlainReload {
		_, err = sources.Apply(change)
	}
	var cfg peerconf.Config
	if err == nil {
		cfg, err = sources.Config()
	}
	if err != nil { // a change will be refused, but a later version may understand the stored settings
		return upsocket.ReloadPlan{KeepsTasks: !isPlainReload}, nil
	}

	values := sources.Values()
	differs := func(name string) bool { return values[name].Text != s.valuesInEffect()[name].Text }
	needsRestart := needsNewMount(s.daemonSettings(), cfg)
	reloads := isPlainReload || (slices.ContainsFunc(change.Names(), differs) && !needsRestart)
	return upsocket.ReloadPlan{KeepsTasks: !reloads || r.canKeepSidecar(cfg)}, nil
}

// prepareSuccessor returns the Supervisor that continues after a reload of only the daemon, or nil if the reload must
// replace all processes.
func (r *reloader) prepareSuccessor(ctx context.Context) *Supervisor {
	s := r.supervisor
	cfg, err := reloadedSettings(r.command, s.daemonSettings())
	if err != nil || !r.canKeepSidecar(cfg) {
		return nil
	}
	next, err := New(r.command, cfg, s.saveSettings, cli.NewLog(cfg.LogLevel))
	if err != nil {
		return nil
	}

	if err := upsocket.BeginHandover(ctx, s.cfg.Data); err != nil {
		s.log.Warn("the control plane does not answer, so the reload replaces it too", "err", err)
		return nil
	}
	return next
}

// passOn gives the mount and the sidecar to the successor. The daemon has ended.
func (r *reloader) passOn(next *Supervisor) {
	s := r.supervisor
	next.notifier = s.notifier
	next.dataLock = s.dataLock
	next.sidecar = s.sidecar
	next.inheritsSidecar = true
	next.sidecar.supervisor.Store(next)
	next.reloader.inherit(r.handOver())
}

// restartTasksIfMountEnds restarts an inherited sidecar if the new daemon could not take the mount over, because its
// tasks would go on with a dead one.
func (s *Supervisor) restartTasksIfMountEnds(ctx context.Context) {
	if !s.inheritsSidecar {
		return
	}
	clock.Await(ctx, s.readyCh)

	s.reloadMu.Lock()
	defer s.reloadMu.Unlock()
	if ctx.Err() == nil && s.holder.Dropped() {
		s.log.Warn("restarting tasks, because the mount has ended")
		s.sidecar.end(false)
		s.sidecar.start()
	}
}
