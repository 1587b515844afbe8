package vfs

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"dfs/fs/coherence"
	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// Locks of programs on files (fs/lock) are part of the metadata. Each peer decides who has a lock, and who waits, when
// it applies the log, so all peers decide alike. Taking a free lock costs one round of the log. So does giving it up.
// Asking who holds it needs a majority's answer, but no entry. A waiting request costs one round when it begins. It
// ends as soon as the op that grants it is applied here.
//
// Whoever gets a lock sees what others wrote while they held it. Before this mount gives up a lock, or turns an
// exclusive one into a shared one, it flushes the file and waits until every mount sees the bytes. Before a lock is
// granted here, this mount's kernel drops everything older than the grant.
//
// A file that is delegated to this mount is not flushed with an unlock: another mount that looks at it recalls the
// delegation first.
//
// If the flush of an unlock fails, the bytes that the lock has protected are dropped. A later flush would write them
// over those of the next holder.
//
// The locks of a session end with the session. Programs may outlive it, if the daemon was frozen or cut off. The mount
// then tries to regain their locks (lock_regain.go). If that fails, unflushed bytes that were written under the locks
// are dropped, and the handles through which the locks were taken fail with fault.Ended. The holders of exclusive
// locks are also kept from the files around them (fence.go).

const (
	// conflictAgain is the pause before a second try of a flock that conflicts with another program of this mount. That
	// program may already have closed the file. But its lock ends only with the kernel's RELEASE request, which comes
	// after close has returned.
	conflictAgain = 10 * time.Millisecond
	// lockTry is the time limit of lock ops for which no program waits, such as the withdrawal of a request.
	lockTry = 10 * time.Second
	// lockRepeats limits the repetitions of a refused request whose range then turns out to be free.
	lockRepeats = 3
)

// locker takes and frees the file locks of this mount through the log, and regains them after an absence.
type locker struct {
	locks
	fs *FS
}

// Lock takes a lock on the handle's file for l.Owner.ID in this mount's session. With wait it waits until the lock is
// granted or interrupt is closed (nil: until ctx ends). It replaces the locks that the owner has on these bytes, also
// an exclusive lock by a shared one. If a flock cannot be converted to the other mode, the owner loses the old lock, as
// with flock(2).
//
// Errors: fault.Locked (with wait only for a mapped database), fault.Deadlock, fault.TooManyLocks, fault.Canceled
// (interrupted), and fault.Ended if the handle has lost locks.
func (f *FS) Lock(ctx context.Context, id Handle, l lock.Lock, wait bool, interrupt <-chan struct{}) error {
	h, err := f.locks.lockable(id)
	if err != nil {
		return err
	}
	f.coh.Wake(ctx)
	if pending(f.inherited.fresh) {
		if err := await(ctx, f.inherited.fresh); err != nil {
			return err
		}
	}
	f.endOrphansFor(h.n.ino, l)
	if l.Write && l.PID != 0 {
		f.fences.prepare(id, h)
	}
	if !l.Write && f.locks.has(h.n.ino, ownerOf{l.Owner.ID, l.Whole}) { // it becomes shared: others may read
		if err := f.locks.publish(ctx, h.n); err != nil {
			return err
		}
	}
	for try := 0; ; try++ {
		began := f.fences.now()
		a, err := f.locks.newRequest(ctx, h, id, l, interrupt)
		if err != nil {
			return err
		}
		if try == 0 && !a.offline {
			err = f.commitClosed(ctx, h.n)
		}
		if err == nil {
			err = f.locks.checkRivals(ctx, id, a.ino, l, wait)
		}
		if err == nil {
			err = f.locks.request(ctx, a, wait, interrupt)
		}
		if f.locks.retired.Load() {
			return await(ctx, nil)
		}
		if kept := f.locks.end(a, err == nil); !kept && err == nil {
			err = errLockAgain // the session that got the lock has ended
		}
		if err == nil && l.Write {
			f.fences.confirm(began)
		}
		if err == nil && meta.MayBePresence(l) {
			f.locks.rememberData(a.ino)
		}
		if err == nil && l.Write && !h.loss.Failed() && f.locks.brokenMap(a.ino, l) {
			f.locks.brokenMaps.Delete(a.ino)
		}
		if l.Whole && errors.Is(err, fault.Locked) { // flock(2) gives up the old lock first
			_ = f.locks.unlock(ctx, h.n, ownerOf{l.Owner.ID, true}, 0, lock.EndOfAll) // a failed unlock is queued
		}
		switch {
		case err == errLockAgain:
			f.locks.queueUnlock(meta.Unlock{Ino: a.ino, Owner: l.Owner.ID, Cancel: a.id})
			continue
		case !a.offline && !l.Write && errors.Is(err, fault.ReadOnly) && f.locks.grantsOffline(): // cut off meanwhile
			continue
		case try == 0 && errors.Is(err, fault.Locked) && l.Whole && f.locks.holdsLocally(h.n.ino, l):
			time.Sleep(conflictAgain)
			continue
		}
		return err
	}
}

