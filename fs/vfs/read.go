package vfs

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"dfs/blockstore"
	"dfs/fs/coherence"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/vfs/locking"
	"dfs/fs/vfs/loss"
	"dfs/fs/vfs/readahead"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

// rereadsMax limits how often one read looks at the file's map again, because the extents that it found there are gone.
const rereadsMax = 4

// newReadAheadCache returns a cache of at most maxBytes. It fetches only while Run is running.
func (f *FS) newReadAheadCache(maxBytes int64) *readahead.Cache {
	return readahead.NewCache(readahead.Options{
		Blocks:    f.blocks,
		Self:      f.opts.Self,
		MaxBytes:  maxBytes,
		RoundTrip: f.roundTripWithoutQueues,
		Start:     f.background.start,
	})
}

// movedRTTMin is a round trip that queues on a fast network seldom cause. It shows that a machine has moved away, long
// before Options.MinDistance does.
const movedRTTMin = 30 * time.Millisecond

// roundTripWithoutQueues implements readahead.Options.RoundTrip.
func (f *FS) roundTripWithoutQueues(e extent.Extent) time.Duration {
	if trip := roundTripTo(e, f.opts.Distance); trip >= movedRTTMin {
		return trip
	}
	return roundTripTo(e, f.opts.MinDistance)
}

// Read fills p with the file's bytes at off, with this mount's own writes, and returns their number. It is less than
// len(p) only at the end of the file.
func (f *FS) Read(ctx context.Context, id Handle, off int64, p []byte) (int, error) {
	return f.ReadLending(ctx, id, off, p, nil, false)
}

// ReadLending is Read, but may add some of the bytes to loan instead of p. The caller must return the loan, also after
// an error. fillsPages says that the kernel will cache the bytes.
func (f *FS) ReadLending(
	ctx context.Context, id Handle, off int64, p []byte, loan *readahead.Loan, fillsPages bool,
) (int, error) {
	h, err := f.files.handle(id)
	if err != nil {
		return 0, err
	}

	n := h.node
	if n == nil || !h.mode.Read {
		return 0, fault.New("vfs read", fault.Invalid, "handle %d is not open for reading", id)
	}
	if h.lossErrors.Failed() {
		return 0, locking.RevokedError(n.ino)
	}
	if off < 0 || len(p) == 0 || off > meta.SizeMax {
		return 0, nil
	}

	if done, err := f.readBuffered(ctx, n, off, p, fillsPages); done || err != nil {
		if err == nil && !h.mode.NoAtime {
			f.atimes.noteBufferRead(n)
		}
		return len(p), err
	}

	f.pusher.noteRandomRead(h, off, len(p))
	return f.readFromMap(ctx, h, off, p, loan, fillsPages)
}

// readBuffered fills p from the buffer if one unflushed run of bytes covers all of p, and reports whether it did.
// Appended bytes are committed first, because only the commit determines their offset. If that commit fails, reads show
// them at the current end of the file.
func (f *FS) readBuffered(ctx context.Context, n *node, off int64, p []byte, fillsPages bool) (done bool, err error) {
	n.mu.Lock()
	for err == nil && n.file.Appending() {
		n.mu.Unlock()
		if err = f.flushNode(ctx, n, flushOptions{skipRelease: true}); err != nil && ctx.Err() != nil {
			return false, err
		}
		n.mu.Lock()
	}
	defer n.mu.Unlock()

	done = n.file.Read(off, p)
	if done && fillsPages {
		n.file.PagesFilled(off, off+int64(len(p)), writeback.AnyIndex)
	}
	return done, nil
}

