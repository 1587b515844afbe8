package raft

import (
	"context"
	"slices"

	"dfs/cluster/raft/wal"
	"dfs/net/fault"

	etcd "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// SaveCommit returns when the log on disk says that all entries applied so far are committed. After a crash this peer
// then applies them again without hearing from a leader. Otherwise a commit index is stored only with the next entry.
// It returns fault.Timeout, fault.Canceled or fault.Closed.
func (g *Group) SaveCommit(ctx context.Context) error {
	w := &conditionWaiter{done: make(chan struct{})}
	g.inbox.post(func() {
		lastWrite := g.core.saveCommit()
		isSynced := g.core.requestSyncNow()
		w.isMet = func() bool { return isSynced() && !slices.Contains(g.core.pendingWrites, lastWrite) }
		g.conditionWaiters = append(g.conditionWaiters, w)
	})
	select {
	case <-w.done:
		return nil
	case <-ctx.Done():
		return contextError("save the commit index", ctx)
	case <-g.closed:
		return fault.New("save the commit index", fault.Closed, "")
	}
}

// saveCommit begins a write of the commit index, unless a write has it already. It returns the newest unfinished write,
// or nil.
func (c *Core) saveCommit() *LogWrite {
	if c.hardUnsaved {
		w := &LogWrite{issuedTick: c.ticks}
		w.Batch.Hard = new(c.hardState)
		c.hardUnsaved = false
		c.emitWrite(w, false)
	}
	if len(c.pendingWrites) == 0 {
		return nil
	}
	return c.pendingWrites[len(c.pendingWrites)-1]
}

// unsavedConfChanges lists, in order, the indexes of the changes of members whose commit is not on this peer's disk.
// Such a commit is saved at once, and a leader tells nobody of it before. Otherwise a leader that loses power could
// need the vote of a peer that knows it has none, and no leader would ever be elected again.
type unsavedConfChanges []uint64

// findUnsavedChanges returns the changes of members in log above its saved commit index.
func findUnsavedChanges(log *wal.Log) (u unsavedConfChanges) {
	for i := max(log.Hard().Commit+1, log.First()); i <= log.Last(); i++ {
		if kind, _ := log.Kind(i); pb.EntryType(kind) == pb.EntryConfChangeV2 {
			u = append(u, i)
		}
	}
	return u
}

// append records the changes among new entries, and forgets those that the entries replace.
func (u *unsavedConfChanges) append(entries []*pb.Entry) {
	for _, e := range entries {
		*u = slices.DeleteFunc(*u, func(index uint64) bool { return index >= e.GetIndex() })
		if e.GetType() == pb.EntryConfChangeV2 {
			*u = append(*u, e.GetIndex())
		}
	}
}

// anyUpTo reports whether a commit index includes one of the changes.
func (u unsavedConfChanges) anyUpTo(commit uint64) bool { return len(u) > 0 && u[0] <= commit }

// capCommitIndex lowers the commit index of a message, so that it includes none of the changes.
func (u unsavedConfChanges) capCommitIndex(m *pb.Message) {
	if u.anyUpTo(m.GetCommit()) {
		m.Commit = new(u[0] - 1)
	}
}

// confChangesSaved forgets the changes whose commit the saved batch b has made durable. A leader then sends the
// followers the commit index that it has concealed.
func (c *Core) confChangesSaved(b *wal.Batch) {
	// A lazy batch may not be on the disk yet.
	if b.Hard == nil || b.Lazy || !c.unsavedConfChanges.anyUpTo(b.Hard.Commit) {
		return
	}
	c.unsavedConfChanges = slices.DeleteFunc(c.unsavedConfChanges, func(index uint64) bool {
		return index <= b.Hard.Commit
	})
	st := c.node.BasicStatus()
	c.node.WithProgress(func(id uint64, _ etcd.ProgressType, pr tracker.Progress) {
		if to, known := c.peerIDs[id]; known && id != c.id && st.RaftState == etcd.StateLeader {
			c.sendNow(to,
				&pb.Message{
					Type:   pb.MsgHeartbeat.Enum(),
					From:   new(c.id),
					To:     new(id),
					Term:   new(st.GetTerm()),
					Commit: new(min(pr.Match, b.Hard.Commit)),
				})
		}
	})
	c.advanceChange()
}
