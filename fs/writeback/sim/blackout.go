package sim

import (
	"context"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/fs/meta"
	"dfs/fs/repair"
)

// With Options.Blackouts all machines lose power at once, and with it any of the unsynced extents. The real
// repair.LostFileTailChecker runs afterwards. Then the file must be readable, and must be its last committed state.
// With Options.OldMounts it may be a beginning of that, which has at least the bytes from before the peers last synced.

// leaveUnsynced undoes the sync of a commit that only extends the file.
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

// markDurable lets the peers sync by themselves, and the leader record that.
func (m *mount) markDurable() {
	v := m.newestView()
	defer v.Close()
	st, _ := v.Stat(m.ino)
	m.disk.sync()
	m.model.syncedSize = st.Size - m.region.Off
	if _, err := m.log.Apply(bg,
		meta.MarkCommitsDurable{Marks: []meta.PeerSyncedIndex{{Peer: onlyPeer[0], Index: v.Index()}}}); err !=
		nil {
		m.fail("stable: %v", err)
	}
}

// blackout cuts the power while m has the file.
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
		Self:    onlyPeer[0],
		Store:   m.disk,
		Whole:   func() bool { return true },
		Propose: m.log.Apply,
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

// syncSome syncs the extents that the bits select.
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
