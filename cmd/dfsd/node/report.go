package node

import (
	"cmp"
	"context"

	"dfs/cluster/roster"
	"dfs/net/cluster"
)

// secrecy returns how this peer's disk is protected.
func (n *Node) secrecy() cluster.Secrecy {
	s := cluster.SecrecyReported
	if !n.cfg.Lock.IsZero() {
		s |= cluster.KeyLocked
	}
	if !n.upkeep.Encrypted.Load() {
		s |= cluster.PlainLeft
	}
	if n.data.StateTried.Load() && !n.state.Disk.Encrypted() {
		s |= cluster.PlainState
	}
	return s
}

// measureStatus returns the part of this peer's report that comes from its block store, its tasks and its disk.
func (n *Node) measureStatus() roster.GossipedPeerStatus {
	diskTrouble := n.upkeep.DiskTrouble() // also before the measurement, which may lack a disk that is just coming back
	stored, capacity, reserve := n.upkeep.Blocks.Measure()
	surveying := n.upkeep.MissingDetector.IsSurveying() // before the healer, which gets what the survey finds
	unverified := n.upkeep.Unverified()                 // after the survey, whose end may set it
	health := n.upkeep.Healer.Stats()
	return roster.GossipedPeerStatus{
		Stored:      stored,
		Capacity:    capacity,
		Reserve:     reserve,
		Bad:         uint64(health.Waiting),
		Damaged:     uint64(health.Damaged),
		Unreadable:  health.UnreadableBytes,
		Surveying:   surveying,
		Work:        n.plane.Worker.Work(),
		Secrecy:     n.secrecy(),
		DiskTrouble: cmp.Or(n.upkeep.DiskTrouble(), diskTrouble),
		Waits:       n.spaceWaitFlags(),
		Unverified:  unverified,
		ScrubLeft:   n.upkeep.ScrubLeft(),
		Allowance:   n.upkeep.Blocks.Allowance(),
		Volumes:     n.upkeep.Blocks.Volumes(n.cfg.Machine.ID),
	}
}

// spaceWaitFlags returns the things that wait for room on this peer.
func (n *Node) spaceWaitFlags() (w cluster.Waits) {
	if n.store.WaitsForRoom() {
		w |= cluster.MetadataWaits
	}
	if n.upkeep.Blocks.RemovalNeedsRoom() {
		w |= cluster.DiskRemovalWaits
	}
	if n.mounted.FS != nil && n.mounted.FS.AnyStuck() {
		w |= cluster.WritesWait
	}
	return w
}

// runRound renews this daemon's session, does the regular checks, and reports to the leader.
func (n *Node) runRound(ctx context.Context) error {
	if err := n.mounted.RenewSessionIfEnded(ctx, n.leader.repairer.SetSession); err != nil {
		return err
	}
	n.mounted.Watch()
	n.epochs.Watch()
	leaderReport := n.mounted.LeaderReport(n.upkeep.SyncedIndex.Load(), n.upkeep.DeletedIndex.Load(),
		n.Membership.Declared.Load())
	leaderReport.Owes = leaderReport.Owes || n.Membership.AwaitsVerification()
	n.store.Group.SendNote(leaderReport.Encode())
	return nil
}
