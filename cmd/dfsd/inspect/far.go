package inspect

import (
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/net/cluster"
)

// farStatus returns how far a peer is behind, or nil if it is not far.
func (o *Observer) farStatus(p cluster.Peer) *admin.FarStatus {
	if p.CopyLater == 0 || !slices.Contains(placement.JudgeOf(o.Roster.View()).Far(), p.ID) {
		return nil
	}
	safety := o.Store.Safety()
	s := &admin.FarStatus{BytesPerSecond: p.CopyLater, BehindBytes: safety.Late[p.ID].Bytes(),
		ExcludedBytes: safety.KeptNear.Bytes()}
	s.Full = s.BehindBytes > 0 && placement.Lacks(&p, min(s.BehindBytes, blockstore.MaxBlocks*blockstore.Size))
	if s.BehindBytes > 0 && p.BehindSince != 0 {
		s.BehindSince = new(time.Unix(0, p.BehindSince).UTC())
	}
	return s
}

// farTrouble says why a far peer makes the cluster degraded, or returns "".
func farTrouble(peers []admin.PeerStatus) string {
	for _, p := range peers {
		switch f := p.Far; {
		case f == nil:
		case f.Full:
			return p.Name + " is full and gets no more copies: give it more room, or delete files"
		case f.BehindSince != nil && time.Since(*f.BehindSince) > 24*time.Hour:
			return "data has waited for " + p.Name + " for more than a day"
		}
	}
	return ""
}

// keepsNear reports whether there are far peers, and data with the layout w will not be on them in the end.
func keepsNear(j *placement.Judge, w placement.Layout) bool {
	becomesStripes := w.Striped() && int(w.Data)+int(w.Parity) <= j.Members()
	return len(j.Far()) > 0 && (becomesStripes || len(j.FarFor(w.Goal())) == 0)
}
