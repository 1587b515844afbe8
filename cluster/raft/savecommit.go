package raft

import (
	"context"
	"slices"

	"dfs/net/fault"
)

// SaveCommit returns when the log on disk says that all entries applied so far are committed. After a crash this peer
// then applies them again without hearing from a leader. Otherwise a commit index is stored only with the next entry.
// It returns fault.Timeout, fault.Canceled or fault.Closed.
func (g *Group) SaveCommit(ctx context.Context) error {
	w := &watch{done: make(chan struct{})}
	g.inbox.post(func() {
		last := g.core.saveCommit()
		w.met = func() bool { return !slices.Contains(g.core.writing, last) }
		g.watches = append(g.watches, w)
	})
	select {
	case <-w.done:
		return nil
	case <-ctx.Done():
		return ended("save the commit index", ctx)
	case <-g.closed:
		return fault.New("save the commit index", fault.Closed, "")
	}
}

// saveCommit writes the commit index unless a write has it already. It returns the newest unfinished write, or nil.
func (c *Core) saveCommit() *Write {
	if c.unsaved {
		w := &Write{tick: c.ticks}
		w.Batch.Hard, c.unsaved = new(c.hard), false
		c.writing = append(c.writing, w)
		c.out.Write = append(c.out.Write, w)
	}
	if len(c.writing) == 0 {
		return nil
	}
	return c.writing[len(c.writing)-1]
}
