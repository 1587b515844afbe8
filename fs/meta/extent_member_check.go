package meta

import (
	"errors"
	"slices"

	"dfs/cluster/state"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// A writer may not know yet that a peer was removed, and commit extents that only this peer has. The log refuses such
// an op, because its proposer still has the bytes and can store them elsewhere.

// checkHasMember returns fault.Stale if none of the peers with a replica is a member. It accepts the ops of a Batch
// anyway: their writer has already been told of success, and no longer has the bytes. Reads of such an extent fail.
func (a *opApplier) checkHasMember(peers []cluster.PeerID) error {
	// The extents of one op mostly have the same peers, so the last accepted list needs no second look-up.
	if a.inBatch || (len(peers) > 0 && slices.Equal(peers, a.acceptedPeers)) {
		return nil
	}

	facts := state.NewView(a.tx)
	for _, p := range peers {
		_, err := facts.Member(p)
		if err == nil {
			a.acceptedPeers = peers
		}

		// One member is enough, and ends the search without an error.
		if !errors.Is(err, fault.NotExist) {
			return err
		}
	}
	return fault.New("place", fault.Stale, "none of the %d peers is a member any more", len(peers))
}
