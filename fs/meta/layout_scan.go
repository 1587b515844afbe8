package meta

import (
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/striping"
	"dfs/fs/extent"
)

// ExtentNeedingRelayout is a piece of a file that should be written anew. Usually it is not stored as the file's layout
// asks: it has replicas instead of a stripe or the reverse, or its stripe is sparse or of another shape.
type ExtentNeedingRelayout struct {
	Ino         Ino
	Extent      extent.Extent
	Layout      placement.Layout // of the file
	DelegatedTo uint64           // session to which the file is delegated; 0 if it is not
	Names       uint32           // number of pieces, in this and other files, that name the same blocks
}

// RelayoutScanResult is the work that ToConvert has found.
type RelayoutScanResult struct {
	Pieces     []ExtentNeedingRelayout // pieces that do not fit their file's layout
	WrongGoals []FileOffset            // the first record of each file whose goal differs from the layout's
	Lagging    []Ino                   // the files with pieces that do not fit, are old enough, and lag (see LayoutLag)
	Young      bool                    // further pieces do not fit, but are too new, or may not be on disk yet
	Plain      bool                    // some replicas are not encrypted

	Small      []PackCandidate // pieces that fit their layout, and are worth packing
	YoungSmall bool            // further such pieces are too new, or may not be on disk yet

	Files []Ino // the files with any of the above except Plain, or with pieces left out only because they are shared
}

// ToConvert returns the pieces that do not fit their file's layout, and were written before the given time. It reads up
// to scanLimit records after the cursor, and also returns the next cursor; done says that no records are left. It
// leaves out files with unsynced commits, and blocks of which several files name different parts, because each file
// would get blocks of its own.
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

// scan examines the records after the cursor whose keys have the prefix, and subtracts their number from *scanLimit.
// done is false if that limit has ended the scan.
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

// ToConvertOf is ToConvert for all records of one file.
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

// relayoutExtentScanner collects a RelayoutScanResult from records that come in the order of their keys. It caches what
// it needs of the current file.
type relayoutExtentScanner struct {
	view          *StateView
	writtenBefore time.Time

	file            Inode
	truncations     pendingTruncations
	goal            placement.RedundancyGoal // that the file's layout asks for
	unsyncedKnown   bool                     // unsynced has been read for this file
	unsynced        bool                     // the file has unsynced commits
	found           RelayoutScanResult
	liveBlockCounts map[blockstore.ID]uint32 // cache of liveBlocks
}

// loadFile makes ino the current file, unless it is already.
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

// examineRecord adds a record of the current file to the result, if it needs any work.
func (sc *relayoutExtentScanner) examineRecord(rec extentRecord) error {
	// Orphans and doomed records are about to be deleted, and far-only records are never rewritten.
	if sc.file.IsOrphan() || sc.truncations.isDoomed(rec) || rec.isFarOnly() {
		return nil
	}

	sc.found.Plain = sc.found.Plain || (!rec.striped() && !rec.Location.IsSealed())
	// The bytes of a version stay on the near peers. A stripe or a pack would take them to the far ones.
	if rec.goal.Version {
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
	if last := len(sc.found.Lagging) - 1; !tooYoung && rec.lagsBehind(want) &&
		(last < 0 || sc.found.Lagging[last] != sc.file.Ino) {
		sc.found.Lagging = append(sc.found.Lagging, sc.file.Ino)
	}
	if piece != nil {
		sc.found.Pieces = append(sc.found.Pieces, *piece)
	}
	return err
}

// asRewritable returns rec as a piece that may be written anew now, or nil. young says that it only has to wait: it is
// too new, or its file has unsynced commits.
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

// noteWrongGoal adds rec's place to WrongGoals, unless its file is there already. One place is enough, because
// UpdateReplicaGoals goes on from there. A later scan finds the records beyond that op's limit.
func (sc *relayoutExtentScanner) noteWrongGoal(rec extentRecord) {
	sc.noteFile()
	if k := len(sc.found.WrongGoals) - 1; k < 0 || sc.found.WrongGoals[k].Ino != sc.file.Ino {
		sc.found.WrongGoals = append(sc.found.WrongGoals, FileOffset{Ino: sc.file.Ino, Off: rec.Off})
	}
}

// noteFile adds the current file to the result's Files, once.
func (sc *relayoutExtentScanner) noteFile() {
	if k := len(sc.found.Files) - 1; k < 0 || sc.found.Files[k] != sc.file.Ino {
		sc.found.Files = append(sc.found.Files, sc.file.Ino)
	}
}