// commitClosed runs before a request for a lock. It flushes the bytes of earlier closes whose flush was delayed.
// Otherwise a loss of the lock would drop these bytes, although their close had reported success.
// So no lock is granted while that flush fails.
func (f *FS) commitClosed(ctx context.Context, n *node) error {
	n.mu.Lock()
	closed := n.file.Recorded()
	n.mu.Unlock()
	if !closed {
		return nil
	}
	return f.flushNode(ctx, n, flushOptions{skipRelease: true})
}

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

// Locked returns a lock that keeps l's owner from getting l now. Its PID is 0 if the program runs on another mount.
func (f *FS) Locked(ctx context.Context, id Handle, l lock.Lock) (held lock.Lock, locked bool, err error) {
	h, err := f.locks.lockable(id)
	if err != nil {
		return lock.Lock{}, false, err
	}
	defer func() { // SQLite trusts a map whose holder has a shared lock, so report it as exclusive
		held.Write = held.Write || locked && f.locks.brokenMap(h.n.ino, l)
	}()
	if held, locked, here := f.reserved.locked(h.n.ino, l); here {
		return held, locked, nil
	}
	if err = f.locks.awaitConfirmed(ctx); err == nil && f.o.Barrier != nil && !f.locks.grantsOffline() {
		err = f.o.Barrier(ctx)
	}
	if err == nil || f.locks.grantsOffline() {
		if rival, found, err := f.locks.rivalOf(ctx, h.n.ino, l); found || err != nil {
			return rival, found, err
		}
	}
	if f.locks.grantsOffline() {
		list, _, err := f.locks.blockersOffline(h.n.ino, l)
		if err != nil || len(list) == 0 {
			return lock.Lock{}, false, err
		}
		return list[0], true, nil
	}
	if err != nil {
		return lock.Lock{}, false, err
	}
	list, err := f.locks.blockers(ctx, h.n.ino, l)
	if err != nil || len(list) == 0 {
		return lock.Lock{}, false, err
	}
	if held = list[0]; held.Owner.Session != f.session.Load() {
		held.PID = 0
	}
	return held, true, nil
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

// lockable returns the handle if it is a file's.
func (lk *locker) lockable(id Handle) (*handle, error) {
	h, err := lk.fs.files.handle(id)
	if err == nil && h.n == nil {
		err = fault.New("vfs lock", fault.Invalid, "handle %d is not a file's", id)
	}
	return h, err
}

// errLockAgain means that a request ended with its session. Repeat it in the next one.
var errLockAgain = errors.New("ask again")

// newRequest registers a request as soon as no unlock of the same owner is pending.
func (lk *locker) newRequest(
	ctx context.Context, h *handle, id Handle, l lock.Lock, interrupt <-chan struct{},
) (*lockRequest, error) {
	for {
		session := lk.fs.session.Load() // read it first: the locks become unconfirmed before the next session
		err := cmp.Or(lk.fs.o.CutOff(), lk.awaitConfirmed(ctx))
		if h.loss.Failed() {
			return nil, lockLost(h.n.ino)
		}
		if err == nil && lk.unlockQueued(h.n.ino, l) {
			err = lk.sendUnlocks(ctx)
		}
		offline := !l.Write && lk.grantsDespite(err)
		if err != nil && !offline {
			return nil, err
		}
		a, before := lk.begin(h.n.ino, id, l, offline)
		if a != nil {
			a.under = session
			return a, nil
		}
		select {
		case <-before:
		case <-interrupt:
			return nil, interrupted()
		case <-ctx.Done():
			return nil, fault.Because("vfs lock", fault.EndOf(ctx), ctx.Err())
		}
	}
}

func interrupted() error { return fault.New("vfs lock", fault.Canceled, "interrupted") }

// request sends one request, and returns when the lock is granted.
func (lk *locker) request(ctx context.Context, a *lockRequest, wait bool, interrupt <-chan struct{}) error {
	if a.offline {
		return lk.lockOffline(a)
	}
	res, here, err := lk.decide(ctx, a, wait)
	for range lockRepeats {
		if here || a.lock.Whole || !errors.Is(err, fault.Locked) || !lk.freeAfterRecall(ctx, a) {
			break
		}
		res, here, err = lk.decide(ctx, a, wait)
	}
	if here || err != nil {
		return err
	}
	index := res.Index
	if res.More {
		if !a.lock.Whole { // if this recall fails, the holder of a reservation learns of the request from the log
			lk.fs.tasks.run(func() { _, _ = lk.blockers(lk.fs.chores, a.ino, a.lock) })
		}
		if index, err = lk.await(ctx, a, interrupt); err != nil {
			return err
		}
	}
	if err := lk.caughtUp(ctx, a.ino, index); err != nil {
		lk.cancel(a)
		return err
	}
	return nil
}

// decide grants, refuses or queues a request, here or in the log.
func (lk *locker) decide(ctx context.Context, a *lockRequest, wait bool) (res meta.Result, here bool, err error) {
	rs, k := &lk.fs.reserved, lockKind{a.ino, a.lock.Whole}
	for {
		if here, err = rs.lock(ctx, a, wait); !here && wait {
			err = rs.beforeQueue(ctx, a)
		}
		if here || err != nil || rs.unlessReserved(k, func() { res, err = lk.propose(ctx, a, wait) }) {
			return res, here, err
		}
	}
}

// propose sends a request to the log.
func (lk *locker) propose(ctx context.Context, a *lockRequest, wait bool) (meta.Result, error) {
	if a.hadLocks && !a.lock.Whole {
		t, err := lk.table(a.ino)
		if err != nil {
			return meta.Result{}, err
		}
		mine := lock.Owner{Session: lk.fs.session.Load(), ID: a.lock.Owner.ID}
		a.held = slices.DeleteFunc(t.Held, func(l lock.Lock) bool {
			return l.Owner != mine || l.Whole || l.End <= a.lock.From || a.lock.End <= l.From
		})
	}
	res, err := lk.fs.proposer.ApplyUnder(ctx, a.under, meta.Lock{Ino: a.ino, Lock: a.lock, Wait: wait, ID: a.id})
	if errors.Is(err, fault.Conflict) {
		return res, errLockAgain
	}
	if err != nil && !refused(err) {
		lk.cancel(a)
	}
	return res, err
}

// refused reports whether an op that failed with err has certainly changed nothing.
func refused(err error) bool {
	switch fault.KindOf(err) {
	case fault.Locked, fault.Deadlock, fault.TooManyLocks, fault.Stale, fault.Invalid:
		return true
	}
	return false
}

// await waits until a queued request is granted, and returns the index of the op that granted it.
func (lk *locker) await(ctx context.Context, a *lockRequest, interrupt <-chan struct{}) (index uint64, err error) {
	lk.queued.Add(1)
	defer lk.queued.Add(-1)
	var over <-chan struct{}
	if interrupt == nil {
		over = ctx.Done() // with interrupt, ctx need not be watched, which is expensive
	}
	select {
	case index, ok := <-a.granted:
		if !ok {
			return 0, errLockAgain
		}
		return index, nil
	case <-interrupt:
		err = interrupted()
	case <-over:
		err = fault.Because("vfs lock", fault.EndOf(ctx), ctx.Err())
	}
	if interrupt == nil { // otherwise the end of ctx asks for an answer at once, and Run withdraws the request
		ctx = context.WithoutCancel(ctx)
	}
	work, cancel := context.WithTimeout(ctx, lk.fs.o.Stretch(lockTry))
	defer cancel()
	res, cerr := lk.fs.proposer.ApplyUnreleased(work, meta.Unlock{Ino: a.ino, Owner: a.lock.Owner.ID, Cancel: a.id})
	switch {
	case cerr != nil:
		lk.cancel(a)
	case !res.More:
		select {
		case index, ok := <-a.granted: // it was granted before the request was withdrawn
			if ok {
				return index, nil
			}
		default: // the request ended with its session
		}
	}
	return 0, err
}

// caughtUp returns when this mount's kernel has dropped everything about the file that is older than the state at
// index.
func (lk *locker) caughtUp(ctx context.Context, ino meta.Ino, index uint64) error {
	if lk.fs.delegations != nil && lk.fs.delegations.Delegated(ino) ||
		lk.fs.coh.Clean(coherence.Attr(ino)) && lk.fs.coh.Clean(coherence.Bytes(ino)) {
		return nil
	}
	return lk.fs.proposer.Released(ctx, index)
}

// publish flushes the file and returns when every mount sees the bytes. It does nothing for a delegated file,
// unless a flush has failed: a recall on a full drive would not wait for those bytes.
func (lk *locker) publish(ctx context.Context, n *node) error {
	n.mu.Lock()
	_, unreleased := n.file.Unreleased()
	uncommitted, delegated := n.file.Unflushed() || unreleased != 0, n.file.Delegated() && !n.file.Failing()
	n.mu.Unlock()
	if !uncommitted || delegated && (lk.fs.delegations == nil || lk.fs.delegations.Delegated(n.ino)) {
		return nil
	}
	return lk.fs.flushNode(ctx, n, flushOptions{})
}

// unlock gives up the locks that an owner has on the bytes [from, end) of n.
func (lk *locker) unlock(ctx context.Context, n *node, o ownerOf, from, end uint64) error {
	seen, has := lk.state(n.ino, o)
	if !has {
		return nil
	}
	data, flushErr := lk.flushMappedData(ctx, n.ino, o, from, end)
	flushErr = cmp.Or(flushErr, lk.publish(ctx, n))
	if flushErr != nil && ctx.Err() != nil { // the program is dying: keep the lock until the flush has ended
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

// table returns the locks on a file in the newest applied state.
func (lk *locker) table(ino meta.Ino) (t lock.Table, err error) {
	own := lock.Owner{Session: lk.fs.session.Load(), ID: lock.Reservation}
	for range 2 { // the reservation may be replaced between the two steps
		err = lk.fs.newest(func(v meta.View) (err error) {
			t, err = v.Locks(ino)
			return err
		})
		if lk.fs.reserved.merge(&t, ino, own.Session); !t.Holds(own, false) {
			break
		}
	}
	return t, err
}

// holdsLocally reports whether a program of this mount has a lock that conflicts with l.
func (lk *locker) holdsLocally(ino meta.Ino, l lock.Lock) bool {
	l.Owner.Session = lk.fs.session.Load()
	t, err := lk.table(ino)
	return err == nil && slices.ContainsFunc(t.Blockers(l), func(b lock.Lock) bool {
		return b.Owner.Session == l.Owner.Session
	})
}

// Applied tells the FS of the changes of a log entry. Call it in log order, after the state and the Coherence have got
// these changes. It does not block.
func (f *FS) Applied(cs ...meta.Change) {
	f.hear(cs)
	for _, c := range cs {
		for _, w := range c.Woken {
			f.locks.grant(w, c.Index)
		}
		for _, ino := range c.Locked {
			if c.Session != f.session.Load() {
				f.reserved.contend(lockKind{ino: ino})
			}
		}
	}
}

// Reset reports that a snapshot has replaced the state. Each waiting request checks in the new state whether its lock
// was granted.
func (f *FS) Reset() {
	f.heard.to.Store(0)
	for _, k := range f.reserved.kinds() {
		f.reserved.contend(k) // another mount may have begun to wait
	}
	for _, a := range f.locks.allRequests() {
		t, err := f.locks.table(a.ino)
		if err != nil {
			f.o.Log.Error("cannot read the locks of a file", "ino", a.ino, "err", err)
			continue
		}
		if slices.ContainsFunc(t.Waits, func(w lock.Wait) bool { return w.ID == a.id }) {
			continue
		}
		f.locks.retry(a)
	}
}

// applyUnder is like Apply, for an op that changes bytes which may be locked through the given handles. Some handles
// may be nil. The log applies the op only in the session that has the locks. Otherwise a mount whose session has ended
// could overwrite the bytes of the lock's next holder. It returns fault.Ended if the locks are lost.
func (lk *locker) applyUnder(ctx context.Context, op meta.Op, through ...*handle) (res meta.Result, err error) {
	return lk.applyReleased(ctx, op, editOf(op), through...)
}

// applyReleased is applyUnder with a description of op for the fences.
func (lk *locker) applyReleased(ctx context.Context, op meta.Op, e edit, through ...*handle) (meta.Result, error) {
	res, err := lk.applyEdit(ctx, op, e, through)
	if err == nil {
		return res, lk.fs.proposer.Released(ctx, res.Index)
	}
	switch fault.KindOf(err) {
	case fault.NotExist, fault.Exist, fault.NotEmpty, fault.IsDir, fault.NotDir, fault.Loop:
		if lk.fs.o.CatchUp != nil { // the error reveals a change that may be unreleased
			err = cmp.Or(lk.fs.o.CatchUp(ctx), err)
		}
	}
	return res, err
}

// applyUnreleased is applyUnder without the wait for the release. The caller may wait with Released.
func (lk *locker) applyUnreleased(ctx context.Context, op meta.Op, through ...*handle) (res meta.Result, err error) {
	return lk.applyEdit(ctx, op, editOf(op), through)
}

func (lk *locker) applyEdit(ctx context.Context, op meta.Op, e edit, through []*handle) (res meta.Result, err error) {
	fences := &lk.fs.fences
	for range 2 { // if the op is refused because its session has ended, the next one is open
		session := lk.fs.session.Load() // read it first: the locks become unconfirmed before the next session
		if err := lk.awaitConfirmed(ctx); err != nil {
			return meta.Result{}, err
		}
		for _, h := range through {
			if h != nil && h.loss.Failed() {
				return meta.Result{}, lockLost(h.n.ino)
			}
		}
		p, refusal := fences.check(ctx, threadOf(ctx), e)
		if refusal != nil {
			return meta.Result{}, refusal
		}
		began := fences.now()
		if res, err = lk.fs.proposer.ApplyUnder(ctx, session, op); err == nil {
			fences.confirm(began)
			fences.done(p, e, createdBy(op, res))
		}
		if !errors.Is(err, fault.Conflict) {
			break
		}
	}
	return res, err
}

func lockLost(ino meta.Ino) error {
	return fault.New("vfs lock", fault.Ended, "locks or written bytes of inode %d were lost", ino)
}
