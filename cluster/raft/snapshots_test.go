package raft

import (
	"testing"
	"time"

	"dfs/net/cluster"
)

type stubSnapshot struct{ Snapshot }

func (stubSnapshot) Close() {}

// A snapshot that a peer pulls stays open, even if others are opened that no peer has asked for.
func TestPulledSnapshotStaysOpen(t *testing.T) {
	var s servedSnapshots
	puller := cluster.PeerID{1}
	s.add(stubSnapshot{}, 1, 0)
	pulled := s.claim(puller, 1, 0)
	for i := range 3 * servedMax {
		s.add(stubSnapshot{}, uint64(i), time.Duration(i+1))
	}
	if s.find(pulled.id, puller, time.Second) != pulled || len(s.snapshots) != servedMax {
		t.Errorf("it is closed, or too many are open: %d", len(s.snapshots))
	}
}
