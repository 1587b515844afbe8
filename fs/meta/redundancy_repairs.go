package meta

import (
	"cmp"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
)

// ExtentScanCursor is a position in the walk over the records of all files, and then over all stripes. The zero value
// is the start.
type ExtentScanCursor struct {
	Ino Ino
	End int64 // end offset of the last record seen, which is in the map of Ino
	// Stripe is the last stripe seen. It is zero while the walk is among the records.
	Stripe blockstore.ID `json:",omitzero"`
}

// UnderReplicated is a piece or a shard with the verdict on its copies. Repairs returns those that lack copies or are
// crowded; other walks use the type for pieces with too many.
type UnderReplicated struct {
	Ino    Ino
	Extent extent.Extent
	Goal   placement.RedundancyGoal
	Born   uint64 // the newest snapshot when it was written; only later ones may see it
	placement.RedundancyVerdict
}

// Repairs returns the pieces and shards that are not safe. It reads up to scanLimit records and stripes after the
// cursor, and also returns the next cursor; done says that none are left. Safety says whether a walk is worth the cost.
//
// A missing or crowded shard is returned whole, as a part of the file Striped. If there are fewer members than a stripe
// has shards, the pieces of files in it are returned instead, because they must become replicas again.
func (v *StateView) Repairs(
	after ExtentScanCursor, scanLimit int,
) (unsafeExtents []UnderReplicated, next ExtentScanCursor, done bool, err error) {
	checker, err := v.RedundancyChecker()
	if err != nil {
		return nil, after, false, err
	}

	var list []repairCandidate
	var firstErr error
	needsFarCopy := func(rec extentRecord) bool {
		s, _, err := v.Stripe(rec.Span.Extent)
		firstErr = cmp.Or(firstErr, err)
		return s.needsFarCopy(checker)
	}

	scanLimit, next, done, err = v.eachRecord(after, scanLimit, func(ino Ino, rec extentRecord) {
		piece := UnderReplicated{Ino: ino, Extent: rec.Extent, Goal: rec.goal, Born: rec.bornAfter}
		switch l := rec.Location; {
		case rec.isFarOnly():
		case !rec.striped():
			piece.RedundancyVerdict = checker.Verdict(rec.goal, l.Peers)
		case int(l.Data)+int(l.Parity) > checker.MemberCount() || needsFarCopy(rec):
			// The stripe cannot be restored in place. Report the piece as one replica short, so that repair writes it
			// anew.
			want := min(int(l.Parity)+1, checker.MemberCount())
			piece.RedundancyVerdict = placement.RedundancyVerdict{
				Have:       want - 1,
				Want:       want,
				Need:       int(l.Data),
				Repairable: true,
			}
		}
		if !piece.Safe() {
			list = append(list, repairCandidate{piece, rec})
		}
	})

	if err = cmp.Or(err, firstErr); err != nil {
		return nil, after, false, err
	}
	if unsafeExtents, err = v.withoutDoomed(list); err != nil || !done {
		return unsafeExtents, next, done, err
	}
	next, done, err = v.eachStripe(next, scanLimit, func(s Stripe) {
		unsafeExtents = append(unsafeExtents, s.shardsToRepair(checker)...)
	})
	return unsafeExtents, next, done, err
}

// shardsToRepair returns the missing shards of s, or else a crowded one. It returns none if s must become replicas.
func (s *Stripe) shardsToRepair(checker *placement.RedundancyChecker) (list []UnderReplicated) {
	goal := placement.RedundancyGoal{Data: s.Data, Parity: s.Parity}
	verdict := checker.Verdict(goal, s.Peers)
	if verdict.Safe() || len(s.Peers) > checker.MemberCount() || s.needsFarCopy(checker) {
		return nil
	}
	crowded, _ := checker.FindUncrowdingMove(goal, s.Peers)
	for i, p := range s.Peers {
		if !checker.Counts(p) || p == crowded {
			list = append(list, UnderReplicated{
				Ino:               Striped,
				Extent:            s.Shard(i),
				Goal:              goal,
				RedundancyVerdict: verdict,
			})
		}
	}
	return list
}

// eachRecord calls fn for up to scanLimit records of all files after the cursor, doomed ones included. It returns the
// unused part of scanLimit and the next cursor; done says that no records are left.
func (v *StateView) eachRecord(after ExtentScanCursor, scanLimit int, fn func(Ino, extentRecord)) (
	left int, next ExtentScanCursor, done bool, err error,
) {
	next = after
	done = true

	// The walk has passed the maps of all files, and is among the stripes.
	if after.Stripe != (blockstore.ID{}) {
		return scanLimit, next, true, nil
	}
	err = scan(v.r, keyPrefix('x'), extentKey(after.Ino, after.End+1), func(k, b []byte) (more bool, err error) {
		scanLimit--
		if scanLimit < 0 {
			done = false
			return false, nil
		}
		next = ExtentScanCursor{Ino: Ino(uint64At(k, 2)), End: int64(uint64At(k, 10))}
		rec, err := decodeRecord(next.End, b)
		if err == nil {
			fn(next.Ino, rec)
		}
		return err == nil, err
	})
	return scanLimit, next, done, err
}

// withoutDoomed returns the candidates that are not doomed, with the peers of their stripes filled in. Doomed records
// are about to be deleted, and need no repair.
func (v *StateView) withoutDoomed(list []repairCandidate) (kept []UnderReplicated, err error) {
	var n Inode
	var truncations pendingTruncations
	for _, candidate := range list {
		if candidate.Ino != n.Ino {
			if n, err = v.Stat(candidate.Ino); err != nil {
				return nil, err
			}
			if truncations, err = loadTruncations(v.r, &n); err != nil {
				return nil, err
			}
		}

		if truncations.isDoomed(candidate.rec) {
			continue
		}
		m := extent.Map{candidate.Extent}
		if err := v.fillStripePeers(m); err != nil {
			return nil, err
		}
		candidate.Extent = m[0]
		kept = append(kept, candidate.UnderReplicated)
	}
	return kept, nil
}

// repairCandidate is an UnderReplicated with its whole record, which withoutDoomed needs.
type repairCandidate struct {
	UnderReplicated
	rec extentRecord
}
