package recovery

import (
	"testing"
	"time"

	"dfs/cluster/raft"
	"dfs/net/wire/wiretest"
)

func TestLogSummaryKeepsItsEncoding(t *testing.T) {
	tail := raft.LogTail{Last: 300, Term: 2, Written: time.Unix(1_700_000_000, 5)}

	wiretest.CheckMessage(t, "log-summary", logSummary{tail: tail, leader: "host-a", logLost: true})
	wiretest.CheckMessage(t, "log-summary-held-back", logSummary{tail: tail, heldBack: true})
}
