package repair

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/caps"
	"dfs/net/cluster"
	"dfs/net/fault"
)

var (
	// Most extents that wait for a check. If there are more, all extents that this peer should hold are checked.
	uncheckedMax = caps.New("claims", 1<<16, 8)
	surveyStep   = caps.New("records in a step of a survey", 1<<14, 32)
)

// MissingReplicaDetector checks the extents that log entries place on this peer. A writer first puts an extent and
// commits it later. If this peer loses power in between, it comes back without the bytes, and its StartupVerifier may
// run before the commit arrives. So MissingReplicaDetector checks each extent that an entry places on this peer, before
// the peer reports that it has synced all commits up to that entry.
//
// A disk may also lose files while the peer is off. So after each start, MissingReplicaDetector surveys all extents
// that this peer should hold.
//
// A check costs a microsecond per extent, because the store's index is mostly in memory, and nobody waits for it.
type MissingReplicaDetector struct {
	Self      cluster.PeerID
	View      func() (*meta.StateView, error)
	Live      func(context.Context, blockstore.ID) (blockset.Set, error) // asks the store
	Propose   func(context.Context, meta.Op) (meta.Result, error)
	OnDamaged func(meta.InodeExtentPair) // called for an extent that is missing here and has no other replica
	// Elsewhere reports whether another peer has an extent now. If none has, the extent counts as Damaged, and this
	// peer stays in its location: the disk may get it back. It is called concurrently. nil trusts the location.
	ExistsElsewhere func(context.Context, extent.Extent) bool
	// Wait reports whether missing extents may soon be back, on a disk that is away. Until it ends, this peer stays in
	// their locations and the survey counts as unfinished. It may be nil.
	AwaitingDisk func() bool
	// Refused reports whether the store refuses logged extents. They count as missing then, so that other peers get
	// copies. It may be nil.
	StoreRefuses func() bool
	// Returning reports whether the ReturnedReplicaRegistrar has yet to finish with a disk. The survey counts as
	// unfinished until then. It may be nil.
	RegisteringDisk func() bool

	// Only CheckPending uses these fields.
	scanning          bool                  // all extents that this peer should hold are being checked
	scanBlocksCommits bool                  // that walk stands for skipped entries
	scanPos           meta.ExtentScanCursor // position of that walk

	mu               sync.Mutex
	uncheckedExtents []meta.InodeExtentPair // extents that are not checked yet
	recheckExtents   []meta.InodeExtentPair // extents that the next CheckPending checks again
	// uncheckedExtents overflowed, or entries were skipped: all extents must be checked
	overflowed bool
	// A survey was requested, and has not begun; it has not ended.
	surveyRequested, surveyUnfinished bool
	keptMissingCopies                 bool // because of Wait, the maps name this peer for extents that it lacks
}

// Applied takes the changes of an entry after its state can be read. It returns quickly.
func (d *MissingReplicaDetector) Applied(ch *meta.Change) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, piece := range ch.Added {
		if !slices.Contains(piece.Extent.Holders(), d.Self) {
			continue
		}
		d.uncheckedExtents = append(d.uncheckedExtents, piece)
		if uncheckedMax.Full(len(d.uncheckedExtents) - 1) {
			d.uncheckedExtents = nil
			d.overflowed = true
		}
	}
}

// queueRecheck keeps extents for the next CheckPending. They do not count for the cap, or a walk could restart itself
// for ever.
func (d *MissingReplicaDetector) queueRecheck(list ...meta.InodeExtentPair) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.recheckExtents = append(d.recheckExtents, list...)
}

// Reset reports that entries were skipped, so that their extents are unknown.
func (d *MissingReplicaDetector) Reset() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.uncheckedExtents = nil
	d.overflowed = true
}

// RequestSurvey requests a check of all extents that this peer should hold. New commits do not wait for it.
func (d *MissingReplicaDetector) RequestSurvey() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.surveyRequested = true
	d.surveyUnfinished = true
}

// IsSurveying reports whether the store may lack extents that nobody has been told of yet.
func (d *MissingReplicaDetector) IsSurveying() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.surveyUnfinished || d.keptMissingCopies || (d.RegisteringDisk != nil && d.RegisteringDisk())
}

// IsWalking reports whether a survey may still find extents that no other peer has.
func (d *MissingReplicaDetector) IsScanning() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.surveyUnfinished
}

func (d *MissingReplicaDetector) waitsForDisk() bool {
	return d.AwaitingDisk != nil && d.AwaitingDisk()
}

// CheckPending checks the waiting extents, and the next part of a survey. It removes this peer from the locations of
// extents that are missing here, so that they are copied again. It returns their number. done says that all extents
// applied before the call have been checked. Two calls must not overlap.
func (d *MissingReplicaDetector) CheckPending(ctx context.Context) (lost int, done bool, err error) {
	list := d.takePending()
	if len(list) == 0 && !d.scanning {
		d.endSurvey()
		return 0, true, nil
	}

	missing, listHasMissing, err := d.findMissing(ctx, list)
	if err != nil {
		d.queueRecheck(list...)
		return 0, false, err
	}

	if lost, err = d.withdrawMissing(ctx, missing); err == nil && lost == 0 && !d.scanning {
		d.endSurvey()
	}
	if d.scanning { // a survey may withdraw copies for half an hour, and new commits do not wait for that
		return lost, err == nil && !d.scanBlocksCommits && (lost == 0 || !listHasMissing), err
	}
	return lost, err == nil && lost == 0, err
}

