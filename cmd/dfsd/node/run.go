package node

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"dfs/cluster/datadir"
	"dfs/cluster/recovery"
	"dfs/cluster/stage"
	"dfs/cluster/state"
	"dfs/cluster/statelog"
	"dfs/cluster/suspend"
	"dfs/fs/drive"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// Run runs the peer until ctx ends or it cannot go on. When it returns, dirty bytes are flushed (or reported as lost),
// the mount is gone, lease and leadership are given up, and everything is closed.
func (n *Node) Run(ctx context.Context) error {
	defer n.detachDisks()
	return n.data.WrapDiskFailure(n.runToEnd(clock.WithStandby(ctx, &n.standby)))
}

// UnsentAtStop describes the changes that a stop has not sent. It may be called during and after Run.
func (n *Node) UnsentAtStop() drive.UnsentAtStop { return n.mounted.UnsentAtStop() }

func (n *Node) runToEnd(ctx context.Context) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	n.DaemonShutdownTrigger.Set(fail)

	markStopped := n.mounted.SealInTime(ctx)
	err := n.run(ctx, fail)
	markStopped()

	if cause := context.Cause(ctx); cause != nil && !errors.Is(cause, context.Canceled) {
		if err == nil || errors.Is(err, fault.Closed) ||
			errors.Is(err, context.Canceled) { // err is a consequence of cause
			err = cause
		}
	} else if cause != nil && errors.Is(err, context.Canceled) && !n.started.Load() {
		err = nil // it was stopped while it waited for the others
	}

	var mismatch *datadir.MismatchError
	if err != nil && !errors.As(err, &mismatch) {
		if missingDirErr := n.data.CheckInPlace(); missingDirErr != nil { // err only tells how the loss was noticed
			n.log.Info("ended", "err", err)
			err = missingDirErr
		}
	}

	if errors.As(err, &mismatch) {
		// Open files cannot be flushed any more: closing them would take forever, and could damage newer data.
		n.statusGossiper.Gossip.Close()
		return err
	}
	return errors.Join(err, n.close())
}