// readFromMap fills p from the committed map and this mount's overlay, and returns the number of bytes.
//
// It reads the map again after two kinds of errors. If an extent is missing, a newer change may have replaced it. If
// the extent's peers do not answer, a change that this mount has not applied yet may have added a replica, or a bad
// replica may have been healed meanwhile.
func (f *FS) readFromMap(
	ctx context.Context, h *openHandle, off int64, p []byte, loan *readahead.Loan, fillsPages bool,
) (int, error) {
	n := h.node
	sequence, aheadBytes := h.sequences.NoteRead(off, len(p))
	var lastMap extent.Map
	var unreachableErr error // why lastMap could not be read, if this mount has caught up since

	for try := 0; ; {
		var m extent.Map
		var st meta.Inode
		var viewIndex uint64
		mergeCount := f.mergeCounts.count(n.ino)
		_, err := f.coherence.Read(ctx, coherence.Bytes(n.ino), func(v meta.View) (err error) {
			viewIndex = v.Index()
			m = nil
			if st, err = v.Stat(n.ino); err != nil {
				return err
			}
			m, err = f.mapForRead(v, &st, off, int64(len(p)), aheadBytes)
			return err
		})
		if err != nil {
			return 0, asStale(err)
		}

		if err := f.locks.CheckRead(ctx, &h.locks, &st); err != nil {
			return 0, err
		}

		if err := f.mergePages(ctx, n, viewIndex); err != nil {
			return 0, err
		}

		overlay, err := f.overlayOf(ctx, n, viewIndex, st, off, int64(len(p)))
		if err != nil {
			return 0, err
		}

		// A commit may have moved bytes from the overlay into a state that is newer than the view.
		if mergeCount != f.mergeCounts.count(n.ino) {
			continue // read a newer view
		}

		// The overlay has changes that were overtaken or lost. They must not be mixed with the file's newer bytes.
		if overlay.End > 0 && (f.observeInode(n, st) || h.lossErrors.Broken()) {
			return 0, loss.LostBytesError(n.ino)
		}

		// With an unchanged map, another try would ask the same silent peers. It is worth while only if one of them has
		// answered with a bad or missing replica, which may be healed by now.
		mayBeHealed := errors.Is(unreachableErr, fault.Corrupt) || errors.Is(unreachableErr, fault.NotExist)
		if unreachableErr != nil && !mayBeHealed && len(m) > 0 && slices.EqualFunc(m, lastMap, extent.Extent.Same) {
			f.logReadError(ctx, n, unreachableErr)
			return 0, fault.Wrap("vfs read", unreachableErr)
		}

		length := int(max(0, min(max(st.Size, overlay.End)-off, int64(len(p)))))

		// An earlier try may have left parts in the loan.
		loan.Return()
		if !overlay.Empty() || st.Size < off+int64(length) {
			loan = nil // some of the map's bytes are replaced below
		}

		// Bytes at the two ends that the overlay replaces are not fetched. That is common: the kernel drops a file's
		// pages after each write, so editors often read their own bytes again.
		needed := overlay.Trim(meta.ByteRange{Off: off, End: off + int64(length)})
		err = f.fillWithPriority(ctx, h, sequence, &st, m, needed.Off, p[needed.Off-off:needed.End-off], loan)
		if err == nil {
			if st.Size < off+int64(length) {
				clear(p[max(0, st.Size-off):length]) // the last block may still have truncated bytes
			}
			err = f.applyOverlay(ctx, n.ino, overlay, off, p[:length])
		}

		if err == nil {
			if !h.mode.NoAtime {
				f.atimes.noteFileRead(n, st, viewIndex)
			}
			if fillsPages {
				n.mu.Lock()
				n.file.PagesFilled(off, off+int64(len(p)), viewIndex)
				n.mu.Unlock()
			}
			return length, nil
		}

		// A change that this mount has not applied yet may name another replica.
		if errors.Is(err, fault.Unreachable) && unreachableErr == nil && f.opts.CatchUp(ctx) == nil {
			lastMap = m
			unreachableErr = err
			continue
		}

		// A missing extent may have been replaced since the view. If the new map has the same spans, it is really lost.
		gone := errors.Is(err, fault.NotExist) || errors.Is(err, fault.Damaged)
		if !gone || try >= rereadsMax || (try > 0 && m.SameSpans(lastMap)) {
			f.logReadError(ctx, n, err)
			return 0, fault.Wrap("vfs read", err)
		}
		lastMap = m
		try++
	}
}

// readErrorLogInterval is the shortest time between two log lines about failed reads, because the kernel repeats them
// and sends many at once.
const readErrorLogInterval = time.Second

// logReadError logs why bytes cannot be read. The program only gets an I/O error.
func (f *FS) logReadError(ctx context.Context, n *node, err error) {
	now := int64(f.opts.Boot())
	last := f.lastReadErrorLog.Load()
	if ctx.Err() != nil || (last != 0 && time.Duration(now-last) < readErrorLogInterval) ||
		!f.lastReadErrorLog.CompareAndSwap(last, now) {
		return
	}
	f.opts.Log.Warn("read failed", "ino", n.ino, "err", err)
}

// overlayOf returns the overlay of a range for the view with the index viewIndex, in which the file has the
// attributes st.
func (f *FS) overlayOf(
	ctx context.Context, n *node, viewIndex uint64, st meta.Inode, off, size int64,
) (overlay writeback.ReadOverlay, err error) {
	err = n.waitUntil(ctx, func() (ok bool) {
		overlay, ok = n.file.Overlay(viewIndex, st, off, size)
		return ok
	})
	return overlay, err
}

