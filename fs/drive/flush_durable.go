package drive

import (
	"context"
	"maps"
	"slices"

	"dfs/fs/drive/message"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// FlushJournals brings the changes in the journals of other mounts into this peer's state. Delegations do not show
// these changes after a crash or a long pause. It returns the errors of the flushes that have failed, by peer.
func (f *ClusterFlusher) FlushJournals(ctx context.Context) (failed map[cluster.PeerID]error, err error) {
	v, err := f.Store.NewestFullView()
	if err != nil {
		return nil, err
	}
	journals, err := v.Journals()
	v.Close()
	if err != nil {
		return nil, err
	}

	var peers []cluster.PeerID
	for _, j := range journals {
		if _, member := f.Roster.Member(j.Peer); member && j.Peer != f.Self && !slices.Contains(peers, j.Peer) {
			peers = append(peers, j.Peer)
		}
	}

	failed = map[cluster.PeerID]error{}
	for i, err := range f.sendToAll(ctx, peers, &message.FlushRequest{Owed: true}) {
		if err != nil {
			failed[peers[i]] = err
		}
	}

	if len(failed) < len(peers) {
		if err := f.Store.Barrier(ctx); err != nil {
			return nil, fault.New("flush", fault.Busy, "the newest changes are not known here: %s", fault.Text(err))
		}
	}
	return failed, nil
}

// CheckAbsent returns fault.Busy unless all peers in a result of FlushJournals are silent now.
func (f *ClusterFlusher) CheckAbsent(failed map[cluster.PeerID]error) error {
	for p, err := range failed {
		if !f.Net.IsSilent(p) {
			return fault.New("flush", fault.Busy, "%s may have unsent changes: %s", f.Roster.NameOf(p), fault.Text(err))
		}
	}
	return nil
}

// FlushDelegated asks the other mounts for all changes of their delegated inodes, also for bytes in open files. It
// returns the sessions whose changes from before the call are now in this peer's state. The caller must recall the
// delegations of all other sessions.
func (f *ClusterFlusher) FlushDelegated(ctx context.Context) (flushed []uint64) {
	v, err := f.Store.NewestFullView()
	if err != nil {
		return nil
	}
	holders, err := v.DelegationHolders()
	v.Close()
	if err != nil {
		return nil
	}

	sessions := map[cluster.PeerID]uint64{}
	for _, s := range holders {
		if p, err := f.Mounted.Recalls.peerOfSession(s); err == nil && p != f.Self && !f.Net.IsSilent(p) {
			sessions[p] = s
		}
	}

	peers := slices.Collect(maps.Keys(sessions))
	for i, err := range f.ForEachPeer(ctx, peers, func(ctx context.Context, p cluster.PeerID) error {
		return f.Net.Call(ctx, p, &message.RecallRequest{Session: sessions[p], InUse: true}, &message.RecallReply{})
	}) {
		if err == nil {
			flushed = append(flushed, sessions[peers[i]])
		}
	}

	if len(flushed) == 0 || f.Store.Barrier(ctx) != nil {
		return nil
	}
	return flushed
}