func (n *Node) run(ctx context.Context, fail context.CancelCauseFunc) (err error) {
	lastStep := func() {}
	defer func() { lastStep() }()

	// The stages end in the reverse order of their start, so each outlives those that need it.
	guardStage := stage.NewGoroutineGroup(ctx, fail)
	defer guardStage.End()
	guardStage.Run("data directory", n.data.GuardParts)
	guardStage.Run("membership", n.EndMembership)

	networkStage := stage.NewGoroutineGroup(ctx, fail) // needs nothing
	defer networkStage.End()
	networkStage.Run("transport", n.net.Run)
	networkStage.Run("addresses", func(ctx context.Context) error {
		return n.ownAddrs.Run(ctx, n.cfg.Machine.FollowAddrs)
	})
	networkStage.Run("beacons", n.BeaconService.Run)
	networkStage.Run("gossip", n.statusGossiper.Gossip.Run)
	networkStage.Run("block store", n.upkeep.Blocks.Run)
	networkStage.Run("pool", n.pool.Run)

	logStage := stage.NewGoroutineGroup(ctx, fail) // needs networkStage
	defer logStage.End()
	logStage.Run("log", func(ctx context.Context) error {
		defer n.store.CutOff.Close()
		n.epochs.Hold(ctx)
		return n.logRepairer.Run(ctx, n.store.Group)
	})
	logStage.Run("histories", n.epochs.Histories.Run)
	logStage.Run("rejoin", n.epochs.Follow)
	logStage.Run("cache", n.mounted.Driver.Run)
	logStage.Run("newcomers", n.newcomers.Run)

	backgroundStage := stage.NewGoroutineGroup(ctx, fail) // needs the log
	defer backgroundStage.End()
	backgroundStage.Run("presence", n.statusGossiper.Run)
	backgroundStage.Run("records", n.identityUpdater.Run)
	backgroundStage.Run("leader's chores", n.leader.run)
	backgroundStage.Run("checkpoints", n.checkpoints.Run)
	backgroundStage.Run("activity", n.ClusterStatusReporter.RecordActivity)
	backgroundStage.Run("stalled disks", n.data.Stalls.Run)
	startWork := sync.OnceFunc(func() { n.startWork(backgroundStage) })
	backgroundStage.Run("floor", func(ctx context.Context) error {
		n.startAtFloor(ctx, startWork)
		return nil
	})
	// The cache and its pins work before this peer has reached the others.
	backgroundStage.Run("disk cache", n.cache.Run)
	backgroundStage.Run("pins", n.CachePinService.Pins.Run)

	mount, err := n.mounted.BeginEarly(ctx, fail)
	if err != nil {
		return err
	}
	defer func() { n.mounted.End(ctx, mount, err) }()

	announcer := n.newAnnouncer()
	if err := announcer.arrive(ctx); err != nil {
		return err
	}
	defer n.resign()
	if err := n.awaitFloor(ctx); err != nil {
		return err
	}
	startWork() // a peer never serves without its upkeep
	if err := announcer.announceSettings(ctx); err != nil {
		return err
	}
	n.absences.WithdrawReason(ctx)
	if err := n.mounted.InheritLocks(ctx); err != nil {
		return err
	}

	n.upkeep.AddDisks(n.cfg.Disks)
	backgroundStage.Run("processor", announcer.announceProcessor)
	backgroundStage.Run("logins", n.UserAccountExchange.Run)

	n.session.Begun.Store(true)
	defer n.session.Begun.Store(false)
	n.upkeep.TruncateLostTails(ctx)

	sidecarStage := stage.NewGoroutineGroup(ctx, fail) // needs the log
	defer sidecarStage.End()
	sidecarStage.Run("control plane", func(ctx context.Context) error {
		return n.plane.Run(ctx, n.cfg.Machine.ListenLocal)
	})

	if n.mounted.FS != nil {
		delegationStage := stage.NewGoroutineGroup(ctx, fail) // needs the log
		defer func() {
			delegationStage.End()
			n.mounted.EndJournal()
		}()
		delegationStage.Run("delegations", n.mounted.Delegations.Run)

		fileStage := stage.NewGoroutineGroup(ctx, fail)
		defer fileStage.End()              // flushes all changes
		defer n.mounted.Ending.Store(true) // however this ends, the end does not wait for an absent cluster
		fileStage.Run("files", n.mounted.FS.Run)
		defer func() { n.mounted.End(ctx, mount, err) }() // before the parts it needs
		if err := n.mounted.Serve(ctx); err != nil {
			return err
		}
		fileStage.Run("marks", n.mounted.RunMarks)
		fileStage.Run("rescue", n.mounted.RunRescue)

		inotifyStage := stage.NewGoroutineGroup(ctx, fail) // needs the mount
		defer inotifyStage.End()
		inotifyStage.Run("inotify", func(ctx context.Context) error {
			return n.mounted.RunEchoes(ctx, n.FileAdminService)
		})
	} else {
		transferStage := stage.NewGoroutineGroup(ctx, fail) // needs the log
		defer transferStage.End()
		transferStage.Run("transfers", n.FileService.Run)
	}

	n.upkeep.SurveyBriefly(ctx)
	n.statusGossiper.Report()
	n.started.Store(true)
	n.log.Info("serving", "peer", n.id.ID().Short(), "listen", n.net.Addr(), "mount", n.cfg.Mount)

	<-ctx.Done()
	switch why := context.Cause(ctx); {
	case errors.Is(why, recovery.ErrRestart):
		n.log.Info("stopping for a restart")
	case !errors.Is(why, context.Canceled):
		n.log.Error("stopping because of an error", "err", why)
	}

	n.mounted.Ending.Store(true)
	n.started.Store(false)
	if reason := n.failureReason(context.Cause(ctx)); reason != state.NoReason {
		n.absences.AnnounceFailure(ctx, reason)
	}
	if errors.Is(context.Cause(ctx), context.Canceled) && !n.mounted.HandedOver.Load() {
		lastStep = n.scheduleFinalCopies(time.Now())
		n.absences.Leave()
	}
	return nil
}

