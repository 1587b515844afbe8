package vfs

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs/meta"
)

const (
	delayAfter   = 100 * time.Millisecond // delay between the close of a file and its flush
	delayWorkers = 8                      // goroutines that carry out delayed flushes
	delayFiles   = 64                     // files that a worker flushes together
	delayBytes   = 1 << 20                // maximum bytes that a worker flushes together; a larger file goes alone
	delayShare   = 4                      // flushes start at once if the buffers exceed 1/delayShare of their limit
)

// delayedFlushes is the queue of closed files that must be flushed, in the order of their closes.
type delayedFlushes struct {
	mu      sync.Mutex
	nodes   []closedFile
	workers int
	wanted  time.Time // files that were closed before this time are flushed now
	// stuck is set if a file that was restored from the journal after a crash could not be flushed. The replay of the
	// journal (FS.Redo) then no longer waits for flushes.
	stuck atomic.Bool
	off   atomic.Int32 // callers of FS.WriteThrough
}

func (d *delayedFlushes) any() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.nodes) > 0
}

// closedFile is an entry of delayedFlushes.
type closedFile struct {
	*node // pinned
	at    time.Time
	slot  uint64 // the place of its commit in the queue of ops; see Delegations.ReserveSlot
}

// inNewDir reports whether n is a delegated file in a delegated directory that this mount has created. The close of
// such a file need not commit it; see Delegations.InNewDir.
func (f *FS) inNewDir(n *node) bool { return f.delegations != nil && f.delegations.InNewDir(n.ino) }

// delay writes a closed file to the journal and queues its flush. It returns false if the caller must flush the file
// now. The flush of a file with locks (flock, fcntl) is never delayed. If this mount lost the locks, it would drop the
// file's uncommitted bytes, although close had already reported success for them.
func (f *FS) delay(n *node) bool {
	if f.o.Journal == nil || !f.inNewDir(n) || f.locks.any(n.ino) || f.flushesInline(n) || f.nearlyFull(n.ino) {
		return false
	}
	at := f.lockNode(n)
	delayed := f.delayed.off.Load() == 0 && n.file.Delay(at) && f.writeRecords(n)
	add := delayed && n.file.Queue()
	c := closedFile{node: n, at: f.o.Now()}
	if add {
		c.slot = f.delegations.ReserveSlot(n.ino) // under the node's lock, so that no flush begins first
	}
	f.unlockNode(n)
	switch {
	case !delayed:
		return false // the journal lacks the changes, so the caller must flush them
	case !add:
		// The file is queued already, or has no changes. But the caller must flush if the delegation has ended
		// meanwhile, as after a lost lease.
		return f.inNewDir(n)
	}
	f.mu.Lock()
	n.refs++
	f.mu.Unlock()
	f.delayed.mu.Lock()
	f.delayed.nodes = append(f.delayed.nodes, c)
	f.delayed.mu.Unlock()
	if f.dirty.Load() > f.o.DirtyBytes/delayShare {
		f.flushDelayed()
	}
	return f.inNewDir(n)
}

// flushDelayed starts workers for the delayed flushes that are due.
func (f *FS) flushDelayed() {
	for {
		f.delayed.mu.Lock()
		start := f.delayed.workers < delayWorkers && len(f.delayed.nodes) > f.delayed.workers*delayFiles &&
			f.due(f.delayed.nodes[0], delayAfter)
		if start {
			f.delayed.workers++
		}
		f.delayed.mu.Unlock()
		if !start {
			return
		}
		if !f.tasks.start(f.delayedWorker) {
			f.delayedWorker()
		}
	}
}

// due reports whether c must be flushed now: c has waited for the given delay, memory is short, or FlushClosed was
// called after its close. The caller holds f.delayed.mu.
func (f *FS) due(c closedFile, delay time.Duration) bool {
	return f.dirty.Load() > f.o.DirtyBytes/delayShare || f.o.Now().Sub(c.at) >= delay || !c.at.After(f.delayed.wanted)
}

// FlushClosed starts all delayed flushes now. It is called when an operation cannot proceed before these flushes have
// ended.
func (f *FS) FlushClosed() {
	f.delayed.mu.Lock()
	f.delayed.wanted = f.o.Now()
	f.delayed.mu.Unlock()
	f.tasks.start(f.flushDelayed) // does nothing once FS.Run has ended; all files are flushed by then
}

// delayedWorker carries out delayed flushes, many at a time, until none is due.
func (f *FS) delayedWorker() {
	for {
		files := f.takeDelayed()
		if len(files) == 0 {
			return
		}
		f.flushTogether(context.Background(), files) // FS.Run retries the flushes that fail
		for _, c := range files {
			f.delegations.FreeSlot(c.ino, c.slot)
			f.unpin(c.node)
		}
	}
}

// takeDelayed takes the worker's next files from the queue. If no file is due, the worker must end, and takeDelayed
// lowers the number of workers.
func (f *FS) takeDelayed() (files []closedFile) {
	f.delayed.mu.Lock()
	defer f.delayed.mu.Unlock()
	bytes := int64(0)
	more := len(f.delayed.nodes) > 0 && f.due(f.delayed.nodes[0], delayAfter)
	for more && len(files) < delayFiles {
		c := f.delayed.nodes[0]
		n := c.node
		n.mu.Lock()
		cost := n.file.Cost()
		take := len(files) == 0 || bytes+cost <= delayBytes
		if take {
			n.file.Dequeue()
		}
		n.mu.Unlock()
		if !take {
			break
		}
		bytes += cost
		files, f.delayed.nodes = append(files, c), f.delayed.nodes[1:]
		// Also take files that have waited for half of the delay, to make the batch larger.
		more = len(f.delayed.nodes) > 0 && f.due(f.delayed.nodes[0], delayAfter/2)
	}
	if len(files) == 0 {
		f.delayed.workers--
	}
	return files
}

// discard drops the bytes of a file that has no name, is not in the trash and is not open. It reports whether it did.
func (f *FS) discard(n *node) bool {
	var st meta.Inode
	err := f.newest(func(v meta.View) (err error) {
		st, err = v.Stat(n.ino)
		return err
	})
	if err != nil || !st.Orphan() || f.removedByOthers(n.ino) || !n.tryTurn() {
		return false
	}
	defer n.endTurn()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lockNode(n)
	defer f.unlockNode(n)
	return n.refs <= 1 && n.file.Discard()
}
