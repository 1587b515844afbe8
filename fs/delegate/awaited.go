package delegate

import (
	"context"
	"errors"
	"slices"

	"dfs/blockstore/kv"
	"dfs/fs/meta"
	"dfs/net/fault"
	"dfs/net/wire"
)

// A caller that waits for the log may get an error, while its op stays queued. If that op changes a name or a size, it
// is marked as awaited (meta.ConditionalOp), and the log refuses it once its delegations have ended. Until the log's
// verdict it is undecided: the overlay lacks its writes, and later ops on its inodes wait.

// undecidedOp is an awaited op in the queue.
type undecidedOp struct {
	number       uint64
	inos         []meta.Ino // that it changes
	keys         []string   // that it writes
	callerFailed bool       // its caller has got an error
}

// changesNameOrSize reports whether op is marked if its caller waits.
func changesNameOrSize(op meta.Op) bool {
	if s, is := op.(meta.SetAttr); is {
		return s.Mask&meta.SetSize != 0
	}
	return meta.TraitsOf(op).Effect.ChangesNames()
}

// isBesideLock reports whether op changes a name or shortens a file in a directory where a program holds an exclusive
// lock. The caller must not hold mu.
func (m *Manager) isBesideLock(op meta.Op) bool {
	if m.opts.LockedIn == nil || !changesNameOrSize(op) {
		return false
	}
	uses := meta.Touches(op)
	entries := append(uses.Old, uses.New)
	if s, truncates := op.(meta.SetAttr); truncates {
		entries = m.namesIfShortened(s)
	}
	return slices.ContainsFunc(entries, func(e meta.NameInDir) bool { return e.Dir != 0 && m.opts.LockedIn(e.Dir) })
}

// namesIfShortened returns the names of a delegated file that op shortens. SQLite sets the size at each checkpoint of
// its WAL, usually without changing it.
func (m *Manager) namesIfShortened(op meta.SetAttr) []meta.NameInDir {
	m.lock()
	defer m.mu.Unlock()
	if m.delegations[op.Ino] == nil {
		return nil
	}
	v := m.view()
	defer v.Close()
	if st, err := v.Stat(op.Ino); err != nil || st.Size <= op.Size {
		return nil
	}
	names, _, _ := v.Names(op.Ino) // the op meets the same error
	return names
}

// journalOp gives queued its conditions, and writes it to the journal. index is that of its try. Without a lease the
// log may refuse queued, so its caller must wait. The caller holds mu.
func (m *Manager) journalOp(queued *queuedOp, index uint64) error {
	queued.opWithConditions = m.withConditions(queued, index)
	if err := m.appendToJournal(queued); err != nil {
		return err
	}
	if queued.callerWaits || m.hasLease() { // only now, because the disk may have stalled
		return nil
	}
	queued.callerWaits = true
	queued.opWithConditions = m.withConditions(queued, index)
	if queued.isAwaited() {
		queued.replacedTicket = queued.ticket
		if err := m.appendToJournal(queued); err != nil { // the first record has used up the op's number
			m.opts.Log.Warn("cannot mark a change in the journal; a crash may apply it although it fails", "err", err)
		}
	}
	return nil
}

func (m *Manager) withConditions(queued *queuedOp, index uint64) meta.Op {
	switch {
	case !changesNameOrSize(queued.op):
		return queued.op
	case queued.callerWaits:
		return meta.ConditionalOp{Op: queued.op, Holder: m.session}
	case len(meta.Targets(queued.op)) > 0:
		return meta.ConditionalOp{Op: queued.op, Index: index}
	}
	return queued.op
}

func (m *Manager) appendToJournal(queued *queuedOp) (err error) {
	enc := meta.Encode(queued.opWithConditions)
	queued.bytes = len(enc)
	if m.opts.Journal != nil {
		queued.ticket, err = m.opts.Journal.Append(KindOp, wire.AppendUint(nil, queued.number), enc)
	}
	return err
}

// inspectAfterVerdicts is inspectOp, but first awaits the verdicts on op's inodes. The caller holds mu, which is
// unlocked during the wait.
func (m *Manager) inspectAfterVerdicts(ctx context.Context, op meta.Op) (touchedInodes, error) {
	for {
		touched, err := m.inspectOp(op)
		_, fillsSlot := m.numberOf(op) // then it comes before the undecided op, which waits for it
		i := slices.IndexFunc(m.undecidedOps, func(u undecidedOp) bool {
			return slices.ContainsFunc(touched.inos, u.changesInode)
		})
		if err != nil || fillsSlot || i < 0 {
			return touched, err
		}
		n := m.undecidedOps[i].number
		m.mu.Unlock()
		err = m.waitApplied(ctx, n)
		m.lock()
		if err != nil {
			return touched, err
		}
	}
}

func (u undecidedOp) changesInode(ino meta.Ino) bool { return slices.Contains(u.inos, ino) }

// finishAwaited is called when the caller of an awaited op has stopped waiting, with the given error.
func (m *Manager) finishAwaited(ctx context.Context, local *localOp, err error) {
	m.lock()
	if err == nil {
		m.updateLastKnownAfter(local)
	}
	if i := slices.IndexFunc(m.undecidedOps, func(u undecidedOp) bool { return u.number == local.number }); i >= 0 {
		m.undecidedOps[i].callerFailed = true
	}
	stale := m.staleAttrs(&local.queuedOp)
	m.mu.Unlock()
	m.invalidateAttrs(ctx, local.op, stale, err == nil)
}

// failedOpOn returns the number of the undecided op on ino whose call has failed, or 0. The caller holds mu.
func (m *Manager) failedOpOn(ino meta.Ino) uint64 {
	for _, u := range m.undecidedOps {
		if u.callerFailed && u.changesInode(ino) {
			return u.number
		}
	}
	return 0
}

// awaitVerdict keeps a reader from seeing an inode that the failed op n may still change. A mount that is cut off and
// read-only shows the last known state instead.
func (m *Manager) awaitVerdict(ctx context.Context, n uint64) error {
	if n == 0 {
		return nil
	}
	err := m.waitApplied(ctx, n)
	if errors.Is(err, fault.ReadOnly) {
		return nil
	}
	return err
}

// dropAcceptedFromOverlay is called before the overlay is laid over r. The state has an undecided op a moment before
// the sender hears of it, and the writes of earlier ops must not hide a part of it then. The caller holds mu.
func (m *Manager) dropAcceptedFromOverlay(r kv.Reader) {
	if len(m.undecidedOps) == 0 || m.overlay.Len() == 0 {
		return
	}
	logged, _, err := newIsLoggedFunc(r, m.opts.Session)
	if err != nil {
		return // the reader of r meets the same error
	}
	for _, u := range m.undecidedOps {
		if logged(u.number) {
			m.overlay.Drop(u.keys)
		}
	}
}
