package vfs

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// Unlock flushes the file, and then gives up the locks that l's owner has on l's bytes. It is no error if there are
// none, or if the log learns of it only later. If the flush fails, Unlock returns its error but gives up the locks all
// the same. The handle of a range lock then fails for good, because SQLite would go on counting on that lock.
func (f *FS) Unlock(ctx context.Context, id Handle, l lock.Lock) error {
	h, err := f.locks.lockable(id)
	if err != nil {
		return err
	}
	o := ownerOf{l.Owner.ID, l.Whole}
	onlyReads := f.locks.grantsOffline() && !f.locks.holdsAny(h.n.ino, o, isExclusive)
	err = f.locks.unlock(ctx, h.n, o, l.From, l.End)
	if onlyReads && errors.Is(err, fault.ReadOnly) { // the unflushed bytes are older than its lock
		return nil
	}
	if err != nil && !l.Whole {
		f.files.failHandles([]Handle{id})
	}
	return err
}

// Closed records that owner has closed a descriptor of the handle's file. As POSIX demands, all its range locks on the
// file end.
func (f *FS) Closed(ctx context.Context, id Handle, owner uint64) error {
	h, err := f.files.handle(id)
	if err != nil || h.n == nil || !f.locks.has(h.n.ino, ownerOf{id: owner}) {
		return err
	}
	return f.locks.unlock(ctx, h.n, ownerOf{id: owner}, 0, lock.EndOfAll)
}

// unlock gives up the locks that an owner has on the bytes [from, end) of n.
func (lk *locker) unlock(ctx context.Context, n *node, o ownerOf, from, end uint64) error {
	seen, has := lk.state(n.ino, o)
	if !has {
		return nil
	}
	data, flushErr := lk.flushMappedData(ctx, n.ino, o, from, end)
	flushErr = cmp.Or(flushErr, lk.publishFor(ctx, n, o, end))
	unfinished := cmp.Or(lk.leaveSection(ctx, n.ino, o, from, end), flushErr)
	if unfinished != nil && ctx.Err() != nil { // the program is dying: keep the lock until the flushes have ended
		lk.beginUnlock(holder{n.ino, o})
		lk.fs.background(n, func(ctx context.Context) {
			defer lk.endUnlock(holder{n.ino, o})
			if err := lk.unlock(ctx, n, o, from, end); err != nil {
				lk.fs.o.Log.Info("cannot give up the lock of a dead program yet", "ino", n.ino, "err", err)
			}
		})
		return flushErr
	}
	if flushErr != nil && lk.holdsAny(n.ino, o, isExclusive) {
		lk.fs.dropUnclosed(n.ino)
	}
	op := meta.Unlock{Ino: n.ino, Owner: o.id, Whole: o.whole, From: from, End: end}
	logged := lk.release(n.ino, o, from, end)
	if flushErr != nil && len(data) > 0 && !lk.present(n.ino) {
		lk.fs.dropUnclosed(append(data, n.ino)...)
	}
	if !logged {
		return flushErr
	}
	err := lk.awaitConfirmed(ctx) // a Regain that is on its way may have these locks
	if err == nil {
		err = lk.applyUnlock(ctx, op)
	}
	if refused(err) {
		return err
	}
	if err != nil {
		if lk.queueUnlock(op); flushErr == nil && lk.grantsOffline() {
			lk.queuedAll(n.ino, o)
		}
		return flushErr
	}
	t, err := lk.table(n.ino)
	if err == nil && !t.Holds(lock.Owner{Session: lk.fs.session.Load(), ID: o.id}, o.whole) {
		lk.holdsNothing(n.ino, o, seen)
	}
	return flushErr
}

