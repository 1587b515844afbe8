package meta

import (
	"cmp"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
)

// ExtentScanCursor is a position in the walk over all extents. The zero value is the start.
type ExtentScanCursor struct {
	Ino Ino
	End int64 // of the last extent seen
	// Stripe is the last stripe seen. Stripes come after the files' maps.
	Stripe blockstore.ID `json:",omitzero"`
}

// UnderReplicated is an extent that is not where its layout wants it.
type UnderReplicated struct {
	Ino    Ino
	Extent extent.Extent
	Goal   placement.RedundancyGoal
	Born   uint64 // snapshots with higher numbers may see it
	placement.RedundancyVerdict
}

// Repairs checks up to scanLimit extents after a place. It returns those that are not safe, and the place to continue;
// done says that there are no more. A missing or crowded shard is returned whole, as a part of the file Striped. If
// there are fewer members than a stripe has shards, the pieces of files in it are returned, because they must become
// replicas again. Safety says whether a walk is worth the cost.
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

// eachRecord calls fn for the records of all files after a place, at most scanLimit of them. left is the unused part of
// scanLimit.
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

// withoutDoomed removes doomed records, which need no repair.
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

// repairCandidate is an UnderReplicated with its whole record.
type repairCandidate struct {
	UnderReplicated
	rec extentRecord
}
