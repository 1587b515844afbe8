package raft

import (
	"slices"
	"time"

	"dfs/cluster/lease"
	"dfs/cluster/raft/wal"

	etcd "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// queueWrite turns the library's request to store entries, hard state or a snapshot into a Write effect. The request's
// responses are delivered when the write is persisted.
func (c *Core) queueWrite(m *pb.Message) {
	w := &LogWrite{responses: m.GetResponses(), issuedTick: c.ticks}
	w.Batch.Entries = toWAL(m.GetEntries())
	c.unsavedConfChanges.append(m.GetEntries())
	c.entriesAppended(m.GetEntries())

	voteChanged := false
	if m.Term != nil || m.Vote != nil || m.Commit != nil {
		h := wal.HardState{Term: m.GetTerm(), Vote: m.GetVote(), Commit: m.GetCommit()}
		voteChanged = h.Term != c.hardState.Term || h.Vote != c.hardState.Vote
		c.hardState = h
		c.hardUnsaved = true

		// Only the commit index has changed. It is no promise to other peers, so it waits for the next write.
		if !voteChanged && len(w.Batch.Entries) == 0 && etcd.IsEmptySnap(m.GetSnapshot()) {
			c.respondAfterWrites(w.responses)
			return
		}
	} else if len(w.Batch.Entries) == 0 && etcd.IsEmptySnap(m.GetSnapshot()) {
		c.respondAfterWrites(w.responses)
		return
	}

	if c.hardUnsaved {
		w.Batch.Hard = new(c.hardState)
		c.hardUnsaved = false
	}

	// No response waits for this write, so it needs no sync of its own.
	w.Batch.Lazy = len(w.responses) == 0

	if s := m.GetSnapshot(); !etcd.IsEmptySnap(s) {
		conf, err := readConfig(s.GetData())
		if err != nil {
			panic(libraryPanic{"snapshot: " + err.Error()}) // unreachable: it was checked on arrival
		}
		conf.state = s.GetMetadata().GetConfState()
		base := wal.LogPosition{Index: s.GetMetadata().GetIndex(), Term: s.GetMetadata().GetTerm()}
		w.Batch.Base = &base
		w.Batch.Conf = &wal.Conf{Index: base.Index, Data: conf.appendTo(nil)}

		c.dispatchedIndex = max(c.dispatchedIndex, base.Index)
		c.lastWrittenEntry = nil
		c.dropPrepared()

		// The lease must end now. The kernel may have acknowledged the dropped entry, so the leader may release it, but
		// this peer shows it only when the snapshot is installed.
		c.leaseHolder.EntriesUndone()
		w.Install = &SnapshotInstall{
			Index: base.Index,
			From:  c.snapFrom,
			Bytes: c.snapSize,
			conf:  conf,
		}
	}

	c.emitWrite(w, voteChanged)
}

// respondAfterWrites delivers responses once the pending writes are on disk, without a write of their own.
func (c *Core) respondAfterWrites(responses []*pb.Message) {
	if n := len(c.pendingWrites); n > 0 {
		c.pendingWrites[n-1].responses = append(c.pendingWrites[n-1].responses, responses...)
		return
	}
	c.deliverResponses(responses)
}

// Persisted reports that w is saved. Writes must be reported in the order in which Next returned them.
func (c *Core) Persisted(now time.Duration, w *LogWrite) {
	c.now = now
	c.pendingWrites = slices.Delete(c.pendingWrites, 0, 1)
	if install := w.Install; install != nil {
		c.conf = install.conf
		c.appliedIndex = install.Index
		c.confIndex = install.Index
		c.registerPeers(install.conf.peers...)

		// The snapshot may hide the removal of a peer whose lease still runs. That matters only with long leases,
		// because they outlast an election.
		if install.conf.leaseLimit > lease.Length {
			c.lastRemoval = now
		}
		c.kernelAcked = lease.NewLogIndexSet(max(install.Index, c.kernelAcked.Prefix), nil)
		c.emptyEntries = nil
		c.leaseHolder.SnapshotInstalled(c.kernelAcked.Prefix)
	}

	c.recordSaved(&w.Batch)
	c.confChangesSaved(&w.Batch)
	c.deliverResponses(w.responses)
}

// isInstalling reports whether a snapshot is being fetched and installed.
func (c *Core) isInstalling() bool {
	return slices.ContainsFunc(c.pendingWrites, func(w *LogWrite) bool { return w.Install != nil })
}