// takePending returns the waiting extents, and begins a walk if one is due.
func (d *MissingReplicaDetector) takePending() (list []meta.InodeExtentPair) {
	awaitingDisk := d.waitsForDisk()
	d.mu.Lock()
	defer d.mu.Unlock()

	// The wait for the disk is over, so a new survey must deal with the extents that were spared.
	if d.keptMissingCopies && !awaitingDisk {
		d.keptMissingCopies = false
		d.surveyRequested = true
		d.surveyUnfinished = true
	}

	if d.overflowed {
		d.recheckExtents = nil // the walk finds them
	}
	if d.overflowed || d.surveyRequested {
		d.scanBlocksCommits = d.overflowed || (d.scanning && d.scanBlocksCommits)
		d.overflowed = false
		d.surveyRequested = false
		d.scanning = true
		d.scanPos = meta.ExtentScanCursor{}
	}

	list = append(d.recheckExtents, d.uncheckedExtents...)
	d.uncheckedExtents = nil
	d.recheckExtents = nil
	return list
}

func (d *MissingReplicaDetector) endSurvey() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.surveyUnfinished = d.surveyUnfinished && (d.surveyRequested || d.overflowed)
}

// findMissing returns the pieces that the maps place on this peer and that its store lacks. It checks the given
// extents, and the next ones of the walk. listHasMissing says that some of the given ones are missing.
func (d *MissingReplicaDetector) findMissing(ctx context.Context, list []meta.InodeExtentPair) (
	missing []meta.InodeExtentPair, listHasMissing bool, err error,
) {
	v, err := d.View() // at least as new as the entries of the list
	if err != nil {
		return nil, false, err
	}
	defer v.Close()

	var scanned []meta.InodeExtentPair
	next := d.scanPos
	scanDone := true
	if d.scanning {
		if scanned, next, scanDone, err = v.Replicas(d.Self, d.scanPos, surveyStep.Max()); err != nil {
			return nil, false, err
		}
		surveyStep.Full(len(scanned))
	}

	type piece struct {
		ino meta.Ino
		off int64
		id  blockstore.ID
	}
	seen := map[piece]bool{} // the list and the walk may overlap
	for i, entry := range slices.Concat(list, scanned) {
		id := entry.Extent.Span.Extent
		live, err := d.Live(ctx, id)
		if err != nil {
			return nil, false, err
		}
		if len(blocksOf(entry.Extent).Minus(live)) == 0 {
			continue
		}

		if inLog, err := v.AwaitsPeer(id, d.Self); err != nil {
			return nil, false, err
		} else if inLog && (d.StoreRefuses == nil || !d.StoreRefuses() || len(entry.Extent.Holders()) == 1) {
			d.queueRecheck(entry) // the RaftLogExtentFlusher will put it
			continue
		}

		pieces := []meta.InodeExtentPair{entry}
		if i < len(list) { // it is from an older state
			if pieces, err = v.Pieces(id, entry.Ino, entry.Extent.Off, entry.Extent.Span.Bytes()); err != nil {
				return nil, false, err
			}
		}

		for _, p := range pieces {
			key := piece{p.Ino, p.Extent.Off, id}
			if !seen[key] && slices.Contains(p.Extent.Holders(), d.Self) && len(blocksOf(p.Extent).Minus(live)) > 0 {
				missing = append(missing, p)
				seen[key] = true
				listHasMissing = listHasMissing || i < len(list)
			}
		}
	}

	d.scanPos = next
	d.scanning = !scanDone
	return missing, listHasMissing, nil
}

// withdrawMissing removes this peer from the locations of missing pieces that another peer has, and returns their
// number. It reports the others as damaged.
func (d *MissingReplicaDetector) withdrawMissing(
	ctx context.Context, missing []meta.InodeExtentPair,
) (lost int, err error) {
	isSoleCopy := make([]bool, len(missing))
	waitsForDisk := len(missing) > 0 && d.waitsForDisk()
	if waitsForDisk {
		d.mu.Lock()
		d.keptMissingCopies = true
		d.mu.Unlock()
	}
	ForEachSized(len(missing), func(int) int64 { return 0 }, func(i int) {
		p := missing[i]
		isSoleCopy[i] = len(p.Extent.Holders()) == 1 || (d.ExistsElsewhere != nil && !d.ExistsElsewhere(ctx, p.Extent))
	})

	var withdrawn []meta.InodeExtentPair
	for i, p := range missing {
		if isSoleCopy[i] {
			d.OnDamaged(p)
		} else if !waitsForDisk {
			withdrawn = append(withdrawn, p)
		}
	}
	propose := func(first, end int) error { return withdrawHolder(ctx, d.Propose, d.Self, withdrawn[first:end]...) }
	for i, e := range proposeInBatches(withdrawn, propose) {
		if e != nil {
			d.queueRecheck(withdrawn[i]) // the map may have changed before the op, and may still name this peer
		}
		if e == nil || errors.Is(e, fault.Conflict) {
			lost++
		} else {
			err = cmp.Or(err, e)
		}
	}
	return lost, err
}
