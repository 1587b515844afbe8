package meta

import (
	"slices"

	"dfs/blockstore/placement"
	"dfs/net/cluster"
)

// UnmetExtents returns the replicated pieces that ask for more replicas than all members can hold. It reads up to
// scanLimit records after the cursor, and also returns the next cursor; done says that no records are left.
func (v *StateView) UnmetExtents(
	after ExtentScanCursor, scanLimit int,
) (unmet []UnderReplicated, next ExtentScanCursor, done bool, err error) {
	return v.extentsWhere(after, scanLimit, func(checker *placement.RedundancyChecker, rec extentRecord) bool {
		return checker.IsBeyondMembers(rec.goal.Copies) && !rec.striped()
	})
}

// ExtentsBlockingDrain is like UnmetExtents for the pieces that must stay on a draining peer, because the other members
// are too few for their replicas or shards.
func (v *StateView) ExtentsBlockingDrain(
	peer cluster.PeerID, after ExtentScanCursor, scanLimit int,
) (blocking []UnderReplicated, next ExtentScanCursor, done bool, err error) {
	return v.extentsWhere(after, scanLimit, func(checker *placement.RedundancyChecker, rec extentRecord) bool {
		if rec.striped() { // the record does not name the stripe's peers
			return checker.HasTooFewMembers(placement.Layout{Data: rec.Location.Data, Parity: rec.Location.Parity})
		}
		return slices.Contains(rec.Location.Peers, peer) &&
			checker.HasTooFewMembers(placement.Layout{Copies: rec.goal.Copies})
	})
}

// extentsWhere returns the matching pieces among those that near peers store.
func (v *StateView) extentsWhere(
	after ExtentScanCursor, scanLimit int, matches func(*placement.RedundancyChecker, extentRecord) bool,
) (found []UnderReplicated, next ExtentScanCursor, done bool, err error) {
	checker, err := v.RedundancyChecker()
	if err != nil {
		return nil, after, false, err
	}

	var list []repairCandidate
	_, next, done, err = v.eachRecord(after, scanLimit, func(ino Ino, rec extentRecord) {
		if !rec.isFarOnly() && rec.Inline == "" && matches(checker, rec) {
			piece := UnderReplicated{Ino: ino, Extent: rec.Extent, Goal: rec.goal, Born: rec.bornAfter}
			list = append(list, repairCandidate{piece, rec})
		}
	})
	if err != nil {
		return nil, after, false, err
	}
	found, err = v.withoutDoomed(list)
	return found, next, done, err
}

// UnmetLayouts returns the files, directories and shadows whose layouts ask for more replicas than all members can
// hold. It reads up to scanLimit inodes after the given one, with or without a name. next is the inode after which to
// go on, or 0 at the end.
func (v *StateView) UnmetLayouts(after Ino, scanLimit int) (unmet []Inode, next Ino, err error) {
	checker, err := v.RedundancyChecker()
	if err != nil {
		return nil, 0, err
	}

	err = scan(v.r, keyPrefix('i'), inodeKey(after+1), func(k, b []byte) (more bool, err error) {
		ino := Ino(uint64At(k, 2))
		n, err := decodeInode(ino, b)
		if err == nil && (n.Type == File || n.Type == Dir) && checker.IsBeyondMembers(n.Layout.Replicas()) {
			unmet = append(unmet, n)
		}
		scanLimit--
		if scanLimit == 0 {
			next = ino
		}
		return scanLimit > 0, err
	})
	return unmet, next, err
}

// PlanShadowLayout returns a plan for PruneHistory that gives a shadow the layout l, and merges nothing. The plan's
// File is 0 if the shadow is gone.
func (v *StateView) PlanShadowLayout(shadow Ino, l placement.Layout) (ShadowMerge, error) {
	file, number, err := v.fileOfShadow(shadow)
	return ShadowMerge{File: file, Number: number, Into: number, Layout: l}, err
}

// SnapshotsReading tells who reads e, a piece in a shadow: the snapshots that contain the returned file, and whose
// numbers are in (after, upto].
func (v *StateView) SnapshotsReading(e UnderReplicated) (file Ino, after, upto uint64, err error) {
	file, upto, err = v.fileOfShadow(e.Ino)
	return file, e.Born, upto, err
}
