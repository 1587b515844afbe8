package node

import (
	"context"

	"dfs/cluster"
	"dfs/cluster/admin"
)

// secrecy returns how this peer's disk is protected.
func (n *Node) secrecy() cluster.Secrecy {
	s := cluster.SecrecyReported
	if !n.cfg.Lock.IsZero() {
		s |= cluster.KeyLocked
	}
	if !n.upkeep.purger.clean.Load() {
		s |= cluster.PlainLeft
	}
	if n.data.stateTried.Load() && !n.state.disk.Encrypted() {
		s |= cluster.PlainState
	}
	return s
}

func privateKeyText(s cluster.Secrecy) string {
	switch {
	case s.Has(cluster.KeyLocked):
		return admin.KeyLocked
	case s.Has(cluster.SecrecyReported):
		return admin.KeyPlain
	}
	return ""
}

// measure returns the part of this peer's report that comes from its block store, its tasks and its disk.
func (n *Node) measure() hints {
	stored, capacity, reserve := n.mounted.volume.measure()
	surveying := n.upkeep.claims.Surveying() // before the healer, which gets what the survey finds
	health := n.upkeep.healer.Health()
	return hints{stored: stored, capacity: capacity, reserve: reserve, bad: uint64(health.Waiting),
		damaged: uint64(health.Damaged), unreadable: health.UnreadableBytes, surveying: surveying,
		work: n.plane.worker.work(), secrecy: n.secrecy()}
}

// round renews this daemon's session, does the regular checks, and reports to the leader.
func (n *Node) round(ctx context.Context) error {
	if err := n.mounted.keepSession(ctx, n.lead.keeper.Renew); err != nil {
		return err
	}
	n.mounted.watch()
	n.epochs.watch()
	note := n.mounted.note(n.upkeep.synced.Load(), n.upkeep.dropped.Load(), n.membership.declared.Load())
	n.store.group.Note(note.Encode())
	return nil
}
