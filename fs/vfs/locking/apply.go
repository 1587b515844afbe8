package locking

import (
	"cmp"
	"context"
	"errors"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// Apply applies the op of a program, and waits for its release. It returns fault.Ended if a fence refuses the op.
func (m *Manager) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	return m.ApplyCreate(ctx, false, op)
}

// ApplyCreate is Apply for an op that may create a file; exclusive stands for O_EXCL. While programs here have
// exclusive locks, the op is valid only in the present session. Otherwise a machine that wakes would repeat it in the
// next session, before it knows of lost locks and has raised their fences.
//
// It returns fault.Locked if the caller and another mount have both locked the directory of a new file.
func (m *Manager) ApplyCreate(ctx context.Context, exclusive bool, op meta.Op) (meta.Result, error) {
	if create, ok := op.(meta.Create); ok && create.Type == meta.File {
		if err := m.checkDirFlock(ctx, create.Dir); err != nil {
			return meta.Result{}, err
		}
	}

	if !m.fences.inUse.Load() || m.mount.Thread(ctx) == 0 {
		return m.mount.Apply(ctx, op)
	}
	change := changeOf(op)
	change.createsExclusively = change.createsExclusively || exclusive
	return m.applyAndAwaitRelease(ctx, op, change)
}

// ApplyLocked is like Apply, for an op that changes bytes which may be locked through the given handles. Some handles
// may be nil. The log applies the op only in the session that has the locks. Otherwise a mount whose session has ended
// could overwrite the bytes of the lock's next holder. It returns fault.Ended if the locks are lost.
func (m *Manager) ApplyLocked(ctx context.Context, op meta.Op, handles ...*OpenFile) (meta.Result, error) {
	return m.applyAndAwaitRelease(ctx, op, changeOf(op), handles...)
}

// applyAndAwaitRelease is ApplyLocked, for a caller that supplies the change which the fences check.
func (m *Manager) applyAndAwaitRelease(
	ctx context.Context, op meta.Op, change fencedChange, handles ...*OpenFile,
) (meta.Result, error) {
	res, err := m.applyChecked(ctx, op, change, handles)
	if err == nil || res.Index != 0 { // an error from the log may reveal an unreleased change too
		err = cmp.Or(m.mount.Released(ctx, res.Index), err)
	}
	return res, err
}

// ApplyLockedUnreleased is ApplyLocked without the wait for the release. The caller may wait with Released.
func (m *Manager) ApplyLockedUnreleased(ctx context.Context, op meta.Op, handles ...*OpenFile) (meta.Result, error) {
	return m.applyChecked(ctx, op, changeOf(op), handles)
}

// applyChecked applies op in the session that has the locks, unless one of the handles has failed or a fence refuses
// the change. It waits while the locks are unconfirmed, but not for the release.
func (m *Manager) applyChecked(
	ctx context.Context, op meta.Op, change fencedChange, handles []*OpenFile,
) (res meta.Result, err error) {
	fences := &m.fences
	for range 2 { // if the op is refused because its session has ended, it is tried once in the next one
		session := m.mount.Session() // read it first: the locks become unconfirmed before the next session
		if err := m.awaitConfirmed(ctx); err != nil {
			return meta.Result{}, err
		}

		for _, h := range handles {
			if h != nil && h.Health.Failed() {
				return meta.Result{}, RevokedError(h.Ino)
			}
		}
		permits, refusal := fences.check(ctx, m.mount.Thread(ctx), change)
		if refusal != nil {
			return meta.Result{}, refusal
		}

		// The op can succeed only in the session of the locks, so a success proves that they lasted until now.
		beforeOp := fences.now()
		if res, err = m.mount.ApplyUnder(ctx, session, op); err == nil {
			fences.confirm(beforeOp)
			fences.recordChange(permits, change, createdBy(op, res))
		}
		if !errors.Is(err, fault.Conflict) {
			break
		}
	}
	return res, err
}
