package meta

import (
	"cmp"
	"slices"

	"dfs/blockstore/placement"
	"dfs/net/cluster"
)

// The backlog of a far peer is the data that it should have, and has not received yet.

// wantedFarPeers returns the far members that should have the bytes of rec.
func (rec extentRecord) wantedFarPeers(checker *placement.RedundancyChecker) []cluster.PeerID {
	if rec.striped() {
		return checker.FarMembers()
	}
	return checker.FarMembersFor(rec.goal)
}

// awaitsFarCopy reports whether a far member has yet to get the bytes of rec. Far-only records and those of versions
// get no new far copy.
func (v *StateView) awaitsFarCopy(farPeer cluster.PeerID, rec extentRecord) (bool, error) {
	copyHolders, err := v.wholeCopies(rec)
	if err != nil || rec.isFarOnly() || rec.goal.Version || slices.Contains(copyHolders, farPeer) {
		return false, err
	}
	checker, err := v.RedundancyChecker()
	return err == nil && slices.Contains(rec.wantedFarPeers(checker), farPeer), err
}

// addFarBacklog adds an amount of data to the backlog of each member in far that is not among its holders. far lists
// the far members that should have the data. If that is not all of them, the data also counts as kept near.
func (s *SafetySummary) addFarBacklog(
	checker *placement.RedundancyChecker, far, holders []cluster.PeerID, amount DataAmount,
) {
	if len(far) < len(checker.FarMembers()) {
		s.KeptNear.addAmount(amount)
	}
	for _, id := range far {
		if slices.Contains(holders, id) {
			continue
		}
		if s.Late == nil {
			s.Late = map[cluster.PeerID]DataAmount{}
		}
		sum := s.Late[id]
		sum.addAmount(amount)
		s.Late[id] = sum
	}
}

// PlaceOfKey returns the file and the end of the record under the key k. It returns false if k is no key of a file's
// map.
func PlaceOfKey(k string) (ExtentScanCursor, bool) {
	if kindOfKey(k) != 'x' {
		return ExtentScanCursor{}, false
	}
	return ExtentScanCursor{Ino: Ino(uint64At([]byte(k), 2)), End: int64(uint64At([]byte(k), 10))}, true
}

// WaitingForFar returns the pieces that a far member has yet to get, among the next examineLimit records after a
// cursor. The walk continues at next, unless done is true.
func (v *StateView) WaitingForFar(
	far cluster.PeerID, after ExtentScanCursor, examineLimit int,
) (waiting []UnderReplicated, next ExtentScanCursor, done bool, err error) {
	checker, err := v.RedundancyChecker()
	if err != nil {
		return nil, after, false, err
	}

	var found []repairCandidate
	var firstErr error
	_, next, done, err = v.eachRecord(after, examineLimit, func(ino Ino, rec extentRecord) {
		waits, err := v.awaitsFarCopy(far, rec)
		firstErr = cmp.Or(firstErr, err)
		if waits {
			verdict := checker.Verdict(rec.goal, rec.Location.Peers)
			piece := UnderReplicated{ino, rec.Extent, rec.goal, rec.bornAfter, verdict}
			found = append(found, repairCandidate{piece, rec})
		}
	})

	if err = cmp.Or(err, firstErr); err != nil {
		return nil, after, false, err
	}
	waiting, err = v.withoutDoomed(found)
	return waiting, next, done, err
}
