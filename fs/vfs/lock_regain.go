package vfs

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/fs/vfs/loss"
	"dfs/net/clock"
	"dfs/net/fault"
)

// Programs may count on locks that the log does not have. Their session may have ended while the machine slept, or the
// mount may have granted them while it was cut off (lock_cutoff.go). Then all locks of the mount are unconfirmed, until
// one meta.Regain has entered them in the log or has failed. Meanwhile requests for locks wait, and so do reads and
// commits that may depend on the locks. It is all or none, because a program may lock one file to protect another.

// Past answers what a mount must know to regain its locks.
type Past interface {
	// SessionEnd returns the log index at which a session ended, and whether its silence was the reason. It returns
	// 0 and false for a session that is forgotten.
	SessionEnd(session uint64) (index uint64, silent bool, err error)
	// CanRegain reports whether the format level allows meta.Regain.
	CanRegain() bool
}

// unconfirmed says why the locks of a mount are unconfirmed. locks.mu guards it.
type unconfirmed struct {
	ended   []uint64            // sessions that have ended since the log had the locks
	shown   map[meta.Ino]uint64 // files that were locked while cut off, and the index of the state at that time
	written []meta.Ino          // the files that were open for writing at the beginning
	changes int                 // counts the additions to ended and shown
	decided chan struct{}
}

// unconfirmLocked makes the locks unconfirmed, if they are not yet. The caller must add the reason.
func (k *locks) unconfirmLocked(written []meta.Ino) *unconfirmed {
	u := k.unconfirmed.Load()
	if u == nil {
		u = &unconfirmed{shown: map[meta.Ino]uint64{}, written: written, decided: make(chan struct{})}
		k.unconfirmed.Store(u)
	}
	u.changes++
	return u
}

// decideLocked lets the waiting calls go on.
func (k *locks) decideLocked() {
	if u := k.unconfirmed.Swap(nil); u != nil {
		close(u.decided)
	}
}

// SessionEnded reports that a session of this mount has ended, and its locks with it. It does not block, and may be
// repeated.
func (f *FS) SessionEnded(session uint64) {
	if f.o.Past == nil {
		f.LoseLocks()
		return
	}
	f.reserved.lose()
	written, k := f.files.openForWriting(), &f.locks
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.restartRequestsLocked(); len(k.files) > 0 {
		u := k.unconfirmLocked(written)
		u.ended = slices.Compact(append(u.ended, session))
	}
}

// awaitConfirmed returns when the locks are no longer unconfirmed. They may be lost then.
func (lk *locker) awaitConfirmed(ctx context.Context) error {
	u := lk.unconfirmed.Load()
	if u == nil {
		return nil
	}
	tick := clock.NewTicker(ctx, statePoll)
	defer tick.Stop()
	for {
		if err := lk.fs.o.CutOff(); err != nil {
			return err
		}
		select {
		case <-u.decided:
			return nil
		case <-tick.C:
		case <-ctx.Done():
			return fault.Because("wait for locks", fault.EndOf(ctx), ctx.Err())
		}
	}
}

// protects reports whether unconfirmed locks may protect the unflushed bytes of a file.
func (k *locks) protects(ino meta.Ino) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	u := k.unconfirmed.Load()
	return u != nil && (len(k.files[ino]) > 0 || slices.Contains(u.written, ino))
}

// mayShow returns nil if a read through h may return the bytes of st.
func (lk *locker) mayShow(ctx context.Context, h *handle, st *meta.Inode) error {
	if lk.unconfirmed.Load() != nil {
		lk.mu.Lock()
		u := lk.unconfirmed.Load()
		waits := u != nil && len(lk.files[st.Ino]) > 0 && st.DataGen > u.shown[st.Ino] &&
			(len(u.ended) > 0 || u.shown[st.Ino] > 0)
		lk.mu.Unlock()
		if waits {
			if err := lk.awaitConfirmed(ctx); err != nil {
				return fault.Because("vfs read", fault.CutOff, err)
			}
		}
	}
	if h.loss.Failed() {
		return lockLost(st.Ino)
	}
	return nil
}

