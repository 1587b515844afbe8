package raft

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"dfs/cluster/raft/wal"
	"dfs/net/fault"
)

// MergedLog joins the stopped logs of peers of one epoch, so that each fills the holes of the others.
//
// The log that would win an election decides. As for a SurvivorLog, all its entries count. An entry from
// another log is used only if it provably belongs to the same history, because it may be one that a later leader has
// replaced.
type MergedLog struct {
	logs []*wal.ReadOnlyLog // the most recent first
}

// NewMergedLog returns the merged log of logs. It does not close them.
func NewMergedLog(logs []*wal.ReadOnlyLog) MergedLog {
	return MergedLog{slices.SortedStableFunc(slices.Values(logs), func(a, b *wal.ReadOnlyLog) int {
		return cmp.Or(cmp.Compare(b.Last().Term, a.Last().Term), cmp.Compare(b.Last().Index, a.Last().Index))
	})}
}

// Last returns the index that a state should reach. It leaves out uncommitted entries that only a log without its key
// has.
func (ml MergedLog) Last() (last uint64) {
	found := false
	for _, l := range ml.logs {
		last = max(last, l.Commit)
		if _, err := l.Entry(l.Last().Index); !found && !errors.Is(err, fault.Refused) {
			last = max(last, l.Last().Index)
			found = true
		}
	}
	return last
}

// EndsAt reports whether an undamaged end of a log confirms that nothing was lost after index.
func (ml MergedLog) EndsAt(index uint64) bool {
	return index >= ml.Last() && slices.ContainsFunc(ml.logs, func(l *wal.ReadOnlyLog) bool {
		return !l.DamagedEnd && l.Last().Index >= index
	})
}

// Replay applies to m the entries after its state, up to the first one that no log has. It calls onApplied after each.
func (ml MergedLog) Replay(ctx context.Context, m Machine, onApplied func(index uint64)) error {
	return ml.replay(ctx, m, math.MaxUint64, onApplied)
}

func (ml MergedLog) replay(ctx context.Context, m Machine, last uint64, onApplied func(index uint64)) error {
	for index := m.Applied() + 1; ctx.Err() == nil; index++ {
		e, ok := ml.provenEntry(index)
		if !ok || index > last {
			return nil
		}
		if _, err := m.Apply(index, e.Proposals); err != nil {
			return err
		}
		onApplied(index)
	}
	return fault.WrapKind("raft replay", fault.KindOfContext(ctx), ctx.Err())
}

func (ml MergedLog) provenEntry(index uint64) (Entry, bool) {
	// One leader wrote all entries of a term, in one sequence. So an entry belongs to the history if it has the term of
	// an entry of the history at the same or a later index.
	var provenTerms []uint64
	for i, l := range ml.logs {
		next := l.FirstFrom(index)
		if next.Index == 0 || (i > 0 && next.Index > l.Commit && !slices.Contains(provenTerms, next.Term)) {
			continue
		}
		provenTerms = append(provenTerms, next.Term)
		if stored, err := l.Entry(index); err == nil {
			if e, err := decodeWAL(stored); err == nil {
				return e, true
			}
		}
	}
	return Entry{}, false
}

// ReplayCommitted is Replay without the entries that no log knows to be committed.
func (ml MergedLog) ReplayCommitted(ctx context.Context, m Machine, onApplied func(index uint64)) error {
	var commit uint64
	for _, l := range ml.logs {
		commit = max(commit, l.Commit)
	}
	return ml.replay(ctx, m, commit, onApplied)
}
