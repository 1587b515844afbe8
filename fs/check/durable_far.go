package check

import (
	"context"
	"slices"

	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

const notFarYet = "has not reached a peer with --copy-later yet"

// inFarState reports whether all far peers have a whole state with the changes that d has seen. If none is on its way,
// it asks for one.
func (d *durabilityCheck) inFarState(ctx context.Context) (bool, error) {
	if d.lastFarChange == 0 {
		return true, nil
	}

	states, err := d.view.FarStates()
	covers := func(s *meta.FarState) bool {
		return s != nil && (d.lastFarChange < s.Index || (states.Current && s == states.Newest()))
	}
	if err != nil || !slices.ContainsFunc(d.redundancy.FarMembers(), func(id cluster.PeerID) bool {
		return !covers(states.NewestOn(id)) || !states.NewestOn(id).IsCompleteOn(id)
	}) {
		return err == nil, err
	}

	newest := states.Newest()
	// It has all that it can get: the old bytes of newest have left the home.
	joinedLater := func(id cluster.PeerID) bool {
		return len(newest.Holders) > 0 && states.NewestOn(id) == nil && d.Store.Safety().Late[id].Extents == 0
	}
	if !states.Wanted && !states.Current &&
		(!covers(newest) || len(newest.Gapped) > 0 || slices.ContainsFunc(d.redundancy.FarMembers(), joinedLater)) {
		_, _ = d.Store.Apply(ctx, meta.RequestFarState{}) // the caller asks again
	}
	return false, nil
}

// lacksFarShard reports whether e is in a stripe, and a far peer lacks its copy.
func (d *durabilityCheck) lacksFarShard(ctx context.Context, e extent.Extent) bool {
	lacks := func(id cluster.PeerID) bool {
		far := extent.Extent{Span: e.Span, Location: e.Location.OnPeer(id)}
		return !slices.Contains(e.Location.Far, id) || !d.confirmsCopy(ctx, far, 0)
	}
	return e.Location.IsStriped() && slices.ContainsFunc(d.redundancy.FarMembers(), lacks)
}
