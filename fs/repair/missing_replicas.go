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
	// uncheckedMax bounds the queue of new extents. If it overflows, all of this peer's replicas are checked.
	uncheckedMax = caps.New("claims", 1<<16, 8)
	surveyStep   = caps.New("records in a step of a survey", 1<<14, 32)
)

// MissingReplicaDetector finds replicas that the metadata assigns to this peer but that are not in its store.
//
// A writer stores an extent first and commits it later. If this peer loses power in between, the data is gone, and
// StartupVerifier may run before the commit arrives. The detector therefore checks each newly committed extent before
// the peer reports that log entry as synced.
//
// A disk can also lose files while the peer is off, so every start triggers a survey: a scan of all replicas assigned
// to this peer.
//
// Checks use only the store's index, which is mostly in memory. They take about a microsecond per extent, and run in
// the background.
type MissingReplicaDetector struct {
	Self      cluster.PeerID
	View      func() (*meta.StateView, error)
	Live      func(context.Context, blockstore.ID) (blockset.Set, error) // looks an extent up in the store's index
	Propose   func(context.Context, meta.Op) (meta.Result, error)
	OnDamaged func(meta.InodeExtentPair) // called for a missing extent with no other replica
	// ExistsElsewhere reports whether another peer currently has the extent. If not, the extent is reported to
	// OnDamaged, and this peer stays listed as a holder in case its disk comes back. It is called concurrently. If it
	// is nil, the metadata is trusted.
	ExistsElsewhere func(context.Context, extent.Extent) bool
	// AwaitingDisk reports whether an offline disk may soon bring missing extents back. While it does, this peer stays
	// listed as their holder, and the survey counts as unfinished. It may be nil.
	AwaitingDisk func() bool
	// StoreRefuses reports whether the store is rejecting logged extents. They then count as missing, so that repair
	// copies them to other peers. It may be nil.
	StoreRefuses func() bool
	// RegisteringDisk reports whether ReturnedReplicaRegistrar is still processing a disk. The survey counts as
	// unfinished until it is done. It may be nil.
	RegisteringDisk func() bool

	// Only CheckPending uses these fields.
	scanning          bool                  // a scan of all this peer's replicas is running
	scanBlocksCommits bool                  // the scan covers skipped entries, so commits wait for it
	scanPos           meta.ExtentScanCursor // where the scan resumes

	mu               sync.Mutex
	uncheckedExtents []meta.InodeExtentPair // newly committed extents
	recheckExtents   []meta.InodeExtentPair // extents to check again in the next CheckPending
	// overflowed is set when the queue has overflowed or entries were skipped. A full scan is then needed.
	overflowed bool
	// surveyRequested is set until the requested survey starts, and surveyUnfinished until it ends.
	surveyRequested, surveyUnfinished bool
	keptMissingCopies                 bool // missing replicas stay listed because of AwaitingDisk
}

// Applied queues the extents that a change assigns to this peer. Call it once the change is visible in views. It does
// not block.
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

// queueRecheck queues extents for the next CheckPending. They do not count towards uncheckedMax, because a scan could
// otherwise overflow the queue and restart itself forever.
func (d *MissingReplicaDetector) queueRecheck(list ...meta.InodeExtentPair) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.recheckExtents = append(d.recheckExtents, list...)
}

// Reset tells the detector that log entries were skipped, which forces a full scan.
func (d *MissingReplicaDetector) Reset() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.uncheckedExtents = nil
	d.overflowed = true
}

// RequestSurvey schedules a check of all replicas assigned to this peer. New commits do not wait for it.
func (d *MissingReplicaDetector) RequestSurvey() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.surveyRequested = true
	d.surveyUnfinished = true
}

// IsSurveying reports whether the store may be missing replicas that the metadata still lists.
func (d *MissingReplicaDetector) IsSurveying() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.surveyUnfinished || d.keptMissingCopies || (d.RegisteringDisk != nil && d.RegisteringDisk())
}

// IsScanning reports whether a survey is still running, and may yet find lost extents.
func (d *MissingReplicaDetector) IsScanning() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.surveyUnfinished
}

func (d *MissingReplicaDetector) waitsForDisk() bool {
	return d.AwaitingDisk != nil && d.AwaitingDisk()
}

// CheckPending checks the queued extents and the next page of a survey. It removes this peer as a holder of missing
// extents, so that repair replicates them again, and returns their number. done reports that every extent applied
// before the call has been checked. Calls must not overlap.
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
	if d.scanning { // a survey can take half an hour, and must not delay new commits
		return lost, err == nil && !d.scanBlocksCommits && (lost == 0 || !listHasMissing), err
	}
	return lost, err == nil && lost == 0, err
}

// takePending empties the queues and returns their extents. It also starts a scan if one is due.
func (d *MissingReplicaDetector) takePending() (list []meta.InodeExtentPair) {
	awaitingDisk := d.waitsForDisk()
	d.mu.Lock()
	defer d.mu.Unlock()

	// The wait for the disk is over. Survey again to handle the replicas that were left listed.
	if d.keptMissingCopies && !awaitingDisk {
		d.keptMissingCopies = false
		d.surveyRequested = true
		d.surveyUnfinished = true
	}

	if d.overflowed {
		d.recheckExtents = nil // the scan covers them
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

// findMissing returns the pieces that are assigned to this peer but not in its store. It checks list and the next page
// of the scan. listHasMissing reports whether any of the result came from list.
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
	seen := map[piece]bool{} // the list and the scan may overlap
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
			d.queueRecheck(entry) // RaftLogExtentFlusher has yet to store it
			continue
		}

		pieces := []meta.InodeExtentPair{entry}
		if i < len(list) { // queued entries may be stale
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

// withdrawMissing removes this peer as a holder of the missing pieces that exist elsewhere, and returns their number.
// It reports the other pieces as damaged.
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
			d.queueRecheck(withdrawn[i]) // the map may have changed, and still list this peer
		}
		if e == nil || errors.Is(e, fault.Conflict) {
			lost++
		} else {
			err = cmp.Or(err, e)
		}
	}
	return lost, err
}
