package raft

import (
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"dfs/net/cluster"
)

// largeBytes is the size from which a message may need a second on a thin link. Such messages are repeated less often,
// because the copies would delay everything behind them, leases too.
const largeBytes = 128 << 10

// repeatFilter lets a large append be repeated at most once a second. The zero value is ready for use.
//
// While the library searches for the end of a follower's log, it repeats its append for each answer to a heartbeat. On
// a thin link many heartbeats wait behind a large append, and all are answered before that append is on the follower's
// disk.
type repeatFilter struct {
	mu   sync.Mutex
	last map[cluster.PeerID]largeAppend
}

// largeAppend identifies a large append by its term and the index before its entries.
type largeAppend struct {
	term, index uint64
	sentAt      time.Duration
}

// isTooSoon reports whether outgoing repeats the last large append to its peer within a second. Otherwise it records a
// large append as sent.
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
