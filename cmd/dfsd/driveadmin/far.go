package driveadmin

import (
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// farStatus returns how far a peer is behind, or nil if it is not far.
func (r *ClusterStatusReporter) farStatus(p cluster.Peer) *admin.FarStatus {
	if p.CopyLater == 0 || !slices.Contains(placement.RedundancyCheckerFor(r.Roster.View()).FarMembers(), p.ID) {
		return nil
	}
	safety := r.Store.Safety()
	status := &admin.FarStatus{
		BytesPerSecond: p.CopyLater,
		BehindBytes:    safety.Late[p.ID].Bytes(),
		ExcludedBytes:  safety.KeptNear.Bytes(),
	}
	status.Full = status.BehindBytes > 0 && placement.LacksRoom(&p,
		min(status.BehindBytes, blockstore.MaxBlocks*blockstore.Size))
	if status.BehindBytes > 0 && p.BehindSince != 0 {
		status.BehindSince = new(time.Unix(0, p.BehindSince).UTC())
	}
	r.describeFarState(status, p)
	return status
}

// describeFarState sets the time of the whole state that a far peer has, or the reason why it has none.
func (r *ClusterStatusReporter) describeFarState(status *admin.FarStatus, p cluster.Peer) {
	v := r.Store.FullView(0)
	defer v.Close()

	states, err := v.FarStates()
	hints := r.Roster.AllHints()[p.ID] // the log never learns of a bad copy that is the only one
	switch newestState := states.NewestOn(p.ID); {
	case err != nil:
		status.NoState = "the metadata cannot be read here"
	case newestState != nil && (hints.Bad > 0 || (hints.Surveying && hints.DiskTrouble != "")):
		status.NoState = "its last one may have gaps, because some of its copies are corrupt or missing"
	case newestState != nil && newestState.IsCompleteOn(p.ID):
		status.State = new(newestState.TakenAt())
		status.StateCurrent = states.Current && newestState == states.Newest()
	case newestState != nil:
		status.NoState = "its last one may have gaps, after lost copies or a change of a layout"
	case status.Full:
		status.NoState = "it is too full for the first one"
	case !p.Available():
		status.NoState = "it is offline, and has not received the first one"
	case hasLostFarData(v, r.Roster.View()):
		status.NoState = "lost data blocks it; dfsctl fsck names the files"
	case len(states.List) == 0 && states.Last != 0:
		status.NoState = "the last one was dropped or became an ordinary snapshot; the next begins within an hour"
	default:
		status.NoState = "the first one is still being copied"
	}
}

// hasLostFarData reports whether far peers wait for data that only dead and removed peers have.
func hasLostFarData(v *meta.StateView, members cluster.View) bool {
	var livePeers []cluster.PeerID
	for _, p := range members.Peers {
		if p.State != cluster.Dead {
			livePeers = append(livePeers, p.ID)
		}
	}
	lost, _ := v.LostForFar(livePeers) // it only chooses between reasons
	return lost
}

// farTrouble says why a far peer makes the cluster degraded, or returns "".
func farTrouble(peers []admin.PeerStatus) string {
	for _, p := range peers {
		switch f := p.Far; {
		case f == nil:
		case f.Full && f.State != nil:
			return p.Name + " is full and gets no more copies: add capacity to it, or delete files and run " +
				"dfsctl peer drop-state " + p.Name
		case f.Full:
			return p.Name + " is full and gets no more copies: add capacity to it, or delete new files"
		case f.BehindSince != nil && time.Since(*f.BehindSince) > 24*time.Hour:
			return "data has waited for " + p.Name + " for more than a day"
		}
	}
	return ""
}

// staysOffFarPeers reports whether there are far peers, and data with the layout layout will not be on them in the end.
func staysOffFarPeers(checker *placement.RedundancyChecker, layout placement.Layout) bool {
	return len(checker.FarMembers()) > 0 && len(checker.FarMembersFor(layout.Goal())) == 0
}
