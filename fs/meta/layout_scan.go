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
	Pieces  []ExtentNeedingRelayout
	Recount []FileOffset // files with extents that have another goal than the file's layout
	Young   bool         // some pieces were written too recently, or may not be on disk yet
	Plain   bool         // some replicas are not encrypted

	Small  []PackCandidate // pieces that fit, and are worth packing
	Unripe bool            // Young for such pieces

	Files []Ino // those with any of the above, except Plain, or with pieces that only their sharing keeps out
}

// ToConvert checks up to examine extents after a place, and returns those that were written before a time and do not
// fit. It also returns the place to continue. It leaves out files with unsynced commits, and blocks of which several
// files name different parts, because each of them would get blocks of its own.
func (v *StateView) ToConvert(
	after ExtentScanCursor, examine int, before time.Time,
) (found RelayoutScanResult, next ExtentScanCursor, done bool,
	err error) {
	scanner := relayoutExtentScanner{view: v, writtenBefore: before}
	next, done, err = scanner.scan(keyPrefix('x'), after, &examine)
	return scanner.found, next, done, err
}

// ToConvertIn is ToConvert for the given inodes, which are in order, and need not exist.
func (v *StateView) ToConvertIn(
	inos []Ino, after ExtentScanCursor, examine int, before time.Time,
) (found RelayoutScanResult, next ExtentScanCursor,
	done bool, err error) {
	scanner := relayoutExtentScanner{view: v, writtenBefore: before}
	first, _ := slices.BinarySearch(inos, after.Ino)
	for _, ino := range inos[first:] {
		if ino != after.Ino {
			after = ExtentScanCursor{Ino: ino}
			examine--
			if examine <= 0 {
				return scanner.found, after, false, nil
			}
		}
		if after, done, err = scanner.scan(extentPrefix(ino), after, &examine); err != nil || !done {
			return scanner.found, after, false, err
		}
	}
	return scanner.found, after, true, nil
}

