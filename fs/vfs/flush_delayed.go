package vfs

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// With write-back caching, a close only writes the file's bytes to the journal. Workers flush such files a moment
// later, many at a time, so that they share their requests to the peers (flush_batch.go).

const (
	flushDelay      = 100 * time.Millisecond // delay between the close of a file and its flush
	delayWorkersMax = 8                      // goroutines that carry out delayed flushes
	batchFilesMax   = 64                     // files that a worker flushes together
	batchBytesMax   = 32 << 20               // maximum bytes that a worker flushes together; a larger file goes alone
	// Flushes start at once if the buffers exceed 1/eagerFlushDivisor of their limit.
	eagerFlushDivisor = 4
)

// delayedFlushes is the queue of closed files that must be flushed, in the order of their closes.
type delayedFlushes struct {
	fs      *FS
	backlog flushBacklog

	mu          sync.Mutex
	queue       []closedFile
	workers     int       // running calls of runWorker
	flushBefore time.Time // files that were closed before this time are flushed now
	// replayFlushFailed is set if a file that was restored from the journal after a crash could not be flushed. The
	// replay of the journal (FS.Redo) then no longer waits for flushes.
	replayFlushFailed atomic.Bool
}

func (d *delayedFlushes) hasQueued() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.queue) > 0
}

// closedFile is an entry of delayedFlushes.
type closedFile struct {
	*node        // pinned
	closedAt     time.Time
	slot         uint64 // the place of its commit in the queue of ops; see Delegations.ReserveSlot
	backlogEntry *backlogEntry
}

// hasWriteBack reports whether the close of n need not commit it; see Delegations.HasWriteBack.
func (f *FS) hasWriteBack(n *node) bool {
	return f.delegations != nil && f.delegations.HasWriteBack(n.ino)
}

// add writes a closed file to the journal and queues its flush. It returns false if the caller must flush the file
// now. The flush of a file that locks (flock, fcntl) protect is never delayed. If this mount lost the locks, the
// uncommitted bytes might never reach the file, although close had already reported success for them.
func (d *delayedFlushes) add(n *node) bool {
	// The close must also flush a file that fits into its inode, since a delay would save nothing, and on a nearly full
	// drive, so that it can report ENOSPC.
	if d.fs.opts.Journal == nil || !d.fs.hasWriteBack(n) || d.fs.locks.MayDrop(n.ino) || d.fs.flushesInline(n) ||
		d.fs.isNearlyFull(n.ino) {
		return false
	}

	event := d.fs.lockNode(n)
	// A small file behind an oversized one is flushed at once, because its close would have to wait anyway.
	overtakes := n.file.AtRisk() && d.backlog.shouldOvertake(n.file.Cost())
	delayed := !d.fs.isWriteThrough() && !overtakes && n.file.DelayFlush(event) &&
		d.fs.writeJournalRecords(n)
	enqueue := delayed && n.file.QueueDelayed()
	closed := closedFile{node: n, closedAt: d.fs.opts.Now()}
	if enqueue {
		closed.slot = d.fs.delegations.ReserveSlot(n.ino) // under the node's lock, so that no flush begins first
		closed.backlogEntry = d.backlog.add(n, n.file.Cost(), closed.closedAt)
	} else if delayed {
		d.backlog.resize(n, n.file.Cost())
	}
	d.fs.unlockNode(n)

	switch {
	case !delayed:
		return false // the journal lacks the changes, so the caller must flush them
	case !enqueue:
		// The file is queued already, or has no changes. But the caller must flush if the delegation has ended
		// meanwhile, as after a lost lease.
		return d.fs.hasWriteBack(n)
	}

	// The queue pins the node until a worker has flushed it.
	d.fs.files.mu.Lock()
	n.pins++
	d.fs.files.mu.Unlock()

	d.mu.Lock()
	d.queue = append(d.queue, closed)
	d.mu.Unlock()
	if d.isUnderPressure() {
		d.flushDue()
	}

	// The delegation may have ended since the first check. Then the caller must flush after all.
	return d.fs.hasWriteBack(n)
}

