package recovery

import (
	"context"

	"dfs/cluster/raft"
	"dfs/net/cluster"
)

// TailOf asks a member for the synced end of its log, from which a recovery there would begin. It is zero if that log
// is lost or not in use. Release 0.1.0 answers with fault.Unsupported.
func (e *Epochs) TailOf(ctx context.Context, id cluster.PeerID) (raft.Tail, error) {
	var w logSummary
	if err := e.Net.Call(ctx, id, &askLogSummary{}, &w); err != nil || w.logless || w.stateless || w.held {
		return raft.Tail{}, err
	}
	return w.tail, nil
}
