package recovery

import (
	"context"
	"slices"

	"dfs/cluster/raft"
	"dfs/net/cluster"
)

// TailOf asks a storing member for the synced end of its log, from which a recovery there would begin. It is zero if
// that log is lost or not in use. Release 0.1.0 answers with fault.Unsupported.
func (e *EpochManager) TailOf(ctx context.Context, id cluster.PeerID) (raft.LogTail, error) {
	var summary logSummary
	if err := e.Net.Call(ctx, id, &logSummaryRequest{}, &summary); err != nil || summary.logLost ||
		summary.stateMissing || summary.heldBack {
		return raft.LogTail{}, err
	}
	return summary.tail, nil
}

// syncsLate reports whether a power cut may have taken applied entries from this peer's log.
func (e *EpochManager) syncsLate() bool {
	self, _ := e.Roster.Member(e.ID.ID())
	voterIDs := e.State.Group.Status().Voters
	return self.NoStore && len(voterIDs) >= raft.BystanderVoters && !slices.Contains(voterIDs, self.ID)
}