// fillWithPriority is fillFromMap, and also informs FS.siblings. The read of a small file may start to fetch the next
// files. During the read of a larger one from other peers, no such fetch begins, because the program would wait behind
// it.
func (f *FS) fillWithPriority(
	ctx context.Context, h *openHandle, sequence *readahead.Sequence, st *meta.Inode, m extent.Map, off int64,
	p []byte, loan *readahead.Loan,
) error {
	if st.Size <= siblingSizeMax {
		f.siblings.noteRead(h, st, m)
	} else if len(m) > 0 && f.isRemote(m[0]) {
		f.siblings.largeReadsInFlight.Add(1)
		defer f.siblings.largeReadsInFlight.Add(-1)
	}
	return f.fillFromMap(ctx, h, sequence, m, off, p, loan)
}

// fillFromMap reads [off, off+len(p)) of m into p, several extents at once and holes as zeros. It also starts the
// read-ahead of sequence.
func (f *FS) fillFromMap(
	ctx context.Context, h *openHandle, sequence *readahead.Sequence, m extent.Map, off int64, p []byte,
	loan *readahead.Loan,
) error {
	end := off + int64(len(p))
	var reads []func() error
	filledTo := off

	batched := f.readSmallPieces(ctx, h.node.ino, m, off, p)
	for i, e := range m {
		// Pieces after the range are in the map only for the read-ahead.
		if e.Off >= end {
			break
		}

		from, to := max(e.Off, off), min(e.End(), end)
		if from >= to {
			continue
		}
		if from > filledTo {
			clear(p[filledTo-off : from-off])
		}
		filledTo = to
		if batched != nil && batched[i] {
			continue
		}

		dst := p[from-off : to-off]
		reads = append(reads, func() error { return f.readOrLendExtent(ctx, h.node.ino, e, from, dst, loan) })
	}

	var pusher readahead.Pusher
	if f.opts.Pusher != nil && !h.mode.Uncached {
		pusher = &f.pusher
	}
	f.readAhead.ReadAhead(sequence, h.node.ino, m, meta.ByteRange{Off: off, End: end}, pusher)

	clear(p[filledTo-off:])
	if len(reads) == 1 {
		return reads[0]()
	}
	return inParallel(reads)
}

// inParallel runs fns, at most parallelExtentsMax at a time, and returns the error of one that fails. After an error,
// some of the others may not run.
func inParallel(fns []func() error) error {
	errs := make([]error, parallelExtentsMax)
	var wg sync.WaitGroup
	for k := range min(parallelExtentsMax, len(fns)) {
		wg.Go(func() {
			for i := k; i < len(fns) && errs[k] == nil; i += parallelExtentsMax {
				errs[k] = fns[i]()
			}
		})
	}
	wg.Wait()
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// clearBeyondTail clears the bytes of p, which begins at off, after the last valid byte of e.
func clearBeyondTail(e extent.Extent, off int64, p []byte) {
	if validEnd := e.ValidEnd(); off+int64(len(p)) > validEnd {
		clear(p[max(0, validEnd-off):])
	}
}

// readExtent reads e from file offset off into p.
func (f *FS) readExtent(ctx context.Context, ino meta.Ino, e extent.Extent, off int64, p []byte) error {
	return f.readOrLendExtent(ctx, ino, e, off, p, nil)
}

// readOrLendExtent is readExtent, but may add cached bytes to loan instead of p. loan may be nil. It asks the
// read-ahead cache first, then the cache of siblings, and reads the rest from the peers.
func (f *FS) readOrLendExtent(
	ctx context.Context, ino meta.Ino, e extent.Extent, off int64, p []byte, loan *readahead.Loan,
) error {
	if e.Inline != "" {
		e.CopyInline(off, p)
		return nil
	}

	got, err := f.readAhead.Read(ctx, ino, e, off, p, loan)
	if got == 0 && err == nil {
		got, err = f.siblings.cache.Read(ctx, ino, e, off, p, nil)
	}
	clearBeyondTail(e, off, p[:got])
	if err != nil || got == len(p) {
		return err
	}

	off += int64(got)
	p = p[got:]
	if f.isSmallRead(len(p)) {
		f.readAhead.NoteMiss(ino, e, off)
	}

	// Stores read only whole blocks.
	from, to := extent.Floor(off), extent.Ceil(off+int64(len(p)))
	span := blockstore.Span{
		Extent: e.Span.Extent,
		First:  e.Span.First + uint32((from-e.Off)/blockstore.Size),
		Count:  uint32((to - from) / blockstore.Size),
	}

	buf := p
	if from != off || to != off+int64(len(p)) {
		buf = make([]byte, to-from)
	}

	if err := f.blocks.Read(ctx, span, e.Location, buf); err != nil {
		return err
	}
	copy(p, buf[off-from:])
	clearBeyondTail(e, off, p)
	return nil
}
