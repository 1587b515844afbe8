package supervisor

import (
	"context"
	"errors"

	"dfs/cluster/admin"
	"dfs/cluster/identity/keylock"
	"dfs/cmd/dfsd/upsocket"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/cmd/internal/host/pidlock"
	"dfs/net/clock"
	"dfs/net/fault"
)

// StartOptions has the things that `dfsd up` or `dfsd join` has prepared for a supervisor.
type StartOptions struct {
	DataLock *pidlock.Lock     // the caller releases it after Run
	Key      keylock.Key       // of a locked identity
	Fresh    bool              // no peer has lived here before
	Token    string            // a fresh peer joins with it
	Addrs    []string          // where an existing peer looks for members
	Flags    map[string]string // to remember for later starts

	// JoinCommand repeats the join, for the advice after a refusal. It has no secrets and no ID mapping.
	JoinCommand string
	// JoinWarning returns further lines to print after a join. A Token needs it.
	JoinWarning func(ctx context.Context, data string) string
}

// Run runs the supervisor until the peer has ended. The flags of this start become the defaults of the
// next start, unless the peer refused them or no peer was created.
func (s *Supervisor) Run(ctx context.Context, start StartOptions) error {
	s.dataLock = start.DataLock
	s.lockKey = start.Key
	s.isNewPeer = start.Fresh
	s.token = start.Token
	s.joinCommand = start.JoinCommand
	s.memberAddrs = start.Addrs
	s.joinWarning = start.JoinWarning

	data := s.cfg.Data
	isKnownPeer := peerconf.IsKnownPeer(data)
	previousFlags, err := peerconf.RememberedFlags(data)
	if err != nil {
		return err
	}

	if old := peerdir.DefaultMountPoint(data); old != s.cfg.Mount && peerdir.CountOwnMounts(data, old) > 0 &&
		mounttab.IsDead(old) {
		s.log.Warn("a crashed daemon left its mount behind: detached", "mount", old)
		peerdir.DetachOwnMounts(data, old, s.log)
	}
	if s.token != "" {
		s.joinFlags = start.Flags
	} else { // store the flags now, because the daemon may be killed as soon as it serves
		s.pendingFlags = start.Flags
		s.storeFlags()
	}

	err = s.run(ctx)
	var silentExit cli.SilentExitCode
	switch {
	case s.token != "" && peerdir.HasIdentity(data): // it has joined with these flags, so they stay
	case isKnownPeer && errors.As(err, &silentExit) && !s.ready.Load() && !s.reloader.isPending():
		// An existing peer has refused the new flags. Restore the old ones, so that the next start does not fail too.
		if rerr := peerconf.RememberFlags(data, previousFlags); rerr != nil {
			s.log.Warn("the flags of this failed start stay the defaults of the next one", "err", rerr)
		}
	case !isKnownPeer && !peerdir.HasIdentity(data): // no peer was created
		if ferr := peerconf.ForgetFlags(data); err == nil {
			err = ferr
		}
	}
	return err
}

// findMembers passes the addresses of a token to the daemon, as soon as it answers.
func (s *Supervisor) findMembers(ctx context.Context) {
	if len(s.memberAddrs) == 0 {
		return
	}
	client := admin.NewClient(s.cfg.Data)
	for !s.daemonAnswered.Load() {
		if !clock.Sleep(ctx, upsocket.ReadyPollInterval) {
			return
		}
	}
	found, err := client.FindMembers(ctx, s.memberAddrs)
	if err != nil && ctx.Err() == nil {
		s.log.Warn("the token did not help; this peer keeps its old addresses", "err", err, "next", fault.NextStep(err))
	}
	cli.PrintFound(s.out, found)
}