// attempt is one try to regain the locks.
type attempt struct {
	meta.Regain
	ended   []uint64
	changes int
}

// attempt returns the unconfirmed locks, or false if there are none.
func (k *locks) attempt() (c attempt, ok bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	u := k.unconfirmed.Load()
	if u == nil {
		return c, false
	}
	if len(k.files) == 0 || len(u.ended)+len(u.shown) == 0 {
		k.decideLocked()
		return c, false
	}
	c.Since, c.ended, c.changes = math.MaxUint64, slices.Clone(u.ended), u.changes
	for _, index := range u.shown {
		c.Since = min(c.Since, index)
	}
	inos := slices.AppendSeq(slices.Clone(u.written), maps.Keys(k.files))
	slices.Sort(inos)
	for _, ino := range slices.Compact(inos) {
		file := meta.FileLocks{Ino: ino}
		for _, x := range k.files[ino] {
			file.Held, x.logged = append(file.Held, x.table.Held...), true
		}
		c.Files = append(c.Files, file)
	}
	return c, true
}

// RegainLocks decides on unconfirmed locks. Call it regularly, from one goroutine, while the session is open. The
// result lost says why the locks were lost. If the log does not answer, they stay unconfirmed.
func (f *FS) RegainLocks(ctx context.Context) (lost error) {
	if f.locks.unconfirmed.Load() == nil || f.o.CutOff() != nil {
		return nil
	}
	c, ok := f.locks.attempt()
	if !ok {
		return nil
	}
	switch err := f.locks.regain(ctx, &c); {
	case refused(err), errors.Is(err, fault.TooBig), errors.Is(err, fault.Permission):
		f.locks.lose(f.locks.overtakenWriters(&c), c.Since)
		return err
	case err != nil:
		f.o.Log.Info("cannot regain the locks yet", "err", err)
		return nil
	}
	f.o.Log.Info("regained the locks of this machine's programs", "files", len(c.Files))
	f.locks.mu.Lock()
	defer f.locks.mu.Unlock()
	if u := f.locks.unconfirmed.Load(); u != nil && u.changes == c.changes {
		f.locks.decideLocked()
	}
	return nil
}

// regain completes c and proposes it.
func (lk *locker) regain(ctx context.Context, c *attempt) error {
	const op = "regain locks"
	evicted := false
	for i, session := range c.ended {
		index, silent, err := lk.fs.o.Past.SessionEnd(session)
		if err != nil {
			return err
		}
		if i > 0 && index == 0 {
			continue // it was never opened
		}
		// A waiting request gets its lock in the very entry that ends the session.
		c.Since, evicted = min(c.Since, max(index, 1)-1), evicted || !silent
	}
	c.Files = slices.DeleteFunc(c.Files, func(file meta.FileLocks) bool { return lk.wasTemporary(file.Ino) })
	switch {
	case evicted:
		return fault.New(op, fault.Locked, "the session was evicted, or ended long ago or before an update")
	case len(c.Files) > meta.RegainMax:
		return fault.New(op, fault.TooManyLocks, "%d files are locked or open for writing", len(c.Files))
	}
	for _, k := range lk.fs.reserved.kinds() {
		if err := lk.fs.reserved.handOver(ctx, k); err != nil {
			return err
		}
	}
	if err := lk.sendUnlocks(ctx); err != nil {
		return err
	}
	_, err := lk.fs.proposer.ApplyUnder(ctx, lk.fs.session.Load(), c.Regain)
	return err
}

// wasTemporary reports whether a file had no name before the absence, and was deleted because the session ended.
func (lk *locker) wasTemporary(ino meta.Ino) bool {
	n := lk.fs.files.pinExisting(ino)
	if n == nil {
		return false
	}
	defer lk.fs.files.unpin(n)
	return n.nameless.Load() && lk.fs.gone(ino)
}

