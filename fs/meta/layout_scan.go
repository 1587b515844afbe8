package meta

import (
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/striping"
	"dfs/fs/extent"
)

// ExtentNeedingRelayout is a piece of a file that is not stored as the file's layout asks. It should be in a new
// stripe, because it has replicas, or is in a sparse stripe or in one of another shape. Or it should have replicas, and
// is in a stripe.
type ExtentNeedingRelayout struct {
	Ino         Ino
	Extent      extent.Extent
	Layout      placement.Layout // of the file
	DelegatedTo uint64           // session to which the file is delegated; 0 if it is not
	Names       uint32           // number of pieces, in this and other files, that name the same blocks
}

// RelayoutScanResult is the result of a walk over extents.
type RelayoutScanResult struct {
	Pieces     []ExtentNeedingRelayout
	WrongGoals []FileOffset // files with extents that have another goal than the file's layout
	Young      bool         // some pieces were written too recently, or may not be on disk yet
	Plain      bool         // some replicas are not encrypted

	Small      []PackCandidate // pieces that fit, and are worth packing
	YoungSmall bool            // Young for such pieces

	Files []Ino // those with any of the above, except Plain, or with pieces that only their sharing keeps out
}

// ToConvert checks up to scanLimit extents after a place, and returns those that were written before a time and do not
// fit. It also returns the place to continue. It leaves out files with unsynced commits, and blocks of which several
// files name different parts, because each of them would get blocks of its own.
func (v *StateView) ToConvert(
	after ExtentScanCursor, scanLimit int, before time.Time,
) (found RelayoutScanResult, next ExtentScanCursor, done bool,
	err error) {
	scanner := relayoutExtentScanner{view: v, writtenBefore: before}
	next, done, err = scanner.scan(keyPrefix('x'), after, &scanLimit)
	return scanner.found, next, done, err
}

// ToConvertIn is ToConvert for the given inodes, which are in order, and need not exist.
func (v *StateView) ToConvertIn(
	inos []Ino, after ExtentScanCursor, scanLimit int, before time.Time,
) (found RelayoutScanResult, next ExtentScanCursor,
	done bool, err error) {
	scanner := relayoutExtentScanner{view: v, writtenBefore: before}
	first, _ := slices.BinarySearch(inos, after.Ino)
	for _, ino := range inos[first:] {
		if ino != after.Ino {
			after = ExtentScanCursor{Ino: ino}
			scanLimit--
			if scanLimit <= 0 {
				return scanner.found, after, false, nil
			}
		}
		if after, done, err = scanner.scan(extentPrefix(ino), after, &scanLimit); err != nil || !done {
			return scanner.found, after, false, err
		}
	}
	return scanner.found, after, true, nil
}

// scan looks at the extents after a place whose keys have a prefix, and subtracts their number from scanLimit.
func (sc *relayoutExtentScanner) scan(
	prefix []byte, after ExtentScanCursor, scanLimit *int,
) (next ExtentScanCursor, done bool, err error) {
	next = after
	done = true
	err = scan(sc.view.r, prefix, extentKey(after.Ino, after.End+1), func(k, b []byte) (more bool, err error) {
		*scanLimit--
		if *scanLimit < 0 {
			done = false
			return false, nil
		}

		next = ExtentScanCursor{Ino: Ino(uint64At(k, 2)), End: int64(uint64At(k, 10))}
		if err = sc.loadFile(next.Ino); err != nil {
			return false, err
		}
		rec, err := decodeRecord(next.End, b)
		if err == nil {
			err = sc.examineRecord(rec)
		}
		return err == nil, err
	})
	return next, done, err
}

// ToConvertOf is ToConvert for all of one file.
func (v *StateView) ToConvertOf(ino Ino, before time.Time) (RelayoutScanResult, error) {
	scanner := relayoutExtentScanner{view: v, writtenBefore: before}
	if err := scanner.loadFile(ino); err != nil {
		return scanner.found, err
	}
	err := scan(v.r, extentPrefix(ino), nil, func(k, b []byte) (more bool, err error) {
		rec, err := decodeRecord(int64(uint64At(k, 10)), b)
		if err == nil {
			err = scanner.examineRecord(rec)
		}
		return err == nil, err
	})
	return scanner.found, err
}

// relayoutExtentScanner collects pieces file by file.
type relayoutExtentScanner struct {
	view          *StateView
	writtenBefore time.Time

	file            Inode
	truncations     pendingTruncations
	goal            placement.RedundancyGoal // of its new records
	unsyncedKnown   bool                     // unsynced is known
	unsynced        bool                     // the file has unsynced commits
	found           RelayoutScanResult
	liveBlockCounts map[blockstore.ID]uint32 // see liveBlocks
}

