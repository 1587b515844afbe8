package meta

import (
	"slices"

	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/net/cluster"
)

// Surplus returns the amount of replicas that no layout asks for: those beyond their goal, and those on the peers in
// leaving if the others are enough. It reads the histogram.
func (v *StateView) Surplus(leaving []cluster.PeerID) (a DataAmount, err error) {
	checker, err := v.RedundancyChecker()
	if err != nil {
		return a, err
	}
	err = eachBucket(v.r, func(b extentBucket) {
		if n := uint64(surplusCopies(checker, b.goal, checker.Verdict(b.goal, b.peers), b.peers, leaving)); n > 0 {
			a.addAmount(DataAmount{b.extents * n, b.blocks * n})
		}
	})
	return a, err
}

// surplusCopies returns how many replicas on the holders could go, for data with the goal g and the verdict v.
func surplusCopies(
	checker *placement.RedundancyChecker, g placement.RedundancyGoal, v placement.RedundancyVerdict,
	holders, leaving []cluster.PeerID,
) (n int) {
	// Nothing goes while a copy is missing. That includes a far copy which stands in for a near one.
	if v.Have < v.Want || (v.Late > 0 && checker.NeedsFar(g)) {
		return 0
	}
	n = v.Have - v.Want - v.Far
	for _, id := range holders {
		if (slices.Contains(leaving, id) && !checker.Counts(id)) || slices.Contains(checker.FarMembers(), id) {
			n++
		}
	}
	return n
}

// SurplusIn returns the pieces that have replicas which Surplus counts. Shards never do. It reads up to scanLimit
// records after the cursor, and also returns the next cursor; done says that no records are left.
func (v *StateView) SurplusIn(
	leaving []cluster.PeerID, after ExtentScanCursor, scanLimit int,
) (list []UnderReplicated, next ExtentScanCursor, done bool, err error) {
	checker, err := v.RedundancyChecker()
	if err != nil {
		return nil, after, false, err
	}

	var found []repairCandidate
	_, next, done, err = v.eachRecord(after, scanLimit, func(ino Ino, rec extentRecord) {
		verdict := checker.Verdict(rec.goal, rec.Location.Peers)
		if !rec.isFarOnly() && surplusCopies(checker, rec.goal, verdict, rec.Location.Peers, leaving) > 0 {
			found = append(found, repairCandidate{UnderReplicated{ino, rec.Extent, rec.goal, rec.bornAfter, verdict},
				rec})
		}
	})
	if err != nil {
		return nil, after, false, err
	}
	list, err = v.withoutDoomed(found)
	return list, next, done, err
}

// ReplicaImbalance returns the pieces of a file with more replicas than wanted, and the number of pieces that repair
// has yet to make safe.
func (v *StateView) ReplicaImbalance(ino Ino) (extra []UnderReplicated, lacking int, err error) {
	checker, err := v.RedundancyChecker()
	if err != nil {
		return nil, 0, err
	}

	file, err := v.Stat(ino)
	if err != nil {
		return nil, 0, err
	}
	truncations, err := loadTruncations(v.r, &file)
	if err != nil {
		return nil, 0, err
	}

	var shards extent.Map
	err = scanRecords(v.r, &file, 0, func(rec extentRecord) bool {
		switch verdict := checker.Verdict(rec.goal, rec.Location.Peers); {
		case rec.Inline != "" || truncations.isDoomed(rec) || rec.isFarOnly():
		case rec.striped():
			shards = append(shards, rec.Extent)
		case verdict.Repairable:
			lacking++
		case verdict.Have > verdict.Want:
			extra = append(extra, UnderReplicated{ino, rec.Extent, rec.goal, rec.bornAfter, verdict})
		}
		return true
	})

	if err == nil {
		err = v.fillStripePeers(shards)
	}
	for _, e := range shards {
		if checker.Verdict(file.Layout.GoalOf(e.Location), e.Location.Peers).Crowded > 0 {
			lacking++
		}
	}
	return extra, lacking, err
}

// SharedIn returns the replicated pieces that have reference counts. It reads up to scanLimit records after the cursor,
// and also returns the next cursor; done says that no records are left. If nothing was ever shared, it reads no record.
func (v *StateView) SharedIn(
	after ExtentScanCursor, scanLimit int,
) (list []InodeExtentPair, next ExtentScanCursor, done bool, err error) {
	if ever, err := v.EverShared(); err != nil || !ever {
		return nil, after, true, err
	}

	var found []repairCandidate
	_, next, done, err = v.eachRecord(after, scanLimit, func(ino Ino, rec extentRecord) {
		if rec.shared && !rec.striped() && !rec.isFarOnly() {
			found = append(found, repairCandidate{UnderReplicated{Ino: ino, Extent: rec.Extent}, rec})
		}
	})
	if err != nil {
		return nil, after, false, err
	}

	liveExtents, err := v.withoutDoomed(found)
	for _, s := range liveExtents {
		list = append(list, InodeExtentPair{s.Ino, s.Extent})
	}
	return list, next, done, err
}
