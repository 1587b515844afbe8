package segment

import (
	"time"

	"dfs/blockstore/disk"
)

const (
	sliceTime          = 12 * time.Millisecond // the disk should take this long for a slice
	sliceMin           = 128 << 10
	sliceFirst         = 1 << 20
	fastDiskSliceBytes = 6 << 20 // 500 MiB a second
	sliceMax           = 16 << 20
	bunchingFactor     = 4                      // see adjustSlice
	significantWaitMin = 500 * time.Microsecond // after a shorter wait, the disk had probably finished earlier
)

// writePacer keeps the queue of the disk short, because a sync of the log waits behind it, and all mounts wait for that
// sync. Bulk records are written in slices, and a slow disk has two slices to write at most. appendMu guards it.
type writePacer struct {
	sliceBytes     int64            // bytes; see adjustSlice
	queue          []writebackRange // oldest first
	queuedBytes    int64            // their bytes
	lastFinishedAt time.Time        // when a wait last saw a range finish
	lastRangeTime  time.Duration    // the time of the last range
}

// writebackRange is a range of the last segment that the disk may still be writing.
type writebackRange struct {
	off, n    int64
	startedAt time.Time
}

// writePaced writes parts, which have size bytes, at the end of the last segment. It cannot give them to the page cache
// all at once: any sync of the segment would then queue them all.
func (s *Store) writePaced(f disk.WritebackWaiter, at, size int64, parts [][]byte) error {
	p := &s.pacer
	for end := at + size; at < end; {
		to := min(end, roundDownToPage(at+p.sliceBytes))
		if err := p.makeRoom(f, to-at); err != nil {
			return s.fail(err) // like a failed sync
		}
		var slice [][]byte
		slice, parts = cutParts(parts, to-at)
		if err := f.WriteAll(at, slice...); err != nil {
			return err
		}
		if off, n := startWriteback(f, at, to); n > 0 {
			p.queue = append(p.queue, writebackRange{off, n, time.Now()})
			p.queuedBytes += n
		}
		at = to
	}
	return nil
}

// queueBytesMax returns the most bytes in the queue. A fast disk needs a deep queue for its full rate, and soon empties
// it.
func (p *writePacer) queueBytesMax() int64 {
	if p.sliceBytes >= fastDiskSliceBytes {
		return 8 * p.sliceBytes
	}
	return 2 * p.sliceBytes
}

// makeRoom waits until the queue has room for n bytes. One range always stays, so that the disk never runs dry.
func (p *writePacer) makeRoom(f disk.WritebackWaiter, n int64) error {
	for len(p.queue) > 1 && p.queuedBytes+n > p.queueBytesMax() {
		oldest := p.queue[0]
		p.queue = p.queue[1:]
		p.queuedBytes -= oldest.n
		waitStart := time.Now()
		if err := f.AwaitWriteback(oldest.off, oldest.n); err != nil {
			return err
		}
		p.adjustSlice(oldest, waitStart, time.Now())
	}
	return nil
}

// adjustSlice adjusts the slice after a wait for the range done. It counts only the time since the range before it was
// finished.
//
// Behind the requests of other programs, ranges finish in bunches: the first one seems slow, and the next one fast.
// Holding back would then only give the disk away. So a slice may take a part of the time that the first one has lost.
func (p *writePacer) adjustSlice(done writebackRange, waitStart, now time.Time) {
	took := min(now.Sub(done.startedAt), now.Sub(p.lastFinishedAt))
	waited := now.Sub(waitStart) >= significantWaitMin
	limit := max(sliceTime, p.lastRangeTime/bunchingFactor)
	p.lastRangeTime = took
	switch {
	case took < limit*time.Duration(done.n)/time.Duration(p.sliceBytes):
		p.sliceBytes = min(p.sliceBytes+p.sliceBytes/4, sliceMax)
	case waited:
		p.sliceBytes = max(p.sliceBytes-p.sliceBytes/10, sliceMin)
	}
	if waited {
		p.lastFinishedAt = now
	}
}

// cutParts divides parts after n bytes. It may change the slice parts, but no bytes.
func cutParts(parts [][]byte, n int64) (front, back [][]byte) {
	for i, p := range parts {
		if n < int64(len(p)) {
			parts[i] = p[n:]
			return append(parts[:i:i], p[:n]), parts[i:]
		}
		n -= int64(len(p))
	}
	return parts, nil
}
