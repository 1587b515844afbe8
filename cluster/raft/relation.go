package raft

import (
	"bytes"

	"dfs/cluster/raft/wal"
)

// HistoryRelation says whether two stopped peers have the same history. Their histories can differ if a voter was
// restored from a backup.
type HistoryRelation int

// The relations.
const (
	Unproven     HistoryRelation = iota // the logs prove neither of the others
	OneHistory                          // one log continues the other
	TwoHistories                        // the logs contradict each other
)

// CompareLogs returns the relation of two stopped logs of one epoch, by the entries that both have. The loser is the
// log that would lose an election.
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
			// Only equal proposals prove one history. The log's own entries can be equal by chance.
			relation = OneHistory
		}
	}

	if a.DamagedEnd || b.DamagedEnd { // the state may contain entries that its log has lost
		return Unproven
	}
	return relation
}