// applyUnlock applies op where its locks are: here or in the log.
func (lk *locker) applyUnlock(ctx context.Context, op meta.Unlock) (err error) {
	send := func() { _, err = lk.fs.proposer.ApplyUnreleased(ctx, op) }
	if op.Cancel != 0 || op.Owner == lock.Reservation {
		send()
		return err
	}
	for !lk.fs.reserved.unlessReserved(lockKind{op.Ino, op.Whole}, send) {
		if here, err := lk.fs.reserved.unlock(ctx, op); here || err != nil {
			return err
		}
	}
	return err
}

// closeLocks gives up the locks that were taken through a closed handle: flocks, locks of the open file, and those of a
// process whose close was not reported (see Opened.NoFlush). That may be long after the close. A process that has since
// locked the file through another handle keeps all its locks.
func (lk *locker) closeLocks(id Handle, h *handle) {
	for _, o := range lk.closeHandle(h.n.ino, id) {
		ctx, cancel := context.WithTimeout(context.Background(), lk.fs.o.Stretch(lk.fs.o.FlushTimeout))
		if err := lk.unlock(ctx, h.n, o, 0, lock.EndOfAll); err != nil {
			lk.fs.o.Log.Info("cannot give up the locks of a closed file yet", "ino", h.n.ino, "err", err)
		}
		cancel()
		lk.endUnlock(holder{h.n.ino, o})
	}
}

// cancel withdraws a request that may or may not have been granted. As fcntl(2) demands, the owner keeps the locks
// that it had before. If the request has made them exclusive, they stay exclusive. If it may have made an exclusive
// lock shared, another program may have got a shared lock meanwhile. In that case the owner's handles fail.
func (lk *locker) cancel(a *lockRequest) {
	lk.queueUnlock(meta.Unlock{Ino: a.ino, Owner: a.lock.Owner.ID, Whole: a.lock.Whole, Cancel: a.id})
	keep := a.held
	if !a.lock.Write && slices.ContainsFunc(keep, isExclusive) {
		lk.failOwner(holder{a.ino, ownerOf{a.lock.Owner.ID, a.lock.Whole}})
		keep = nil
	}
	giveUp := func(from, end uint64) {
		if from < end {
			lk.queueUnlock(meta.Unlock{Ino: a.ino, Owner: a.lock.Owner.ID, Whole: a.lock.Whole, From: from, End: end})
		}
	}
	from := a.lock.From
	for _, l := range keep {
		giveUp(from, l.From)
		from = l.End
	}
	giveUp(from, a.lock.End)
}

// queueUnlock queues op for Run, which repeats it until the log takes it.
func (lk *locker) queueUnlock(op meta.Unlock) {
	lk.mu.Lock()
	defer lk.mu.Unlock()
	if !slices.Contains(lk.unlocks[min(1, len(lk.unlocks)):], op) { // the first may have been sent
		lk.unlocks = append(lk.unlocks, op)
	}
}

// sendQueuedUnlocks sends the queued unlocks unless somebody is doing so or the mount is cut off.
func (lk *locker) sendQueuedUnlocks() {
	if lk.fs.o.CutOff() == nil && len(lk.sending) == 0 {
		_ = lk.sendUnlocks(context.Background()) // Run tries again
	}
}

// sendUnlocks sends the queued unlocks in order. An unlock that fails stays in the queue.
func (lk *locker) sendUnlocks(ctx context.Context) error {
	select {
	case lk.sending <- struct{}{}:
		defer func() { <-lk.sending }()
	case <-ctx.Done():
		return fault.Because("vfs lock", fault.EndOf(ctx), ctx.Err())
	}
	for {
		lk.mu.Lock()
		if len(lk.unlocks) == 0 {
			lk.mu.Unlock()
			return nil
		}
		op := lk.unlocks[0]
		lk.mu.Unlock()
		ctx, cancel := context.WithTimeout(ctx, lk.fs.o.Stretch(lockTry))
		err := lk.applyUnlock(ctx, op)
		cancel()
		if err != nil && !refused(err) {
			return err
		}
		lk.mu.Lock()
		lk.unlocks = lk.unlocks[1:]
		lk.mu.Unlock()
	}
}
