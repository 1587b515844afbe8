package pool

import "dfs/net/cluster"

// A store that loses power loses its unsynced extents, but its next sync succeeds anyway. To reveal that, each answer
// of a store contains a number that changes whenever the store starts (remote.Options.OnStart). After a sync, the
// caller asks RestartedSince whether the store has restarted since the put.

// peerRestartTracker records which run of each peer's store answered last. Guarded by Pool.mu.
type peerRestartTracker struct {
	restartCount   uint64                    // restarts noticed, of all stores
	lastRunID      map[cluster.PeerID]uint64 // the run that answered last
	countAtRestart map[cluster.PeerID]uint64 // value of restartCount at the peer's last restart
}

// RestartMark returns a number for the present moment, never 0. Take it before a put, and pass it to RestartedSince
// after the sync.
func (p *Pool) RestartMark() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.restarts.restartCount + 1
}

// RecordStart records which run of a peer's store has answered a put or a sync.
func (p *Pool) RecordStart(peer cluster.PeerID, runID uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := &p.restarts
	if last, known := s.lastRunID[peer]; known && last != runID {
		s.restartCount++
		s.countAtRestart[peer] = s.restartCount
	}
	s.lastRunID[peer] = runID
}

// RestartedSince reports whether a peer's store was restarted since a RestartMark, as far as its answers show. Extents
// that were put before and not synced may be lost then. Call it after a sync.
func (p *Pool) RestartedSince(peer cluster.PeerID, mark uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.restarts.countAtRestart[peer] >= mark
}
