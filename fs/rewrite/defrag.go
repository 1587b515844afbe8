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

// Small writes leave small extents, each of which costs a record on every peer and a request in every read. So
// Defragment rewrites a window of a file (meta.WindowBytes) that has many pieces, once writes to it have stopped. Each
// contiguous range becomes as few extents as the layout's unit allows. The op fails if the pieces have changed, and
// leaves timestamps alone.
//
// A window of 1,024 pieces of 4 KiB costs 1,024 reads, one write and one sync of 4 MiB per replica, and one op of about
// 70 KiB. Rewrites are rate-limited, and the walk that finds windows uses a tenth of a core.
const (
	fragmentsMin      = 64      // a window with at least this many pieces is rewritten once it is idle
	fragmentsMax      = 1024    // a window with more pieces is rewritten at once, even if it is being written to
	defragGainMin     = 4       // the number of pieces must fall by this factor
	opPiecesMax       = 1024    // maximum pieces in one op
	defragViewExtents = 4 << 12 // extents per view
	retryParts        = 4       // after a conflict, a range is retried in this many parts
)

// FragmentsMax is how many extents a mount may commit to one window before it should call DefragmentWindow.
const FragmentsMax = fragmentsMax

// Defragment walks once over the changed windows, and rewrites the fragmented ones that have been idle for quietPeriod.
// Windows with more than fragmentsMax pieces are rewritten at once. It returns the number of bytes rewritten, and
// whether it skipped recently written windows. rate is a limit in bytes/s, and includes failed attempts.
func (rw *Rewriter) Defragment(
	ctx context.Context, changes *DirtyFileTracker, quietPeriod time.Duration, rate int64,
) (bytes int64, sawRecent bool, err error) {
	rw.noteRestored(changes)
	dirtyWindows, scanAll := changes.dirtyWindows.Take(fileWindow.compare)
	find := func(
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

// deferIfRemoved reports whether a file has been removed. If so, it records the file for noteRestored.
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

// noteRestored forces a full walk if a file that deferIfRemoved skipped has been restored.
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

// DefragmentWindow rewrites the window of ino at off, if that greatly reduces its number of pieces. It returns the
// number of bytes rewritten. Ranges that change meanwhile are skipped, and the error is then fault.Conflict. It is safe
// for concurrent use.
func (rw *Rewriter) DefragmentWindow(ctx context.Context, ino meta.Ino, off int64) (bytes int64, err error) {
	bytes, _, err = rw.defragWindow(ctx, ino, off)
	return bytes, err
}

// defragWindow implements DefragmentWindow, and also returns the number of bytes that it tried to rewrite. It yields to
// foreground load only at the end, because programs could overwrite the listed pieces during a pause.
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
			window, ranges, err = rw.findRanges(ino, off) // the recall has flushed more data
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
			// A program is writing here, but perhaps not to the whole range.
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

// findRanges returns the window at off, and those of its ranges that are worth rewriting. It skips ranges for which
// there are too few peers or too little space.
func (rw *Rewriter) findRanges(ino meta.Ino, off int64) (w defragWindow, ranges []defragRange, err error) {
	v, err := rw.repairOpts.View()
	if err != nil {
		return w, nil, err
	}
	defer v.Close()
	if w, err = readWindow(v, ino, off); err != nil || len(w.pieces) == 0 {
		return w, nil, err
	}

	// Do not merge across off-site snapshots, so that old data is sent off site only once per snapshot.
	boundaries, err := v.FarAgeBoundaries(ino, off, meta.WindowBytes)
	if err != nil {
		return w, nil, err
	}

	layout := w.file.Layout
	policy := rw.repairOpts.PolicyFor(layout, nil)
	members := placement.ExcludeMaintenance(rw.repairOpts.Members())
	for _, run := range w.rangesBetween(boundaries) {
		s := defragRange{old: run}
		s.cost, err = w.costOf(v, run)
		if err != nil {
			return w, nil, err
		}
		picked, _, err := policy.Pick(members, placement.TargetCopies(layout, countOnSiteMembers(&members)),
			layout.Unit(), nil)
		far, farErr := rw.repairer.OffsiteHolders(layout, run)
		peers := append(picked, far...)
		if err == nil && farErr == nil && mayReplace(members, layout, run, peers) && s.fits(members, peers) {
			ranges = append(ranges, s)
		}
	}
	return w, ranges, nil
}

// mayBenefitFromDefrag reports whether a window would be rewritten but for a temporary obstacle: a removal, an off-site
// snapshot, an offline peer, or a lack of space. A layout with a small unit, in contrast, keeps its windows fragmented
// permanently.
func (rw *Rewriter) mayBenefitFromDefrag(ino meta.Ino, off int64) bool {
	v, err := rw.repairOpts.View()
	if err != nil {
		return true
	}
	defer v.Close()
	w, err := readWindow(v, ino, off)
	return err != nil || isRemoved(&w.file) || len(w.rewritableRanges(w.pieces)) > 0
}

// rewriteRange reads a range, writes and syncs it as new extents, and commits the replacement.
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
		if !s.fits(membersBefore, written.Location.Peers) { // the pool may have picked other peers than findRanges did
			rw.repairer.Discard(&plan)
			return fault.New("defragment", fault.NoSpace, "a peer has too little free space")
		}
	}

	// The new extents must be on disk before the op frees the old ones.
	for id, synced := range rw.repairer.Sync(ctx, []repair.CopyPlan{plan}, restartMark) {
		if !synced {
			rw.repairer.Discard(&plan)
			return fault.New("defragment", fault.Unreachable, "%s could not sync it", id.Short())
		}
	}
	return rw.repairer.Replace(ctx, &plan, meta.ReplaceExtents{Ino: file.Ino, Old: old, New: plan.NewExtents})
}

// writeReplacement writes the extents that will replace old. It also copies them to the off-site peers that hold any
// part of old.
func (rw *Rewriter) writeReplacement(
	ctx context.Context, old extent.Map, data []byte, owner blockstore.ExtentOwner, layout placement.Layout,
) ([]pool.WrittenExtent, error) {
	far, err := rw.repairer.OffsiteHolders(layout, old)
	if err != nil {
		return nil, err
	}
	pieces, err := rw.repairOpts.Pool.Write(ctx, data, owner, layout)
	if err != nil {
		return nil, err
	}
	return pieces, rw.repairer.CopyOffsite(ctx, pieces, owner, far)
}

// countOnSiteMembers returns the number of on-site members whose replicas count towards redundancy.
func countOnSiteMembers(v *cluster.View) (members int) {
	for i := range v.Peers {
		if p := &v.Peers[i]; p.Counts() && !v.Far(p.ID) {
			members++
		}
	}
	return members
}

// readAdjacent reads adjacent pieces into data. It stops at the first error: if the pieces have been replaced, every
// additional read would make the holders search the file maps for a lost replica.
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

// mayReplace reports whether replicas on peers are at least as safe as each piece of old, up to what layout requires.
func mayReplace(members cluster.View, layout placement.Layout, old extent.Map, peers []cluster.PeerID) bool {
	checker := placement.RedundancyCheckerFor(members)
	want := placement.TargetCopies(layout, checker.MemberCount())
	return !slices.ContainsFunc(old, func(e extent.Extent) bool {
		oldPeers := e.Location.Peers
		return len(peers) < min(len(oldPeers), want) || checker.NeedsDrained(layout, e.Location) ||
			(!e.Location.IsStriped() && checker.ReducesSafety(layout.Goal(), oldPeers, peers))
	})
}