// overtakenWriters returns the handles through which programs would overwrite newer bytes of another mount. One of c's
// locks may have protected such a file, as those of SQLite protect its write-ahead log.
func (lk *locker) overtakenWriters(c *attempt) map[meta.Ino][]Handle {
	listed := map[meta.Ino]bool{}
	for _, file := range c.Files {
		listed[file.Ino] = true
	}
	found := map[meta.Ino][]Handle{}
	for id, h := range lk.fs.files.writers() {
		var st meta.Inode
		err := lk.fs.newest(func(v meta.View) (err error) {
			st, err = v.Stat(h.n.ino)
			return err
		})
		_, own := lk.fs.sessions.Load(st.Writer)
		if err == nil && !own && st.DataGen > c.Since && listed[st.Ino] && h.overwrites.Load() {
			found[st.Ino] = append(found[st.Ino], id)
		}
	}
	return found
}

// LoseLocks gives up all locks. Their handles fail from now on, and the bytes that were written under them are dropped.
func (f *FS) LoseLocks() { f.locks.lose(map[meta.Ino][]Handle{}, f.fences.now().index) }

// lose is LoseLocks, which also makes the given handles fail. The locks have lasted until the index since.
func (lk *locker) lose(failing map[meta.Ino][]Handle, since uint64) {
	for _, k := range lk.fs.reserved.kinds() {
		lk.queueUnlock(unreserve(k))
	}
	lk.fs.reserved.lose()
	overtaken, mapped := slices.Collect(maps.Keys(failing)), map[meta.Ino][]Handle{}
	lk.addMappedWriters(mapped)
	maps.Copy(failing, mapped)
	dropping := slices.Collect(maps.Keys(mapped))
	var raised []*fence
	lk.mu.Lock()
	for _, a := range lk.requests { // first, or an unlock below could grant one
		lk.unlocks = append(lk.unlocks, meta.Unlock{Ino: a.ino, Owner: a.lock.Owner.ID, Cancel: a.id})
	}
	lk.restartRequestsLocked()
	for ino, owners := range lk.files {
		for o, x := range owners {
			failing[ino] = slices.AppendSeq(failing[ino], maps.Keys(x.through))
			raised = append(raised, lk.fs.fences.raise(ino, x, since)...)
			if x.writable {
				dropping = append(dropping, ino)
			}
			// The session may live, and have some of the locks.
			lk.unlocks = append(lk.unlocks, meta.Unlock{Ino: ino, Owner: o.id, Whole: o.whole, End: lock.EndOfAll})
		}
	}
	lk.mu.Unlock()
	for _, handles := range failing {
		lk.fs.files.failHandles(handles)
	}
	for _, ino := range dropping {
		lk.fs.dropUnflushed(ino)
	}
	for _, ino := range overtaken { // it may be a document that no lock has protected
		lk.fs.files.withNode(ino, func(n *node) { n.file.MarkOvertaken() })
	}
	lk.fs.fences.stopWriters(raised)
	lk.mu.Lock()
	defer lk.mu.Unlock()
	lk.restartRequestsLocked()
	for ino := range failing {
		for _, x := range lk.files[ino] {
			lk.unrecord(x)
		}
		delete(lk.files, ino)
		lk.dirs.set(ino, false)
	}
	lk.decideLocked()
}

// dropUnflushed drops the bytes that were written to a file under locks that have ended.
func (f *FS) dropUnflushed(ino meta.Ino) {
	n := f.files.pinExisting(ino)
	if n == nil {
		return
	}
	defer f.files.unpin(n)
	f.lockNode(n)
	dropped := n.file.LoseLocks(lockLost(ino))
	if dropped {
		f.losses.Record(ino, loss.NextSync, nil)
		n.progress.Send()
	}
	f.unlockNode(n)
	if dropped {
		f.breakHandles(ino)
		f.reportDropped(ino, "the locks under which they were written have ended")
	}
}
