package delegate

import (
	"context"
	"slices"

	"dfs/blockstore/kv"
	"dfs/cluster/level"
	"dfs/fs/delegate/journal"
	"dfs/fs/meta"
)

// newIsLoggedFunc returns a test for whether r has an op of a journal that has not failed, and the number of its last
// op there.
func newIsLoggedFunc(r kv.Reader, session uint64) (logged func(op uint64) bool, upto uint64, err error) {
	upto, err = meta.LastAppliedOp(r, session)
	if err != nil {
		return nil, 0, err
	}
	failedOps, err := meta.FailedOpsOf(r, session)
	return func(n uint64) bool {
		return n <= upto && !slices.ContainsFunc(failedOps, func(s meta.FailedOp) bool { return s.Op == n })
	}, upto, err
}

// clearFailedOps removes the failed ops of a batch from the state, once their bytes are rescued or have records of
// their own. After an error the ops must stay in the journal.
func (m *Manager) clearFailedOps(ctx context.Context, session, upto uint64) error {
	if ctx.Err() != nil { // the end of ctx may have cut the rescue short
		return ctx.Err()
	}
	if !m.hasLevel(level.Programs) { // salvage has opened a state that lists no failed ops
		return nil
	}

	_, err := m.sendUntilDone(ctx, meta.Batch{For: session, Upto: upto})
	return err
}

// copyFailedOps rescues the bytes of a batch that an earlier daemon has not cleared. That daemon may have begun the
// rescue, and no extent may be committed twice. So no op is carried out again, and all bytes are copied.
func (a *redoBatch) copyFailedOps(ctx context.Context, leftover journal.Leftover) error {
	r, _ := a.manager.metadata.Newest()
	failedOps, err := meta.FailedOpsOf(r, leftover.Session)
	r.Close()
	if err != nil || len(failedOps) == 0 {
		return err
	}

	byNumber := map[uint64]meta.FailedOp{}
	for _, s := range failedOps {
		byNumber[s.Op] = s
	}

	commits := map[meta.Ino][]meta.Commit{}
	var refused []refusedOp
	for _, rec := range leftover.Records {
		if rec.Kind != KindOp {
			continue
		}

		n, op, err := readOp(rec)
		failure, failed := byNumber[n]
		commit, isCommit := op.(meta.Commit)
		if err != nil || !failed || (!failure.Refused && !a.manager.RemovedByOthers(commit.Ino)) {
			continue
		}
		if meta.AsConditional(op).IsAwaited() {
			continue
		}

		refused = append(refused, a.refusalOf(op, failure.Err()))
		a.manager.reportRefused(meta.AsConditional(op).Op, failure.Err())
		if isCommit && !a.wasAwaited(op) {
			commits[commit.Ino] = append(commits[commit.Ino], commit)
		}
	}

	if a.manager.opts.Overtaken != nil {
		for ino, fileCommits := range commits {
			a.manager.copyRefusedCommits(ctx, a.manager.Label(ino), fileCommits, true)
		}
	}

	a.manager.reportUndone(refused)
	return a.manager.clearFailedOps(ctx, leftover.Session, a.batch.Upto)
}