func (sc *relayoutExtentScanner) loadFile(ino Ino) (err error) {
	if sc.file.Ino == ino {
		return nil
	}
	sc.file, err = sc.view.Stat(ino)
	if err != nil {
		return err
	}
	sc.unsyncedKnown = false
	sc.goal, err = goalOf(sc.view.r, &sc.file)
	if err != nil {
		return err
	}
	sc.truncations, err = loadTruncations(sc.view.r, &sc.file)
	return err
}

func (sc *relayoutExtentScanner) examineRecord(rec extentRecord) error {
	if sc.file.IsOrphan() || sc.truncations.isDoomed(rec) || rec.isFarOnly() {
		return nil
	}

	sc.found.Plain = sc.found.Plain || (!rec.striped() && !rec.Location.IsSealed())
	if rec.goal.Version { // a stripe or a pack would take it to the far peers
		return nil
	}

	want := sc.file.Layout
	// A piece that becomes a stripe keeps the replicas that it has.
	hasWrongGoal := !want.IsStriped() && rec.goal != sc.goal
	fits, err := sc.fitsLayout(rec)
	if err != nil {
		return err
	}
	if hasWrongGoal {
		sc.noteWrongGoal(rec)
	}

	switch {
	case fits && hasWrongGoal:
		return nil
	case fits:
		return sc.notePackCandidate(rec)
	}

	piece, tooYoung, err := sc.asRewritable(rec)
	sc.found.Young = sc.found.Young || tooYoung
	if piece != nil {
		sc.found.Pieces = append(sc.found.Pieces, *piece)
	}
	return err
}

// asRewritable returns rec as a piece that may be written anew, or nil. young says that it may be later.
func (sc *relayoutExtentScanner) asRewritable(
	rec extentRecord,
) (piece *ExtentNeedingRelayout, young bool, err error) {
	sc.noteFile()
	if !sc.unsyncedKnown {
		sc.unsynced, err = isUnsynced(sc.view.r, sc.file.Ino)
		if err != nil {
			return nil, false, err
		}
		sc.unsyncedKnown = true
	}

	if sc.unsynced || !striping.IsOldEnough(extentCreationTime(rec.Span.Extent), sc.writtenBefore) {
		return nil, true, nil
	}
	refs, err := sc.view.refCount(rec)
	if err != nil || refs == 0 {
		return nil, false, err
	}

	m := extent.Map{rec.Extent}
	if err := sc.view.fillStripePeers(m); err != nil {
		return nil, false, err
	}
	return &ExtentNeedingRelayout{
			Ino:         sc.file.Ino,
			Extent:      m[0],
			Layout:      sc.file.Layout,
			DelegatedTo: sc.file.DelegatedTo,
			Names:       refs,
		},
		false, nil
}

// fitsLayout reports whether rec is stored as the file's layout asks, apart from the number of replicas.
func (sc *relayoutExtentScanner) fitsLayout(rec extentRecord) (bool, error) {
	sparse := false
	if sc.file.Layout.IsStriped() && rec.striped() {
		s, ok, err := sc.view.Stripe(rec.Span.Extent)
		if err != nil || !ok {
			return false, err
		}
		checker, err := sc.view.RedundancyChecker()
		if err != nil {
			return false, err
		}
		// A far copy on a near peer wastes room, too.
		sparse = s.Sparse() || slices.ContainsFunc(s.Far, checker.Counts)
	}
	return striping.Fits(sc.file.Layout, rec.Location, sparse), nil
}

// noteWrongGoal notes that the file's extents from rec on are to be recounted. UpdateReplicaGoals reads DropMax
// extents, so the next ones that do not fit are found after it.
func (sc *relayoutExtentScanner) noteWrongGoal(rec extentRecord) {
	sc.noteFile()
	if k := len(sc.found.WrongGoals) - 1; k < 0 || sc.found.WrongGoals[k].Ino != sc.file.Ino {
		sc.found.WrongGoals = append(sc.found.WrongGoals, FileOffset{Ino: sc.file.Ino, Off: rec.Off})
	}
}

func (sc *relayoutExtentScanner) noteFile() {
	if k := len(sc.found.Files) - 1; k < 0 || sc.found.Files[k] != sc.file.Ino {
		sc.found.Files = append(sc.found.Files, sc.file.Ino)
	}
}
