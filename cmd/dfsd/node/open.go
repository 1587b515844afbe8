package node

import (
	"context"
	"errors"
	"fmt"

	"dfs/blockstore/disk"
	"dfs/cluster/member"
	"dfs/cluster/recovery"
	"dfs/cluster/roster"
	"dfs/cluster/stall"
	"dfs/cluster/state"
	"dfs/cmd/dfsd/driveadmin"
	"dfs/cmd/dfsd/planehost"
	"dfs/fs/drive"
	"dfs/fs/drive/message"
	"dfs/fs/repair"
	"dfs/fs/upkeep"
	"dfs/net/fault/oserr"
	"dfs/net/wire"
)

// open creates the parts in the order of their dependencies.
func (n *Node) open(ctx context.Context) error {
	if err := n.prepareData(); err != nil {
		return err
	}

	knownMembers, err := n.identify(ctx)
	if err != nil {
		return err
	}
	if err := n.listen(ctx, knownMembers); err != nil {
		return err
	}

	if err := n.data.SavePeers(n.roster); err != nil {
		n.log.Warn("cannot save the list of members", "err", err)
	}
	if err := n.data.CheckParts(); err != nil {
		return err
	}

	// The drive appears now, because the next steps may take long after a power cut.
	mount := n.cfg.mountConfig()
	mount.Identity = fmt.Sprintf("%x %x", n.id.Cluster[:], n.id.Epoch.ID[:])
	n.earlyMount, err = drive.MountEarly(ctx, mount, n.roster, n.log)
	if err != nil {
		return err
	}

	if err := n.openState(); err != nil {
		return err
	}
	if err := n.openMembers(knownMembers); err != nil {
		return err
	}
	if err := n.openBlocks(ctx); err != nil {
		return err
	}
	if err := n.openMount(); err != nil {
		return err
	}

	n.openSnapshots()
	n.openJobs()
	if err := n.openAdmin(); err != nil {
		return err
	}

	n.subscribe()
	n.servePeerRequests()
	if n.ca == nil { // a cluster that is being created has no members yet
		if err := n.data.MarkParts(n.upkeep.Blocks.Identity()); err != nil {
			return err
		}
	}
	return n.openGossip()
}

// prepareData checks the settings, and does the work on the data directory that needs all its parts closed.
func (n *Node) prepareData() (err error) {
	if err := disk.MkdirAll(n.cfg.Data); err != nil {
		return oserr.Wrap("data directory", err)
	}
	if err := drive.CheckMountPoint(n.cfg.mountConfig()); err != nil {
		return err
	}
	n.givenCapacity = n.cfg.Capacity
	if n.cfg.Capacity == 0 {
		n.cfg.Capacity, err = n.data.DefaultCapacity()
		if err != nil {
			return err
		}
	}
	return recovery.FinishRequest(n.data, stateParts(n.log), n.events, n.log)
}

// subscribe lets the parts follow the state. They hear of each entry in this order.
func (n *Node) subscribe() {
	n.subscriber = &drive.LogSubscriber{
		Log:     n.log,
		Store:   n.store,
		Members: n.Membership,
		Keys:    n.keys,
		Claims:  n.upkeep.MissingDetector,
		Mounted: n.mounted,
	}
	n.store.Recent.Reset(n.store.Machine.Applied())
	for _, s := range []state.Subscriber{
		&n.upkeep.MissedDeletions, n.subscriber, &n.store.Recent, &n.store.Touched, n.plane,
		repair.UnlinkedInodeWatcher{Repairer: n.leader.repairer, Leading: n.leading.Load},
		&n.store.Census, &n.store.History, &n.repairs.Trash, &n.repairs.Offsite,
		n.foregroundActivity, &n.rewrites.Changes,
		n.Clocks,
	} {
		n.store.Machine.Subscribe(s)
	}
}

