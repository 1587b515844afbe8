package delegate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"dfs/fs/coherence"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/fault"
)

// This file handles inodes that are delegated to other mounts. This mount recalls such an inode on two occasions:
// before a read of the inode, and when the log has refused an op because of the delegation.
//
// For a read of attributes, fs/vfs makes the recall instead of this package. The reason is a deadlock that only fs/vfs
// can avoid; vfs.FS.stat explains it.

// otherHolderError is the error of a read that met a delegation of another session.
type otherHolderError struct {
	session uint64
	ino     meta.Ino
}

func (h *otherHolderError) Error() string {
	return fmt.Sprintf("inode %d is delegated to session %x", h.ino, h.session)
}

// checkOtherHolder returns a *otherHolderError if obj belongs to an inode that is delegated to another session in v.
// It returns nil for attributes, whose recall is left to fs/vfs. It also returns nil if this mount has no lease: the
// holder then cannot be reached, and the answer comes from an old state anyway.
func (m *Manager) checkOtherHolder(v meta.View, obj coherence.CachedObject) error {
	if m.opts.Recall == nil || obj.IsAttr() {
		return nil
	}
	st, err := v.Stat(obj.Ino())
	if err != nil || st.DelegatedTo == 0 || !m.isOtherSession(st.DelegatedTo) || !m.hasLease() {
		return nil // if Stat has failed, the caller's own read fails too
	}
	return &otherHolderError{st.DelegatedTo, st.Ino}
}

func (m *Manager) isOtherSession(session uint64) bool {
	m.lock()
	defer m.mu.Unlock()
	return session != m.session
}

const (
	recallTimeout = 100 * time.Millisecond // time limit of one request; after it the holder is asked again
	recallPoll    = 20 * time.Millisecond  // longest pause between two requests
)

// recallAttempts recalls inodes for one request.
type recallAttempts struct {
	tries   int
	denials coherence.FutileRecallDetector
}

// recall asks the holder once to give up an inode. A nil result does not mean that the delegation has ended, so the
// caller must check again. The leader ends the delegations of a mount that stays without a lease, so a dead holder
// does not block for long. If ctx has ended, the error is fault.Timeout. Other errors come from
// coherence.FutileRecallDetector.
func (a *recallAttempts) recall(ctx context.Context, m *Manager, session uint64, ino meta.Ino) error {
	if ctx.Err() == nil {
		tryCtx, cancel := context.WithTimeout(ctx, recallTimeout)
		err := m.opts.Recall(tryCtx, session, ino)
		cancel()

		switch {
		case err != nil:
			clock.Sleep(ctx, recallPoll)
		case a.tries > 0:
			pause := min(recallPoll, time.Millisecond<<min(a.tries-1, 5))
			if !m.hasLease() {
				a.denials = coherence.FutileRecallDetector{}
			} else if err := a.denials.Add(ino, pause, m.opts.Stretch); err != nil {
				m.opts.Log.Error("cannot recall a delegation", "err", err)
				return err
			}
			clock.Sleep(ctx, pause)
		}
		a.tries++
	}

	if ctx.Err() != nil {
		return fault.WrapKind("recall", fault.Timeout, ctx.Err())
	}
	return nil
}

// withRecalls wraps a function that proposes ops. If the log refuses an op because one of its inodes is delegated to
// another mount, the wrapper recalls the inode and proposes the op again.
func (m *Manager) withRecalls(submit submitOpFunc) submitOpFunc {
	return func(ctx context.Context, op meta.Op) (meta.Result, error) {
		var recalls recallAttempts
		for {
			r, err := submit(ctx, op)
			if !errors.Is(err, fault.Delegated) || m.opts.Recall == nil {
				return r, err
			}
			if err := m.recallFor(ctx, &recalls, op); err != nil {
				return r, err
			}
		}
	}
}

// recallFor recalls the inodes of op that are delegated to other sessions.
func (m *Manager) recallFor(ctx context.Context, recalls *recallAttempts, op meta.Op) error {
	m.lock()
	touched, err := m.inspectOp(op)
	m.mu.Unlock()
	if err != nil {
		return err
	}
	return m.recallAll(ctx, recalls, touched.inos)
}

// recallAll returns when none of inos is delegated to another session.
func (m *Manager) recallAll(ctx context.Context, recalls *recallAttempts, inos []meta.Ino) error {
	for _, ino := range inos {
		for {
			r, index := m.metadata.Newest()
			v := meta.NewView(r, index)
			st, err := v.Stat(ino)
			v.Close()
			if err != nil || st.DelegatedTo == 0 || !m.isOtherSession(st.DelegatedTo) {
				break
			}
			if err := recalls.recall(ctx, m, st.DelegatedTo, ino); err != nil {
				return err
			}
		}
	}
	return nil
}

// recallLostTimeout limits the total time of the recalls in recallLostInodes and recallLostForReplay. It is long enough
// for the leader to end the delegations of a dead mount.
const recallLostTimeout = 10 * time.Second

// recallLostInodes runs before a batch is sent. If this mount has lost its lease since it queued the ops, it may have
// lost their delegations, too. Another mount may then have taken the inodes, and the log would refuse the ops. So
// recallLostInodes recalls each inode of the batch that is now delegated to another mount.
func (m *Manager) recallLostInodes(ctx context.Context, batch []queuedOp) {
	if m.opts.Recall == nil {
		return
	}

	var lost []meta.Ino
	m.lock()
	for _, q := range batch {
		for _, ino := range q.inos {
			if m.delegations[ino] == nil {
				lost = append(lost, ino)
			}
		}
	}
	m.mu.Unlock()

	if len(lost) > 0 {
		ctx, cancel := context.WithTimeout(ctx, m.opts.Stretch(recallLostTimeout))
		defer cancel()
		_ = m.recallAll(ctx, &recallAttempts{}, lost) // after an error, the log may refuse the ops
	}
}

// recallLostForReplay is like recallLostInodes, for ops that are replayed from the journal of an earlier daemon.
func (m *Manager) recallLostForReplay(ctx context.Context, ops []meta.Op) {
	if m.opts.Recall == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, m.opts.Stretch(recallLostTimeout))
	defer cancel()
	for _, op := range ops {
		_ = m.recallFor(ctx, &recallAttempts{}, op) // after an error, the log may refuse the op
	}
}
