package meta

import "dfs/blockstore/placement"

// LaggingPiece is a piece that survives fewer failures than its target layout; see LayoutLag.
type LaggingPiece struct {
	FileOffset
	Failures uint8            // that it survives
	Layout   placement.Layout // that its file has now
	Target   placement.Layout // see LayoutForecast.Of
	Striped  bool             // it is in a stripe
	Cloned   bool             // it is in a stripe, and other files share its blocks
	Version  bool             // only a version in the trash needs it, so no conversion takes it
}

// toleratedFailures returns how many peers may fail once rec has all the replicas or shards that it asks for.
func (rec extentRecord) toleratedFailures() int {
	if rec.striped() {
		return int(rec.Location.Parity)
	}
	return placement.Layout{Copies: rec.goal.Copies}.ToleratedFailures()
}

// lagsBehind reports whether rec survives fewer failures than l. Far-only records have no near replicas to count.
func (rec extentRecord) lagsBehind(l placement.Layout) bool {
	return rec.Inline == "" && !rec.isFarOnly() && rec.toleratedFailures() < l.ToleratedFailures()
}

// FirstLagCursor returns the cursor at which a search for the pieces of lag begins.
func FirstLagCursor(lag LayoutLag) ExtentScanCursor {
	if lag.InFiles {
		return ExtentScanCursor{}
	}
	return ExtentScanCursor{Ino: shadowSlot.inoOf(0)}
}

// LaggingPieces returns the pieces that lag. It reads up to scanLimit records after the cursor, and also returns the
// next cursor; done says that no records are left.
func (v *StateView) LaggingPieces(
	after ExtentScanCursor, scanLimit int,
) (found []LaggingPiece, next ExtentScanCursor, done bool, err error) {
	forecast, err := v.LayoutForecast()
	if err != nil {
		return nil, after, false, err
	}

	finder := lagFinder{forecast: forecast}
	var examineErr error
	_, next, done, err = v.eachRecord(after, scanLimit, func(ino Ino, rec extentRecord) {
		if examineErr == nil && ino != finder.file.Ino {
			examineErr = finder.loadFile(ino)
		}
		var piece *LaggingPiece
		if examineErr == nil {
			piece, examineErr = finder.examine(rec)
		}
		if piece != nil {
			found = append(found, *piece)
		}
	})
	if err == nil {
		err = examineErr
	}
	return found, next, done, err
}

// FirstLaggingPiece returns the first piece of a file that lags and ends after the offset, or nil. The file need not
// exist.
func (f *LayoutForecast) FirstLaggingPiece(from FileOffset) (piece *LaggingPiece, err error) {
	finder := lagFinder{forecast: f}
	if err := finder.loadFile(from.Ino); err != nil || finder.file.Type != File {
		return nil, err
	}

	var examineErr error
	err = scanRecords(f.view.r, &finder.file, from.Off, func(rec extentRecord) bool {
		piece, examineErr = finder.examine(rec)
		return piece == nil && examineErr == nil
	})
	if err != nil {
		return nil, err
	}
	return piece, examineErr
}

// lagFinder examines the records of one file at a time.
type lagFinder struct {
	forecast    *LayoutForecast
	file        Inode
	target      placement.Layout
	truncations pendingTruncations
}

// loadFile makes ino the current file. It is the zero value if the inode is gone.
func (lf *lagFinder) loadFile(ino Ino) error {
	file, found, err := getInode(lf.forecast.view.r, ino)
	if err != nil || !found {
		lf.file = Inode{}
		return err
	}
	lf.file = file
	if lf.target, err = lf.forecast.Of(&lf.file); err != nil {
		return err
	}
	lf.truncations, err = loadTruncations(lf.forecast.view.r, &lf.file)
	return err
}

// examine returns rec as a lagging piece, or nil. Orphans and doomed records are about to be deleted.
func (lf *lagFinder) examine(rec extentRecord) (*LaggingPiece, error) {
	if lf.file.IsOrphan() || !rec.lagsBehind(lf.target) || lf.truncations.isDoomed(rec) {
		return nil, nil
	}

	piece := &LaggingPiece{
		FileOffset: FileOffset{Ino: lf.file.Ino, Off: rec.Off},
		Failures:   uint8(rec.toleratedFailures()),
		Layout:     lf.file.Layout,
		Target:     lf.target,
		Striped:    rec.striped(),
		Version:    rec.goal.Version,
	}
	if !piece.Striped {
		return piece, nil
	}
	refs, err := lf.forecast.view.refCount(rec)
	piece.Cloned = refs != 1
	return piece, err
}
