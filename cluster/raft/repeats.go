package raft

import (
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"dfs/net/cluster"
)

// largeBytes may need a second on a thin link. Messages of that size are repeated less often, because the copies would
// delay everything behind them, leases too.
const largeBytes = 128 << 10

// repeatFilter thins out large probes. The library repeats a probe for each answer to a heartbeat, and the
// heartbeats that have waited behind the probe are all answered before it is on the follower's disk. The zero value is
// ready.
type repeatFilter struct {
	mu   sync.Mutex
	last map[cluster.PeerID]largeAppend
}

type largeAppend struct {
	term, index uint64
	sentAt      time.Duration
}

// isTooSoon reports whether outgoing repeats the last large append to its peer within a second.
func (f *repeatFilter) isTooSoon(outgoing OutgoingMessage, now func() time.Duration) bool {
	m, ok := outgoing.Message.(*libraryMessage)
	if !ok || m.msg.GetType() != pb.MsgApp {
		return false
	}

	bytes := 0
	for _, e := range m.msg.GetEntries() {
		bytes += len(e.GetData())
	}
	if bytes < largeBytes {
		return false
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	current := largeAppend{m.msg.GetTerm(), m.msg.GetIndex(), now()}
	last := f.last[outgoing.To]
	if current.term == last.term && current.index == last.index && current.sentAt-last.sentAt < time.Second {
		return true
	}
	if f.last == nil {
		f.last = map[cluster.PeerID]largeAppend{}
	}
	f.last[outgoing.To] = current
	return false
}
