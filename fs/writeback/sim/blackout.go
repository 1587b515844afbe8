package sim

import (
	"context"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/fs/meta"
	"dfs/fs/repair"
)

// With Options.Blackouts all machines lose power at once, and any of the unsynced extents may be lost. The real
// repair.LostFileTailChecker runs afterwards. Then the file must be readable, and must have its last committed state.
// With Options.OldMounts its end may be missing, but not the bytes that it had when the peers last synced.

// leaveUnsynced turns a commit that only extends the file into one with unsynced extents; see Options.OldMounts.
func (m *mount) leaveUnsynced(op *meta.Commit) {
	v := m.newestView()
	defer v.Close()
	st, _ := v.Stat(m.ino)
	if len(op.Extents) > 0 && op.Extents[0].Off >= st.Size && op.Extents[0].Inline == "" && op.Logged == nil &&
		st.TruncGen == 0 {
		op.Grows = true
		op.Synced = false
		m.disk.markExtents(*op, func(stored *storedExtent) { stored.synced = stored.referenced })
	}
}

// markDurable syncs all extents, as peers do by themselves, and records that in the log, as the leader does.
func (m *mount) markDurable() {
	v := m.newestView()
	defer v.Close()
	st, _ := v.Stat(m.ino)
	m.disk.sync()
	m.model.syncedSize = st.Size - m.region.Off

	op := meta.MarkCommitsDurable{Marks: []meta.PeerSyncedIndex{{Peer: onlyPeer[0], Index: v.Index()}}}
	if _, err := m.log.Apply(bg, op); err != nil {
		m.fail("mark commits as durable: %v", err)
	}
}

// blackout cuts the power of all machines while m has the file, and checks the file afterwards.
func (m *mount) blackout() {
	m.tracef("blackout")
	for _, other := range m.mounts {
		other.journal = nil
		other.kill()
	}

	m.refreshView()
	committed, _ := m.read()
	if !m.opts.OldMounts {
		m.model.syncedSize = committed.size
	}

	m.disk.syncSome(m.rng.Uint64() & m.rng.Uint64())
	m.disk.cutPower()
	checker := repair.LostFileTailChecker{
		Self:             onlyPeer[0],
		Store:            m.disk,
		AllDisksReadable: func() bool { return true },
		Propose:          m.log.Apply,
		View: func() (*meta.StateView, error) {
			return meta.NewView(m.log.Machine().At(0)), nil
		},
	}
	if err := checker.BeginChecks(bg); err != nil {
		m.fail("begin the check: %v", err)
	}
	shortened, err := checker.ContinueChecks(bg)
	m.report.Shortened += len(shortened)

	m.refreshView()
	got, _ := m.read()
	if err != nil || got.size < m.model.syncedSize || got != committed.truncate(min(got.size, committed.size)) {
		m.fail("the blackout leaves (%v)\n\t%v, want at least %d bytes of\n\t%v", err, got, m.model.syncedSize,
			committed)
	}
	m.model.restart(got)
}

// syncSome syncs each extent whose number, modulo 64, is set in bits.
func (es *extentStore) syncSome(bits uint64) {
	for id, stored := range es.extents {
		stored.synced = stored.synced || bits>>(id[7]%64)&1 == 1
	}
}

// Live implements repair.IndexedStore.
func (es *extentStore) Live(_ context.Context, id blockstore.ID) (blockset.Set, error) {
	if es.extents[id] == nil {
		return nil, nil
	}
	return blockset.Of(0, blockstore.MaxBlocks), nil
}
