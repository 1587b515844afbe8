package control

import (
	"context"
	"testing"
	"time"

	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
	"dfs/sched/plane/link/linktest"
)

// stoppingPeer answers a limited number of questions.
type stoppingPeer struct {
	*linktest.Peer
	answersLeft int
}

func (p *stoppingPeer) Ask(ctx context.Context, ask plane.Ask, fresh bool) (plane.Reply, time.Duration, error) {
	if p.answersLeft == 0 {
		return plane.Reply{}, 0, fault.New("plane", fault.Unreachable, "the daemon restarts")
	}
	p.answersLeft--
	return p.Peer.Ask(ctx, ask, fresh)
}

func TestOutputKeepsItsPositionWhileTheDaemonIsAway(t *testing.T) {
	peer := newTestPeer(t)
	id := must[Submitted](t)(New(peer, nil).submitter.batch(t.Context(), scriptBatch(1, 0))).IDs[0]
	s := New(&stoppingPeer{Peer: peer, answersLeft: 1}, nil)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()

	doc, err := s.outputs.nextOutput(ctx, OutputAsk{ID: id, Attempt: 1, From: 7}, link.OutputPartMin)

	if err != nil || doc.Attempt != 1 || doc.Next != 7 {
		t.Errorf("got attempt %d and position %d, want 1 and 7: %v", doc.Attempt, doc.Next, err)
	}
}
