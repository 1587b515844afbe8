package supervisor

import (
	"cmp"
	"context"
	"errors"

	"dfs/cmd/dfsd/upsocket"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerdir"
	"dfs/net/clock"
	"dfs/net/fault"
)

// errStopping refuses a reload of a peer that will not run on.
var errStopping = fault.New("reload", fault.Busy, "the peer is stopping")

// checkCanReload refuses a reload or a change of settings at the wrong time. The caller holds s.reloadMu.
func (s *Supervisor) checkCanReload(ctx context.Context) error {
	switch {
	case s.reloader.isPending():
		return fault.New("reload", fault.Busy, "the peer is stopping or reloading")
	case ctx.Err() != nil:
		return errStopping
	case s.isNewPeer && !peerdir.HasIdentity(s.cfg.Data):
	case !s.isNewPeer || s.awaitServing(ctx):
		return nil
	}
	return fault.New("reload", fault.Busy, "the peer has not joined or created its cluster yet")
}

// awaitServing waits a moment for announce, because a script may see earlier that the daemon serves.
func (s *Supervisor) awaitServing(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, upsocket.RequestTimeout)
	defer cancel()
	clock.Await(ctx, s.readyCh)
	return s.ready.Load()
}

// refusalError returns the answer to a refused reload.
func (s *Supervisor) refusalError(err error) error {
	why := upsocket.Cause(err)
	next := "dfsctl status, then try again"
	s.log.Warn("a reload was refused", "why", why)
	if errors.Is(err, errStopping) {
		return err
	}

	switch fault.KindOf(err) {
	case fault.Unsupported:
		return upsocket.NeedsRestartError(s.cfg.Data, why)
	case fault.Invalid:
		next = "correct the setting, then dfsd reload"
	}
	return cli.Hint(fault.New("reload", fault.KindOf(err), "%s%s", why, upsocket.RunsOnSuffix), "%s",
		cmp.Or(fault.NextStep(err), next))
}
