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
	Below      DataAmount // data that lacks copies, or whose copies are crowded
	Crowded    DataAmount // the part of Below that has all copies, but too close together
	Repairable DataAmount // the part of Below that the members could make safer
	Unmet      DataAmount // the part of Below that asks for more replicas than all members can hold
	// Spares lists how many further copies or shards the data in Repairable can lose: each number once, the lowest
	// first. Lost extents are left out.
	Spares []int
	Moving bool // some files need more copies than the amounts show yet; see MoveStage
	// Leftover says that some data has more replicas than it wants, or has some on peers that do not count.
	Leftover bool

	// The amounts above concern only the near members, and those below the far ones.
	Late     map[cluster.PeerID]DataAmount // data that waits for each far member; the map must not be changed
	KeptNear DataAmount                    // data that its layout keeps from the far members, if there are any
}

// Safety returns the summary for all data of the drive. It reads the histogram, not the records.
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

// hasLeftover reports whether the peers of some data are more than the wanted and far copies that its verdict counts.
func hasLeftover(v placement.RedundancyVerdict, peers []cluster.PeerID) bool {
	return len(peers) > min(v.Have, v.Want)+v.Far
}

// add adds an amount of data on these peers, with the verdict v, to the summary.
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
