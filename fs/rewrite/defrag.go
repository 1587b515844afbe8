package rewrite

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// Defragmentation. Small writes leave small extents. Each costs a record on every peer and a request in every read. So
// a window of a file with many pieces is rewritten once it is no longer written to. Each stretch of it becomes as few
// extents as the layout's unit allows. The op compares the pieces, and does not change any timestamps.
//
// The cost for a window of 1,024 pieces of 4 KiB: 1,024 reads, some of them concurrent, one write and one sync of 4 MiB
// per copy, and one op of some 70 KiB. The rate of rewriting is limited. The walk that finds windows uses a tenth of a
// core.
const (
	fragmentsMin      = 64      // a window with at least fragmentsMin pieces is rewritten when it is quiet
	fragmentsMax      = 1024    // a window with more pieces is rewritten at once, even if it is being written to
	defragGainMin     = 4       // the number of pieces must fall by this factor
	opPiecesMax       = 1024    // maximum pieces in one op
	defragViewExtents = 4 << 12 // extents per view
	retryParts        = 4       // number of parts that are tried separately after a conflict
)

// FragmentsMax is how many extents a mount may commit to one window before it should call DefragmentWindow.
const FragmentsMax = fragmentsMax

// Defragment walks once over the parts of the drive that have changes, and rewrites windows with too many pieces: those
// that were quiet for quietPeriod, and the worst ones at once. It returns the number of rewritten bytes, and whether it
// has seen windows that are still too young. It rewrites at most rate bytes a second, including failed attempts.
func (rw *Rewriter) Defragment(
	ctx context.Context, changes *DirtyFileTracker, quietPeriod time.Duration, rate int64,
) (bytes int64, sawRecent bool, err error) {
	rw.noteRestored(changes)
	dirtyWindows, scanAll := changes.dirtyWindows.Take(fileWindow.compare)
	find :=
		func(
			v *meta.StateView, at meta.ExtentScanCursor,
		) ([]meta.FragmentedWindow, meta.ExtentScanCursor, bool, error) {
			if !scanAll {
				passed, _ := slices.BinarySearchFunc(dirtyWindows, fileWindow{at.Ino, at.End}, fileWindow.compare)
				if dirtyWindows = dirtyWindows[passed:]; len(dirtyWindows) == 0 {
					return nil, at, true, nil
				}
				at = meta.ExtentScanCursor{Ino: dirtyWindows[0].ino, End: dirtyWindows[0].off}
			}
			return v.FragmentedWindows(at, defragViewExtents, fragmentsMin)
		}

	err = walkExtents(ctx, rw, find, func(list []meta.FragmentedWindow) error {
		for _, window := range list {
			if rw.deferIfRemoved(changes, window.Ino) {
				continue
			}
			if window.Pieces <= fragmentsMax && time.Since(window.Newest) < quietPeriod {
				changes.dirtyWindows.Add(fileWindow{window.Ino, window.Off})
				sawRecent = true
				continue
			}

			n, triedBytes, err := rw.defragWindow(ctx, window.Ino, window.Off)
			if err != nil || triedBytes > 0 || rw.mayBenefitFromDefrag(window.Ino, window.Off) {
				changes.dirtyWindows.Add(fileWindow{window.Ino, window.Off})
			}
			if err != nil && ctx.Err() == nil {
				rw.repairOpts.Log.Debug("window not defragmented", "ino", window.Ino, "off", window.Off, "err", err)
			}
			bytes += n
			if !clock.Sleep(ctx, time.Duration(float64(triedBytes)/float64(rate)*float64(time.Second))) {
				return ctx.Err()
			}
		}
		return nil
	})

	if err != nil {
		changes.dirtyWindows.MarkAll()
	}
	return bytes, sawRecent, err
}

// deferIfRemoved reports whether a file is removed, and then remembers it for noteRestored.
func (rw *Rewriter) deferIfRemoved(changes *DirtyFileTracker, ino meta.Ino) bool {
	if file, err := rw.stat(ino); err != nil || !isRemoved(&file) {
		return false
	}
	if changes.removedFragmented == nil {
		changes.removedFragmented = map[meta.Ino]bool{}
	}
	changes.removedFragmented[ino] = true
	return true
}

