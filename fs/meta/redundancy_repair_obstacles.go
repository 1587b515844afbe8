package meta

import (
	"slices"

	"dfs/blockstore/placement"
	"dfs/net/cluster"
)

// RepairObstacle is a reason why repair cannot replace all copies of a member. A higher one is worse.
type RepairObstacle uint8

const (
	NoObstacle RepairObstacle = iota
	NoRoom                    // the members that could take a copy are full
	FewMembers                // a layout asks for more copies than members remain
	NoSource                  // some data cannot be read without the member
)

// ObstacleWithout returns the worst obstacle to replacing the copies of the absent member id. The members in staying
// remain, and those of them in full take no data. It reads the histogram, not the records.
func (v *StateView) ObstacleWithout(
	id cluster.PeerID, staying, full []cluster.PeerID,
) (worst RepairObstacle, err error) {
	checker, err := v.RedundancyChecker()
	if err != nil {
		return worst, err
	}

	checker = checker.WithAbsent()
	root, err := v.Stat(Root)
	if err != nil {
		return worst, err
	}

	// Names and tiny files are in no bucket, so the root's layout stands for them.
	if len(staying) < checker.TargetCopies(root.Layout) {
		worst = FewMembers
	}

	// A read of the bucket's data takes need copies or shards, and its goal is want.
	checkBucket := func(holders []cluster.PeerID, need, want int) {
		if !slices.Contains(holders, id) {
			return
		}
		have := 0
		possibleTargets := 0
		for _, p := range staying {
			if slices.Contains(holders, p) {
				have++
			} else if !slices.Contains(full, p) {
				possibleTargets++
			}
		}

		switch {
		case have < need:
			worst = NoSource
		case len(staying) < want:
			worst = max(worst, FewMembers)
		case have+possibleTargets < want:
			worst = max(worst, NoRoom)
		}
	}

	if err := eachBucket(v.r, func(b extentBucket) {
		checkBucket(b.peers, 1, checker.TargetCopies(placement.Layout{Copies: b.goal.Copies}))
	}); err != nil {
		return worst, err
	}

	err = eachStripeBucket(v.r, func(b stripeBucket) {
		want := int(b.data) + int(b.parity)
		if want > len(staying) { // too few peers for the shards, so the stripe would become replicas
			want = int(b.parity) + 1
		}
		checkBucket(b.peers, int(b.data), want)
	})
	return worst, err
}