// failureReason returns what the others are told of an error that ends this peer. After other errors it is restarted.
func (n *Node) failureReason(err error) state.AwayReason {
	var mismatch *datadir.MismatchError
	switch {
	case errors.As(err, &mismatch):
		return state.DataMissing
	case errors.Is(n.data.WrapDiskFailure(err), fault.ReadOnly):
		return state.DiskFailed
	}
	return state.NoReason
}

// These times count from the request to stop.
const (
	finalCopiesDelay   = 3 * time.Second
	finalCopiesTimeout = 6 * time.Second // leaves time for the closing, before the daemon is killed
)

// scheduleFinalCopies returns the last step of a clean stop. A stop that waits for absent voters may get there too
// late, so a slow one also takes that step beside the others.
func (n *Node) scheduleFinalCopies(stopTime time.Time) (lastStep func()) {
	done := make(chan struct{})
	fallbackTimer := time.AfterFunc(finalCopiesDelay, func() {
		defer close(done)
		n.writeFinalCopies(stopTime)
	})
	return func() {
		if !fallbackTimer.Stop() {
			<-done
		}
		if time.Since(stopTime) < finalCopiesTimeout {
			n.writeFinalCopies(stopTime)
		}
	}
}

// writeFinalCopies writes the last state to the further disks. The blocks are synced first, in case the time runs out.
func (n *Node) writeFinalCopies(stopTime time.Time) {
	if len(n.upkeep.Blocks.ExtraDisks()) == 0 {
		return
	}
	ctx, cancel := context.WithDeadline(context.Background(), stopTime.Add(finalCopiesTimeout))
	defer cancel()
	_ = n.upkeep.Blocks.Sync(ctx) // the closing syncs again, and reports errors
	n.checkpoints.FinishCopies(ctx)
	if ctx.Err() != nil {
		n.log.Warn("the stop had no time to renew the checkpoint on every additional disk")
	}
}

// resign tells the others that this daemon will answer no more.
func (n *Node) resign() {
	n.absences.Ending.Wait()
	n.store.Group.Resign()
	if n.mounted.PassesSession() {
		n.statusGossiper.Gossip.SkipLeave()
		return // the session keeps the locks and the unlinked files for the next daemon
	}
	ctx, cancel := context.WithTimeout(context.Background(), statelog.EndTimeout)
	defer cancel()
	if _, err := n.store.Propose(ctx, state.EndSession{Session: n.session.ID.Load()}); err != nil {
		n.log.Info("the session was left to expire", "err", err)
		return
	}
	n.spreadSessionEnd(ctx)
}

// spreadSessionEnd makes the only voter wait until the others know that its session has ended. Otherwise its locks and
// delegations would stay in their states until it returns. A peer learns of a commit with the next entry, so the end is
// proposed once more, without effect.
func (n *Node) spreadSessionEnd(ctx context.Context) {
	s := n.store.Group.Status()
	activeLearners := slices.DeleteFunc(slices.Clone(s.Learners), func(id cluster.PeerID) bool {
		return !s.Match[id].Recent || n.net.IsSilent(id)
	})
	if len(s.Voters) != 1 || len(activeLearners) == 0 {
		return
	}
	_, _ = n.store.Propose(ctx, state.EndSession{Session: n.session.ID.Load()})
	last := n.store.Machine.Applied()
	for _, id := range activeLearners {
		_, _ = n.store.Group.AwaitMatch(ctx, id, last)
	}
}

// watchSleep prepares for suspensions until ctx ends.
func (n *Node) watchSleep(ctx context.Context) error {
	mount := &drive.SuspendHandler{Mounted: n.mounted}
	defer mount.Wake()
	if err := n.cfg.Machine.WatchSleep(ctx, suspend.SleepWakeBroadcaster{n.absences, n.plane, mount}); err != nil {
		n.log.Info("the others will not be told when this machine is suspended", "err", err)
	}
	return nil
}