// awaitBacklog returns when the delayed flush of n has ended, or is likely to end within a second.
func (d *delayedFlushes) awaitBacklog(ctx context.Context, n *node) error {
	for {
		shrunk := d.backlog.closeBlocker(n, d.fs.opts.Now())
		if shrunk == nil {
			return nil
		}
		d.startWorker(0) // the queue does not grow while programs wait
		if err := await(ctx, shrunk); err != nil {
			return err
		}
	}
}

// isUnderPressure reports whether memory or the room in the backlog is getting short.
func (d *delayedFlushes) isUnderPressure() bool {
	return d.fs.bufferedBytes() > d.fs.opts.DirtyBytes/eagerFlushDivisor || d.backlog.isHalfFull()
}

// flushDue starts workers for the delayed flushes that are due.
func (d *delayedFlushes) flushDue() {
	for d.startWorker(batchFilesMax) {
	}
}

// startWorker starts a worker if a flush is due, and the queue has more than filesPerWorker files for each running one.
func (d *delayedFlushes) startWorker(filesPerWorker int) bool {
	d.mu.Lock()
	start := d.workers < delayWorkersMax && len(d.queue) > d.workers*filesPerWorker && d.isDue(d.queue[0], flushDelay)
	if start {
		d.workers++
	}
	d.mu.Unlock()

	if start {
		d.fs.background.run(d.runWorker)
	}
	return start
}

// isDue reports whether c must be flushed now: c has waited for the given delay, room is short, or FlushClosed was
// called after its close. The caller holds d.mu.
func (d *delayedFlushes) isDue(c closedFile, delay time.Duration) bool {
	return d.isUnderPressure() || d.fs.opts.Now().Sub(c.closedAt) >= delay || !c.closedAt.After(d.flushBefore)
}

// FlushClosed starts all delayed flushes now. It is called when an operation cannot proceed before these flushes have
// ended.
func (f *FS) FlushClosed() {
	f.delayedFlushes.mu.Lock()
	f.delayedFlushes.flushBefore = f.opts.Now()
	f.delayedFlushes.mu.Unlock()
	f.background.start(f.delayedFlushes.flushDue) // does nothing once FS.Run has ended; all files are flushed by then
}

// runWorker carries out delayed flushes, many at a time, until none is due.
func (d *delayedFlushes) runWorker() {
	for {
		files := d.takeBatch()
		if len(files) == 0 {
			return
		}

		d.fs.flushBatch(context.Background(), files) // FS.Run retries the flushes that fail
		for _, c := range files {
			d.fs.delegations.FreeSlot(c.ino, c.slot)
			c.mu.Lock()

			// Bytes that were not stored must not count in the measured rate.
			if c.file.Failing() {
				d.backlog.resize(c.node, 0)
			}
			c.mu.Unlock()
			d.fs.files.unpin(c.node)
		}

		d.backlog.noteFlushed(files, d.fs.opts.Now())
	}
}

// takeBatch takes the worker's next files from the queue. If no file is due, the worker must end, and takeBatch
// lowers the number of workers.
func (d *delayedFlushes) takeBatch() (files []closedFile) {
	d.mu.Lock()
	defer d.mu.Unlock()

	bytes := int64(0)
	more := len(d.queue) > 0 && d.isDue(d.queue[0], flushDelay)
	for more && len(files) < batchFilesMax {
		c := d.queue[0]
		n := c.node

		n.mu.Lock()
		cost := n.file.Cost()
		oversized := d.backlog.isOversized(cost) // files that are flushed together wait for the slowest
		take := len(files) == 0 || (!oversized && bytes+cost <= batchBytesMax)
		if take {
			n.file.DequeueDelayed()
		}
		n.mu.Unlock()

		if !take {
			break
		}
		bytes += cost
		files = append(files, c)
		d.queue = d.queue[1:]
		// Also take files that have waited for half of the delay, to make the batch larger.
		more = !oversized && len(d.queue) > 0 && d.isDue(d.queue[0], flushDelay/2)
	}

	if len(files) == 0 {
		d.workers--
	}
	return files
}