// noteRestored makes the next walk cover everything if a file that was deferred has a name again.
func (rw *Rewriter) noteRestored(changes *DirtyFileTracker) {
	for ino := range changes.removedFragmented {
		switch file, err := rw.stat(ino); {
		case err == nil && file.Nlink > 0:
			changes.dirtyWindows.MarkAll()
			delete(changes.removedFragmented, ino)
		case errors.Is(err, fault.NotExist) || errors.Is(err, fault.Stale):
			delete(changes.removedFragmented, ino)
		}
	}
}

func (rw *Rewriter) stat(ino meta.Ino) (meta.Inode, error) {
	v, err := rw.repairOpts.View()
	if err != nil {
		return meta.Inode{}, err
	}
	defer v.Close()
	return v.Stat(ino)
}

// DefragmentWindow rewrites the window of ino at off if that leaves much fewer pieces. It returns the number of
// rewritten bytes. Parts that change meanwhile are not rewritten; the error is then fault.Conflict. It is safe for
// concurrent use.
func (rw *Rewriter) DefragmentWindow(ctx context.Context, ino meta.Ino, off int64) (bytes int64, err error) {
	bytes, _, err = rw.defragWindow(ctx, ino, off)
	return bytes, err
}

// defragWindow is DefragmentWindow. It also returns the number of bytes that it tried to rewrite. It yields to programs
// only at the end, because they may overwrite the pieces that it has listed.
func (rw *Rewriter) defragWindow(ctx context.Context, ino meta.Ino, off int64) (bytes, triedBytes int64, err error) {
	select {
	case rw.defragSlot <- struct{}{}:
		defer func() { <-rw.defragSlot }()
	case <-ctx.Done():
		return 0, 0, ctx.Err()
	}

	began := time.Now()
	window, ranges, err := rw.findRanges(ino, off)
	if err == nil && len(ranges) > 0 && window.file.DelegatedTo != 0 {
		if err = rw.repairer.Recall(ctx, window.file); err == nil {
			window, ranges, err = rw.findRanges(ino, off) // including the flushed bytes
		}
	}
	if err != nil {
		return 0, 0, err
	}

	for len(ranges) > 0 && ctx.Err() == nil {
		s := ranges[0]
		ranges = ranges[1:]
		triedBytes += s.old.Bytes()
		rangeErr := rw.rewriteRange(ctx, window.file, s)
		switch {
		case rangeErr == nil:
			bytes += s.old.Bytes()
		case errors.Is(rangeErr, fault.Conflict) && len(s.old) >= fragmentsMin*retryParts:
			// Another writer is active here, but perhaps not in the whole stretch.
			for part := range slices.Chunk(s.old, (len(s.old)+retryParts-1)/retryParts) {
				for _, run := range window.rewritableRanges(part) {
					ranges = append(ranges, defragRange{run, s.cost})
				}
			}
		default:
			err = rangeErr
		}
	}

	return bytes, triedBytes, errors.Join(err, rw.loadYielder.Yield(ctx, began))
}

// findRanges returns the window at off, and its stretches that are worth rewriting. It leaves out stretches for
// which there are too few peers, or too little room.
func (rw *Rewriter) findRanges(ino meta.Ino, off int64) (w defragWindow, ranges []defragRange, err error) {
	v, err := rw.repairOpts.View()
	if err != nil {
		return w, nil, err
	}
	defer v.Close()
	if w, err = readWindow(v, ino, off); err != nil || len(w.pieces) == 0 {
		return w, nil, err
	}

	// So older bytes cross the line only once for each far state.
	boundaries, err := v.FarAgeBoundaries(ino, off, meta.WindowBytes)
	if err != nil {
		return w, nil, err
	}

	layout := w.file.Layout
	policy := rw.repairOpts.Pick(layout, nil)
	members := placement.ExcludeMaintenance(rw.repairOpts.Members())
	for _, run := range w.rangesBetween(boundaries) {
		s := defragRange{old: run}
		s.cost, err = w.costOf(v, run)
		if err != nil {
			return w, nil, err
		}
		picked, _, err := policy.Pick(members, placement.TargetCopies(layout, countOnSiteMembers(&members)),
			layout.Unit(), nil)
		far, farErr := rw.repairer.FarHolders(layout, run)
		peers := append(picked, far...)
		if err == nil && farErr == nil && mayReplace(members, layout, run, peers) && s.fits(members, peers) {
			ranges = append(ranges, s)
		}
	}
	return w, ranges, nil
}

