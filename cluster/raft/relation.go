package raft

import (
	"bytes"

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
	relation := Unproven

	for pos := loser.FirstFrom(1); pos.Index != 0 && pos.Index <= end; pos = loser.FirstFrom(pos.Index + 1) {
		other := winner.FirstFrom(pos.Index)
		if other.Index == pos.Index && other.Term != pos.Term {
			if pos.Index <= loser.Commit {
				return TwoHistories
			}
			return Unproven // a later leader has replaced the entry, unless the state shows that it was committed
		}

		winnerEntry, winnerErr := winner.Entry(pos.Index)
		loserEntry, loserErr := loser.Entry(pos.Index)
		switch {
		case winnerErr != nil || loserErr != nil:
			relation = Unproven
		case !bytes.Equal(winnerEntry.Data, loserEntry.Data):
			return TwoHistories
		case winnerEntry.Kind == proposalsKind && len(winnerEntry.Data) > 0 && !isLimitEntry(winnerEntry.Data):
			// other entries are equal by chance
			relation = OneHistory
		}
	}

	if a.DamagedEnd || b.DamagedEnd { // a state may go further than its log
		return Unproven
	}
	return relation
}
