package rafttest

// RelaysMatches implements raft.DelaySource.
func (r *Replica) RelaysMatches() bool { return true }

// CheckMatches checks this follower's belief about the other logs: each must have the applied entries up to its relayed
// match. It returns the number of replicas compared. No replica may have lost its log.
func (r *Replica) CheckMatches() (compared int) {
	s := r.Core.Status(r.Clock())
	for _, other := range r.cluster.Replicas {
		index := min(r.Core.Match(other.ID), s.Applied)
		if s.Leading || other.Core == nil || index < max(1, s.First, other.log.First()) {
			continue
		}
		compared++
		want, _ := r.log.Term(index)
		if got, err := other.log.Term(index); err != nil || got != want {
			r.cluster.failf("replica %d counts on entry %d of term %d at replica %d: %d, %v",
				r.N, index, want, other.N, got, err)
		}
	}
	return compared
}