// mayBenefitFromDefrag reports whether a window would be rewritten if no removal, far state, absent peer or lack of
// room prevented that. A layout with a small unit keeps its windows fragmented for ever.
func (rw *Rewriter) mayBenefitFromDefrag(ino meta.Ino, off int64) bool {
	v, err := rw.repairOpts.View()
	if err != nil {
		return true
	}
	defer v.Close()
	w, err := readWindow(v, ino, off)
	return err != nil || isRemoved(&w.file) || len(w.rewritableRanges(w.pieces)) > 0
}

// rewriteRange rewrites one stretch.
func (rw *Rewriter) rewriteRange(ctx context.Context, file meta.Inode, s defragRange) error {
	old := s.old
	membersBefore := rw.repairOpts.Members()
	data := make([]byte, old.Bytes())
	if err := rw.readAdjacent(ctx, old, data); err != nil {
		return err
	}

	owner := blockstore.ExtentOwner{
		Ino:     uint64(file.Ino),
		Off:     old[0].Off,
		Session: rw.repairer.Session(),
		Time:    int64(file.Mtime),
	}
	restartMark := rw.repairOpts.Pool.RestartMark()
	pieces, err := rw.writeReplacement(ctx, old, data, owner, file.Layout)
	if err != nil {
		return err
	}

	var plan repair.CopyPlan
	plan.AddWritten(owner.Session, pieces, old[0].Off, old[len(old)-1].Tail)
	members := rw.repairOpts.Members()
	for _, written := range pieces {
		if !mayReplace(members, file.Layout, old, written.Location.Peers) {
			rw.repairer.Discard(&plan)
			return fault.New("defragment", fault.Unreachable, "fewer peers are available than it has now")
		}
		if !s.fits(membersBefore, written.Location.Peers) { // the pool may pick other peers than findRanges has
			rw.repairer.Discard(&plan)
			return fault.New("defragment", fault.NoSpace, "a peer has too little room to spare")
		}
	}

	// The new extents must be on disk before the op frees the old ones.
	for id, synced := range rw.repairer.Sync(ctx, []repair.CopyPlan{plan}, restartMark) {
		if !synced {
			rw.repairer.Discard(&plan)
			return fault.New("defragment", fault.Unreachable, "%s could not sync it", id.Short())
		}
	}
	return rw.repairer.Replace(ctx, &plan, meta.ReplaceExtents{Ino: file.Ino, Old: old, New: plan.Next})
}

// writeReplacement writes the extents that are to replace old, also to the far peers that have any of it.
func (rw *Rewriter) writeReplacement(
	ctx context.Context, old extent.Map, data []byte, owner blockstore.ExtentOwner, layout placement.Layout,
) ([]pool.WrittenExtent, error) {
	far, err := rw.repairer.FarHolders(layout, old)
	if err != nil {
		return nil, err
	}
	pieces, err := rw.repairOpts.Pool.Write(ctx, data, owner, layout)
	if err != nil {
		return nil, err
	}
	return pieces, rw.repairer.CopyFar(ctx, pieces, owner, far)
}

// countOnSiteMembers returns the number of near members whose replicas count.
func countOnSiteMembers(v *cluster.View) (members int) {
	for i := range v.Peers {
		if p := &v.Peers[i]; p.Counts() && !v.Far(p.ID) {
			members++
		}
	}
	return members
}

// readAdjacent reads adjacent pieces into data. It stops at the first error: if the pieces were replaced meanwhile,
// each further read would make the holders search their maps for a lost replica.
func (rw *Rewriter) readAdjacent(ctx context.Context, m extent.Map, data []byte) error {
	m = m.Joined()
	errs := make([]error, len(m))
	var failed atomic.Bool
	repair.ForEach(len(m), func(i int) {
		if failed.Load() {
			return
		}
		e := m[i]
		from := e.Off - m[0].Off
		errs[i] = rw.repairOpts.Pool.Read(ctx, e.Span, e.Location, data[from:from+e.Span.Bytes()])
		if errs[i] != nil {
			failed.Store(true)
		}
	})

	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// mayReplace reports whether new replicas on the given peers are as safe as each piece of old, as far as layout asks.
func mayReplace(members cluster.View, layout placement.Layout, old extent.Map, peers []cluster.PeerID) bool {
	checker := placement.RedundancyCheckerFor(members)
	want := placement.TargetCopies(layout, checker.MemberCount())
	return !slices.ContainsFunc(old, func(e extent.Extent) bool {
		oldPeers := e.Location.Peers
		return len(peers) < min(len(oldPeers), want) || checker.NeedsDrained(layout, e.Location) ||
			(!e.Location.IsStriped() && checker.ReducesSafety(layout.Goal(), oldPeers, peers))
	})
}