// servePeerRequests answers requests of other peers, except those for the log and blocks.
func (n *Node) servePeerRequests() {
	roles := roster.RoleChecker{Roster: n.roster}
	n.net.Serve(wire.KindRecall, wire.KindRecall, n.mounted.ServeRecall)
	n.net.Serve(message.KindFlush, message.KindFlush, n.SnapshotService.Flushes.Serve)
	n.net.Serve(stall.KindProbe, stall.KindProbe, n.data.Stalls.Serve)
	n.net.Serve(upkeep.KindSuspect, upkeep.KindSuspect, n.upkeep.ServeSuspect)
	n.net.Serve(upkeep.KindExamine, upkeep.KindExamine, n.upkeep.ServeExamine)
	n.net.Serve(upkeep.KindExamineMany, upkeep.KindExamineMany, n.upkeep.ServeExamineMany)
	n.net.Serve(upkeep.KindFreeableSpace, upkeep.KindFreeableSpace, n.upkeep.ServeFreeableSpace)
	n.net.Serve(upkeep.KindLocate, upkeep.KindLocate, n.upkeep.ServeLocate)
	n.net.Serve(upkeep.KindStoreCondition, upkeep.KindStoreCondition, n.upkeep.ServeStoreCondition)
	n.net.Serve(upkeep.KindAdopt, upkeep.KindAdopt, roster.Guarded(roles.RequireAdmin, n.upkeep.ServeAdopt))
	n.net.Serve(member.KindReadmit, member.KindReadmit, n.leader.memberDuties.ServeReadmit)
	n.net.Serve(recovery.KindLogSummary, recovery.KindLogSummary, n.epochs.ServeLogSummary)
	n.net.Serve(roster.KindNewcomers, roster.KindNewcomers, n.newcomers.Serve)
	n.net.Serve(driveadmin.KindScrub, driveadmin.KindScrub, roster.Guarded(roles.RequireAdmin, n.ServeScrub))
	n.net.Serve(upkeep.KindPull, upkeep.KindPull, roster.Guarded(roles.RequireAdmin, n.upkeep.ServePull))
	n.net.Serve(member.KindSendChanges, member.KindSendChanges,
		roster.Guarded(roles.RequireAdmin, n.Membership.ServeSendChanges))
	n.net.Serve(member.KindFailure, member.KindFailure, n.absences.ServeFailure)
	n.net.Serve(driveadmin.KindDisks, driveadmin.KindDisks, n.ServeDisks)
	n.net.Serve(driveadmin.KindClock, driveadmin.KindClock, n.Clocks.ServeClock)
	n.net.Serve(driveadmin.KindLogins, driveadmin.KindLogins, n.ServeLogins)
	n.net.Serve(driveadmin.KindReceipts, driveadmin.KindReceipts, roster.Guarded(roles.RequireAdmin, n.ServeReceipts))
	n.net.Serve(driveadmin.KindMountLoad, driveadmin.KindMountLoad,
		roster.Guarded(roles.RequireAdmin, n.ServeMountLoad))
	n.net.Serve(driveadmin.KindUsers, driveadmin.KindUsers, n.ServeUsers)
	n.net.Serve(driveadmin.KindWriters, driveadmin.KindWriters, n.ServeWriters)
	n.net.Serve(planehost.KindLocalDo, planehost.KindLocalDo, roster.Guarded(roles.RequireWriter, n.plane.ServeLocal))
	n.net.Serve(planehost.KindLocalAsk, planehost.KindLocalAsk, n.plane.ServeLocal)
	n.net.Serve(planehost.KindRelay, planehost.KindRelay, n.plane.ServeRelay)
	n.net.Serve(planehost.KindSmallOutput, planehost.KindSmallOutput, n.plane.ServeOutput)
	n.net.Serve(planehost.KindLargeOutput, planehost.KindLargeOutput, n.plane.ServeOutput)
}

// cleanUpFailedOpen releases the resources of a failed Open.
func (n *Node) cleanUpFailedOpen() error {
	var errs []error
	if n.store != nil {
		errs = append(errs, n.store.Group.Abandon())
	}
	if n.net != nil { // the listener ends with its Run
		canceledCtx, cancel := context.WithCancel(context.Background())
		cancel()
		errs = append(errs, n.net.Run(canceledCtx))
	}
	errs = append(errs, n.close())
	if n.earlyMount != nil {
		errs = append(errs, n.earlyMount.RemoveMount(n.cfg.KeepMount))
	}
	return errors.Join(errs...)
}

// close closes all parts after everything that runs has ended.
func (n *Node) close() error {
	var errs []error
	if n.statusGossiper != nil {
		n.statusGossiper.Gossip.Close()
	}
	if n.port != nil {
		errs = append(errs, n.port.Close())
	}
	if n.mounted != nil {
		errs = append(errs, n.mounted.Close())
	}
	if n.upkeep != nil {
		errs = append(errs, n.upkeep.Blocks.Close())
	}
	if n.state != nil {
		errs = append(errs, n.state.Close())
	}
	return errors.Join(errs...)
}
