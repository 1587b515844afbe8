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
	logs []*wal.ReadOnlyLog // in the order in which they would win an election
}

// NewMergedLog returns the merged log of logs. The caller keeps them open while it is used, and closes them.
func NewMergedLog(logs []*wal.ReadOnlyLog) MergedLog {
	return MergedLog{slices.SortedStableFunc(slices.Values(logs), func(a, b *wal.ReadOnlyLog) int {
		return cmp.Or(cmp.Compare(b.Last().Term, a.Last().Term), cmp.Compare(b.Last().Index, a.Last().Index))
	})}
}

// Last returns the index that a state should reach: the end of the first log whose last entry is not locked by a
// missing key, or the highest known commit if that is higher.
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

// EndsAt reports whether nothing was lost after index. Only a log with an undamaged end can confirm that.
func (ml MergedLog) EndsAt(index uint64) bool {
	return index >= ml.Last() && slices.ContainsFunc(ml.logs, func(l *wal.ReadOnlyLog) bool {
		return !l.DamagedEnd && l.Last().Index >= index
	})
}

// Replay applies to m the entries after its state, up to the first one that no log has. It calls onApplied after each.
func (ml MergedLog) Replay(ctx context.Context, m Machine, onApplied func(index uint64)) error {
	return ml.replay(ctx, m, math.MaxUint64, onApplied)
}

// replay is Replay, but stops after the entry last.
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

// provenEntry returns the entry at index from the first log that can read it and provably belongs to the history there.
// It returns false if there is none.
func (ml MergedLog) provenEntry(index uint64) (Entry, bool) {
	// The first log defines the history. Another log agrees with it up to an entry that it knows to be committed. It
	// also agrees up to an entry whose term the history has at index or later, because one leader wrote all entries of
	// a term, in one sequence.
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

// ReplayCommitted is like Replay, but stops after the newest entry that some log knows to be committed.
func (ml MergedLog) ReplayCommitted(ctx context.Context, m Machine, onApplied func(index uint64)) error {
	var commit uint64
	for _, l := range ml.logs {
		commit = max(commit, l.Commit)
	}
	return ml.replay(ctx, m, commit, onApplied)
}
