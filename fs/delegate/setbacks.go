package delegate

import (
	"context"

	"dfs/cluster/level"
	"dfs/fs/delegate/journal"
	"dfs/fs/meta"
)

// settle removes the setbacks of a batch from the state, once their bytes are rescued or have records of their own.
// After an error the ops must stay in the journal.
func (m *Manager) settle(ctx context.Context, session, upto uint64) error {
	if ctx.Err() != nil || m.Level() < level.Programs { // the end of ctx may have cut the rescue short
		return ctx.Err()
	}
	_, err := m.sendUntilDone(ctx, meta.Batch{For: session, Upto: upto})
	return err
}

// copySetbacks rescues the bytes of a batch that an earlier daemon has not settled. That daemon may have begun the
// rescue, and no extent may be committed twice. So no op is carried out again, and all bytes are copied.
func (a *redo) copySetbacks(ctx context.Context, left journal.Leftover) error {
	r, _ := a.m.metadata.Newest()
	setbacks, err := meta.SetbacksOf(r, left.Session)
	if r.Close(); err != nil || len(setbacks) == 0 {
		return err
	}
	byNumber := map[uint64]meta.Setback{}
	for _, s := range setbacks {
		byNumber[s.Op] = s
	}
	commits := map[meta.Ino][]meta.Commit{}
	for _, rec := range left.Records {
		if rec.Kind != KindOp {
			continue
		}
		n, op, err := readOp(rec)
		s, has := byNumber[n]
		c, writes := op.(meta.Commit)
		if err != nil || !has || !s.Refused && !a.m.RemovedByOthers(c.Ino) {
			continue
		}
		a.m.notRedone(meta.Touches(op).Overwrites)
		if writes && !a.wasAwaited(op) {
			commits[c.Ino] = append(commits[c.Ino], c)
		}
	}
	if a.m.o.Overtaken != nil {
		for ino, some := range commits {
			a.m.copyOvertaken(ctx, a.m.Label(ino), some, true)
		}
	}
	return a.m.settle(ctx, left.Session, a.b.Upto)
}
