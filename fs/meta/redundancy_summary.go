package meta

import (
	"slices"

	"dfs/blockstore/placement"
	"dfs/cluster/state"
	"dfs/net/cluster"
)

// RedundancyChecker returns a checker for the members in this state.
func (v *StateView) RedundancyChecker() (*placement.RedundancyChecker, error) {
	if v.checker == nil {
		members, err := state.NewView(v.r).Members()
		if err != nil {
			return nil, err
		}
		v.checker = placement.NewRedundancyChecker(members)
	}
	return v.checker, nil
}

// SafetySummary is the sum of the verdicts on all data. Of a stripe it counts the shards that are missing or crowded.
type SafetySummary struct {
	Below      DataAmount // not where its layout wants it
	Crowded    DataAmount // the part of Below that has all copies, but too close together
	Repairable DataAmount // the part of Below that the members could make safer
	Unmet      DataAmount // the part of Below that asks for more replicas than all members can hold
	// Spares has the different values of placement.RedundancyVerdict.SparePieces in Repairable, the most endangered
	// first. Lost extents are left out.
	Spares []int
	Moving bool // some moved files ask for more than their extents know yet, see MoveStage
	// Leftover says that some data has more replicas than it wants, or has some on peers that do not count.
	Leftover bool

	// The amounts above are about the near members.
	Late     map[cluster.PeerID]DataAmount // data that waits for each far member; the map must not be changed
	KeptNear DataAmount                    // data that its layout keeps from the far members, if there are any
}

// Safety judges all data. It reads the histogram, not the extents.
func (v *StateView) Safety() (s SafetySummary, err error) {
	checker, err := v.RedundancyChecker()
	if err != nil {
		return s, err
	}

	err = eachBucket(v.r, func(b extentBucket) {
		s.add(checker.Verdict(b.goal, b.peers), b.peers, DataAmount{b.extents, b.blocks})
		if checker.IsBeyondMembers(b.goal.Copies) {
			s.Unmet.addBucket(b)
		}
		if !b.goal.Version {
			s.addFarBacklog(checker, checker.FarMembersFor(b.goal), b.peers, DataAmount{b.extents, b.blocks})
		}
	})
	if err != nil {
		return s, err
	}

	farMembers := checker.FarMembers()
	err = eachStripeBucket(v.r, func(b stripeBucket) {
		goal := placement.RedundancyGoal{Data: b.data, Parity: b.parity}
		verdict := checker.Verdict(goal, b.peers)
		s.addFarBacklog(checker, farMembers, b.far, b.shardsSize(int(b.data)))
		s.add(verdict, b.peers, b.shardsSize(verdict.Want-verdict.Have+verdict.Crowded))
	})

	if err == nil {
		s.Moving, err = v.HasPendingMoves()
	}
	slices.Sort(s.Spares)
	return s, err
}

func hasLeftover(v placement.RedundancyVerdict, peers []cluster.PeerID) bool {
	return len(peers) > min(v.Have, v.Want)+v.Far
}

func (s *SafetySummary) add(v placement.RedundancyVerdict, peers []cluster.PeerID, a DataAmount) {
	s.Leftover = s.Leftover || hasLeftover(v, peers)
	if v.Safe() {
		return
	}
	s.Below.addAmount(a)
	if v.Crowded > 0 {
		s.Crowded.addAmount(a)
	}
	if v.Repairable {
		s.Repairable.addAmount(a)
		if v.SparePieces() >= 0 && !slices.Contains(s.Spares, v.SparePieces()) {
			s.Spares = append(s.Spares, v.SparePieces())
		}
	}
}
