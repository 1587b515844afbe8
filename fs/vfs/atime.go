package vfs

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// A read updates a file's atime as with the mount option relatime: only if the old atime is not later than the file's
// last change, or is a day old. This mount shows the new atime at once. Other mounts learn of it a moment later, from
// one op with the atimes of many files. Reads from the kernel's cache update no atime.

const (
	atimeAgeMax      = 24 * time.Hour // a read always changes an older atime
	pendingAtimesMax = 4 * meta.ListMax
)

// pendingAtimes has the atimes that reads on this mount have set, and that are not committed yet.
type pendingAtimes struct {
	fs *FS

	nonEmpty atomic.Bool // times is not empty
	mu       sync.Mutex
	// times has at most pendingAtimesMax entries. Beyond that, reads are not recorded until there is room.
	times    map[meta.Ino]meta.Time
	inFlight map[meta.Ino]bool // the inodes whose times are being sent
	sendDone chan struct{}     // closed when those times are committed; nil: nothing is being sent
}

// applyTo sets the atime in st if the inode was read later.
func (a *pendingAtimes) applyTo(st *meta.Inode) {
	if !a.nonEmpty.Load() {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if t, found := a.times[st.Ino]; found && t > st.Atime {
		st.Atime = t
	}
}

// forget drops the recorded time of ino, because its atime is about to be set. If the time is being sent, it waits for
// that op.
func (a *pendingAtimes) forget(ctx context.Context, ino meta.Ino) error {
	if !a.nonEmpty.Load() {
		return nil
	}

	a.mu.Lock()
	delete(a.times, ino)
	sent := a.sendDone
	if !a.inFlight[ino] {
		sent = nil
	}
	a.mu.Unlock()

	if sent == nil {
		return nil
	}
	select {
	case <-sent:
		return nil
	case <-ctx.Done():
		return fault.WrapKind("vfs set times", fault.Timeout, ctx.Err())
	}
}

// needsAtimeUpdate reports whether a read at now changes an atime.
func needsAtimeUpdate(atime, mtime, ctime, now meta.Time) bool {
	return atime <= mtime || atime <= ctime || now-atime >= meta.Time(atimeAgeMax)
}

// noteRead records a new atime for st if the rules of relatime ask for one. st must include all changes of this mount.
func (a *pendingAtimes) noteRead(st *meta.Inode) {
	now := a.fs.now()
	if !needsAtimeUpdate(st.Atime, st.Mtime, st.Ctime, now) || st.Ino.InSnapshot() || a.fs.Writable() != nil {
		return
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	t, found := a.times[st.Ino]
	if (found && !needsAtimeUpdate(t, st.Mtime, st.Ctime, now)) || (!found && len(a.times) >= pendingAtimesMax) {
		return
	}

	if a.times == nil {
		a.times = map[meta.Ino]meta.Time{}
	}
	a.times[st.Ino] = now
	a.nonEmpty.Store(true)
}

// noteFileRead is like noteRead, for a file whose attributes are st in the view with the given index.
func (a *pendingAtimes) noteFileRead(n *node, st meta.Inode, viewIndex uint64) {
	n.mu.Lock()
	n.file.Stat(viewIndex, &st)
	n.mu.Unlock()
	a.noteRead(&st)
}

// noteBufferRead is like noteRead, for a file that was read from the buffer. It reads the state only once after each
// write.
func (a *pendingAtimes) noteBufferRead(n *node) {
	n.mu.Lock()
	lastWrite := n.file.LastWriteTime()
	alreadyRecorded := lastWrite != 0 && n.lastRead > lastWrite
	n.mu.Unlock()
	if alreadyRecorded {
		return
	}

	st, err := a.fs.localAttrs(noWait, n)
	if err != nil {
		return
	}

	a.noteRead(&st)
	n.mu.Lock()
	n.lastRead = a.fs.now()
	n.mu.Unlock()
}

// send commits the recorded times, in one op for delegated inodes and one for others.
func (a *pendingAtimes) send() {
	ops := a.takeOps()
	if ops == nil {
		return
	}

	ctx, cancel := context.WithTimeout(a.fs.backgroundCtx, a.fs.opts.Stretch(a.fs.opts.FlushTimeout))
	defer cancel()
	for _, op := range ops {
		if len(op.Inos) > 0 {
			_, _ = a.fs.store.Apply(ctx, op) // a lost atime breaks no promise
		}
	}

	// A time that a later read has replaced meanwhile stays, and is sent next time.
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, op := range ops {
		for i, ino := range op.Inos {
			// A reader with an older view would miss a time that leaves the table, so the count makes it read again.
			if a.times[ino] == op.Times[i] {
				a.fs.mergeCounts.increment(ino)
				delete(a.times, ino)
			}
		}
	}

	a.nonEmpty.Store(len(a.times) > 0)
	close(a.sendDone)
	a.inFlight = nil
	a.sendDone = nil
}

// takeOps returns the two ops for send, either of which may be empty. It returns nil if there are no times, if others
// are being sent, or if this peer is cut off.
func (a *pendingAtimes) takeOps() []meta.SetAccessTimes {
	if !a.nonEmpty.Load() || a.fs.opts.CutOff() != nil {
		return nil
	}

	batch := a.takeTimes()
	ops := make([]meta.SetAccessTimes, 2)
	for ino, t := range batch {
		if a.fs.Unflushed(ino) { // its commit may set an atime from before the read
			continue
		}
		op := &ops[0]
		if a.fs.delegations != nil && a.fs.delegations.Delegated(ino) {
			op = &ops[1]
		}
		op.Inos = append(op.Inos, ino)
		op.Times = append(op.Times, t)
	}

	if batch == nil {
		return nil
	}
	return ops
}

// takeTimes returns up to meta.ListMax times, and marks them as in flight. It returns nil if there are none, or if an
// earlier batch is still in flight.
func (a *pendingAtimes) takeTimes() map[meta.Ino]meta.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.sendDone != nil || len(a.times) == 0 {
		return nil
	}

	batch := map[meta.Ino]meta.Time{}
	a.inFlight = map[meta.Ino]bool{}
	a.sendDone = make(chan struct{})
	for ino, t := range a.times {
		if len(batch) == meta.ListMax {
			break
		}
		batch[ino] = t
		a.inFlight[ino] = true
	}
	return batch
}
