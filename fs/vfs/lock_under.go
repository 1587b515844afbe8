package vfs

import (
	"cmp"
	"context"
	"errors"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// applyUnder is like Apply, for an op that changes bytes which may be locked through the given handles. Some handles
// may be nil. The log applies the op only in the session that has the locks. Otherwise a mount whose session has ended
// could overwrite the bytes of the lock's next holder. It returns fault.Ended if the locks are lost.
func (lk *locker) applyUnder(ctx context.Context, op meta.Op, through ...*handle) (res meta.Result, err error) {
	return lk.applyReleased(ctx, op, editOf(op), through...)
}

// applyReleased is applyUnder with a description of op for the fences.
func (lk *locker) applyReleased(ctx context.Context, op meta.Op, e edit, through ...*handle) (meta.Result, error) {
	res, err := lk.applyEdit(ctx, op, e, through)
	if err == nil || res.Index != 0 { // a refusal may reveal an unreleased change
		err = cmp.Or(lk.fs.proposer.Released(ctx, res.Index), err)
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

// mayAcknowledge returns nil if a call that has waited for the log may report success for the bytes of h's file. A
// queued commit also reaches the log after the end of its session, when the lock's next holder has gone on without it.
func (lk *locker) mayAcknowledge(ctx context.Context, h *handle) error {
	wrote := h.wrote.Load()
	if wrote && lk.protects(h.n.ino) {
		if err := lk.awaitConfirmed(ctx); err != nil {
			return err
		}
	}
	if wrote && h.loss.Failed() {
		return lockLost(h.n.ino)
	}
	return lk.fs.fences.admit(ctx, edit{ino: h.n.ino, acknowledges: true})
}

func lockLost(ino meta.Ino) error {
	return fault.New("vfs lock", fault.Ended, "locks or written bytes of inode %d were lost", ino)
}
