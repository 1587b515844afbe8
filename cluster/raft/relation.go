package raft

import (
	"bytes"
	"context"

	"dfs/cluster/raft/wal"
)

// HistoryRelation says whether two stopped peers have the same history. They may not, if a voter was restored from a
// backup.
type HistoryRelation int

// The relations.
const (
	Unproven HistoryRelation = iota
	OneHistory
	TwoHistories
)

// CompareLogs compares two stopped logs of one epoch.
func CompareLogs(a, b *wal.ReadOnlyLog) HistoryRelation {
	logs := NewMergedLog([]*wal.ReadOnlyLog{a, b}).logs
	winner := logs[0]
	loser := logs[1]
	end := min(a.Last().Index, b.Last().Index)
	found := Unproven

	for at := loser.FirstFrom(1); at.Index != 0 && at.Index <= end; at = loser.FirstFrom(at.Index + 1) {
		other := winner.FirstFrom(at.Index)
		if other.Index == at.Index && other.Term != at.Term {
			if at.Index <= loser.Commit {
				return TwoHistories
			}
			return Unproven // a later leader has replaced the entry, unless the state shows that it was committed
		}

		x, xerr := winner.Entry(at.Index)
		y, yerr := loser.Entry(at.Index)
		switch {
		case xerr != nil || yerr != nil:
			found = Unproven
		case !bytes.Equal(x.Data, y.Data):
			return TwoHistories
		case x.Kind == proposalsKind && len(x.Data) > 0 && !isLimitEntry(x.Data): // other entries are equal by chance
			found = OneHistory
		}
	}

	if a.Ragged || b.Ragged { // a state may go further than its log
		return Unproven
	}
	return found
}

// ReplayCommitted is Replay without the entries that no log knows to be committed.
func (ml MergedLog) ReplayCommitted(ctx context.Context, m Machine, applied func(index uint64)) error {
	var commit uint64
	for _, l := range ml.logs {
		commit = max(commit, l.Commit)
	}
	return ml.replay(ctx, m, commit, applied)
}
