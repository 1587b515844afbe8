package inspect

import (
	"slices"
	"time"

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
	if s.BehindBytes > 0 && p.BehindSince != 0 {
		s.BehindSince = new(time.Unix(0, p.BehindSince).UTC())
	}
	return s
}

// overdue reports whether data has waited for a far peer for more than a day.
func overdue(p admin.PeerStatus) bool {
	return p.Far != nil && p.Far.BehindSince != nil && time.Since(*p.Far.BehindSince) > 24*time.Hour
}

// keepsNear reports whether there are far peers, and data with the layout w will not be on them in the end.
func keepsNear(j *placement.Judge, w placement.Layout) bool {
	becomesStripes := w.Striped() && int(w.Data)+int(w.Parity) <= j.Members()
	return len(j.Far()) > 0 && (becomesStripes || len(j.FarFor(w.Goal())) == 0)
}
