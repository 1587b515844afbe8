package upkeep

import (
	"context"
	"errors"
	"strings"
	"sync"

	"dfs/cluster/member"
	"dfs/cluster/stage"
	"dfs/fs/drive"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// auditLeavingMembers verifies that the data of each leaving member exists on the remaining ones, once it has been
// copied. A member runs its own audit, so that the work survives a leader change. The leader audits the members that
// cannot.
func (sm *StoreMaintainer) auditLeavingMembers(ctx context.Context) error {
	stopAuditByPeer := map[cluster.PeerID]func(){}
	defer func() {
		for _, stop := range stopAuditByPeer {
			stop()
		}
	}()

	shouldAudit := func(p *cluster.Peer) bool {
		return p != nil && p.State == cluster.Lost &&
			(p.ID == sm.ID.ID() || (sm.Leading() && !member.VerifiesItself(p)))
	}

	dependencies := drive.MemberDataDependencies{Store: sm.Store, Roster: sm.Roster}
	for range clock.Ticks(ctx, stage.CheckInterval) {
		members := sm.Roster.View()
		for id, stop := range stopAuditByPeer {
			if !shouldAudit(members.Find(id)) {
				stop()
				delete(stopAuditByPeer, id)
			}
		}

		for i := range members.Peers {
			if p := &members.Peers[i]; shouldAudit(p) && stopAuditByPeer[p.ID] == nil {
				if all, present, err := dependencies.EffectOfRemoval(p.ID); err == nil &&
					member.IsFullyCopied(all, present) {
					stopAuditByPeer[p.ID] = sm.startMemberAudit(ctx, p.ID)
				}
			}
		}
	}
	return nil
}

// startMemberAudit starts the audit of a member. The returned function stops the audit and discards its progress.
func (sm *StoreMaintainer) startMemberAudit(ctx context.Context, id cluster.PeerID) (stop func()) {
	audit := &repair.PreRemovalReplicaAudit{DropCheck: sm.DropCheck, View: sm.Store.NewestFullView}
	audit.Find = func(
		v *meta.StateView, at meta.ExtentScanCursor,
	) ([]*repair.DropRequest, meta.ExtentScanCursor, bool, error) {
		held, next, done, err := v.Replicas(id, at, repair.WalkStep)
		return sm.dropRequests(id, held), next, done, err
	}
	sm.audits.Store(id.String(), audit)

	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { _ = audit.Run(ctx) }) // it fails only when ctx ends
	return func() {
		sm.audits.Delete(id.String())
		cancel()
		running.Wait()
	}
}

// dropRequests returns a request to drop each of a peer's replicas. The other available holders must verify theirs.
func (sm *StoreMaintainer) dropRequests(
	id cluster.PeerID, replicas []meta.InodeExtentPair,
) (list []*repair.DropRequest) {
	members := sm.Roster.View()
	leavingPeers := []cluster.PeerID{id}
	for _, replica := range replicas {
		remainingPeers := repair.AvailablePeers(members, repair.Without(replica.Extent.Location.Peers, leavingPeers))
		list = append(list, &repair.DropRequest{Extent: replica.Extent, Drop: leavingPeers, Keep: remainingPeers})
	}
	return list
}

// Verified implements member.CopyVerifier.
func (sm *StoreMaintainer) Verified(id cluster.PeerID) bool {
	v := sm.Verification(id.String())
	return v != nil && v.Done
}

// Verification returns the progress of the audit of the member or disk with the given ID. It returns nil if this peer
// runs no such audit.
func (sm *StoreMaintainer) Verification(id string) *cluster.Verification {
	a, ok := sm.audits.Load(id)
	if !ok {
		return nil
	}
	p := a.(*repair.PreRemovalReplicaAudit).Progress()
	v := &cluster.Verification{DoneBytes: p.Bytes, TotalBytes: p.Total, Done: p.Done}
	if p.LastErr != nil {
		v.Problem = strings.TrimPrefix(fault.Text(p.LastErr), "verify: ")
		v.Healing = errors.Is(p.LastErr, fault.Busy)
	}
	return v
}