// scan looks at the extents after a place whose keys have a prefix, and subtracts their number from examine.
func (u *relayoutExtentScanner) scan(
	prefix []byte, after ExtentScanCursor, examine *int,
) (next ExtentScanCursor, done bool, err error) {
	next = after
	done = true
	err = scan(u.view.r, prefix, extentKey(after.Ino, after.End+1), func(k, b []byte) (more bool, err error) {
		*examine--
		if *examine < 0 {
			done = false
			return false, nil
		}

		next = ExtentScanCursor{Ino: Ino(uint64At(k, 2)), End: int64(uint64At(k, 10))}
		if err = u.loadFile(next.Ino); err != nil {
			return false, err
		}
		rec, err := decodeRecord(next.End, b)
		if err == nil {
			err = u.examineRecord(rec)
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

func (u *relayoutExtentScanner) loadFile(ino Ino) (err error) {
	if u.file.Ino == ino {
		return nil
	}
	u.file, err = u.view.Stat(ino)
	if err != nil {
		return err
	}
	u.unsyncedKnown = false
	u.goal, err = goalOf(u.view.r, &u.file)
	if err != nil {
		return err
	}
	u.truncations, err = loadTruncations(u.view.r, &u.file)
	return err
}

func (u *relayoutExtentScanner) examineRecord(rec storedFileExtent) error {
	if u.file.IsOrphan() || u.truncations.isDoomed(rec) || rec.isFarOnly() {
		return nil
	}

	u.found.Plain = u.found.Plain || (!rec.striped() && !rec.Location.IsSealed())
	if rec.goal.Version { // a stripe or a pack would take it to the far peers
		return nil
	}

	want := u.file.Layout
	// A piece that becomes a stripe keeps the replicas that it has.
	hasWrongGoal := !want.IsStriped() && rec.goal != u.goal
	fits, err := u.fitsLayout(rec)
	if err != nil {
		return err
	}
	if hasWrongGoal {
		u.noteWrongGoal(rec)
	}

	switch {
	case fits && hasWrongGoal:
		return nil
	case fits:
		return u.notePackCandidate(rec)
	}

	piece, tooYoung, err := u.asRewritable(rec)
	u.found.Young = u.found.Young || tooYoung
	if piece != nil {
		u.found.Pieces = append(u.found.Pieces, *piece)
	}
	return err
}

// asRewritable returns rec as a piece that may be written anew, or nil. young says that it may be later.
func (u *relayoutExtentScanner) asRewritable(
	rec storedFileExtent,
) (piece *ExtentNeedingRelayout, young bool, err error) {
	u.noteFile()
	if !u.unsyncedKnown {
		u.unsynced, err = isUnsynced(u.view.r, u.file.Ino)
		if err != nil {
			return nil, false, err
		}
		u.unsyncedKnown = true
	}

	if u.unsynced || !striping.IsOldEnough(extentCreationTime(rec.Span.Extent), u.writtenBefore) {
		return nil, true, nil
	}
	refs, err := u.view.refCount(rec)
	if err != nil || refs == 0 {
		return nil, false, err
	}

	m := extent.Map{rec.Extent}
	if err := u.view.fillStripePeers(m); err != nil {
		return nil, false, err
	}
	return &ExtentNeedingRelayout{
			Ino:         u.file.Ino,
			Extent:      m[0],
			Layout:      u.file.Layout,
			DelegatedTo: u.file.DelegatedTo,
			Names:       refs,
		},
		false, nil
}

// fitsLayout reports whether rec is stored as the file's layout asks, apart from the number of replicas.
func (u *relayoutExtentScanner) fitsLayout(rec storedFileExtent) (bool, error) {
	sparse := false
	if u.file.Layout.IsStriped() && rec.striped() {
		s, ok, err := u.view.Stripe(rec.Span.Extent)
		if err != nil || !ok {
			return false, err
		}
		j, err := u.view.RedundancyChecker()
		if err != nil {
			return false, err
		}
		sparse = s.Sparse() || slices.ContainsFunc(s.Far, j.Counts) // the far copy on a near peer wastes room, too
	}
	return striping.Fits(u.file.Layout, rec.Location, sparse), nil
}

// noteWrongGoal notes that the file's extents from rec on are to be recounted. UpdateReplicaGoals reads DropMax
// extents, so the next ones that do not fit are found after it.
func (u *relayoutExtentScanner) noteWrongGoal(rec storedFileExtent) {
	u.noteFile()
	if k := len(u.found.Recount) - 1; k < 0 || u.found.Recount[k].Ino != u.file.Ino {
		u.found.Recount = append(u.found.Recount, FileOffset{Ino: u.file.Ino, Off: rec.Off})
	}
}

func (u *relayoutExtentScanner) noteFile() {
	if k := len(u.found.Files) - 1; k < 0 || u.found.Files[k] != u.file.Ino {
		u.found.Files = append(u.found.Files, u.file.Ino)
	}
}

// refCount returns how many records name rec's blocks, itself included; 0 if they name different parts of them.
func (v *StateView) refCount(rec storedFileExtent) (uint32, error) {
	if !rec.shared {
		return 1, nil
	}

	refs := uint32(0)
	for i, p := range rec.holders() {
		b, ok, err := v.r.Get(shareKey(rec.Span.Extent, p))
		if err != nil || !ok {
			return 0, err
		}
		counts, err := decodeRefCounts(b)
		if err != nil {
			return 0, err
		}

		for _, t := range counts {
			if t.end <= rec.Span.First || t.first >= rec.Span.First+rec.Span.Count {
				continue
			}
			if whole := t.first <= rec.Span.First && t.end >= rec.Span.First+rec.Span.Count; !whole ||
				(i > 0 && t.refs != refs) {
				return 0, nil
			}
			refs = t.refs
		}
	}
	return refs, nil
}
