package control

import (
	"testing"

	"dfs/net/fault"
	"dfs/sched/plane"
)

func TestIDPrefixMatchesNoTask(t *testing.T) {
	peer := newTestPeer(t)
	s := startService(t, peer)
	ctx := t.Context()
	for range 20 { // ids follow the index of the log
		mustPropose(t, peer, &plane.SetResource{Name: "gpu", Total: 1})
	}
	id := must[Submitted](t)(s.submitter.submit(ctx, TaskAsk{Command: []string{"true"}})).IDs[0]

	_, cancelErr := s.tasks.cancel(ctx, TaskName{ID: id[:1]})
	_, waitErr := s.tasks.wait(ctx, TaskName{ID: id[:1]})
	_, afterErr := s.submitter.submit(ctx, TaskAsk{Command: []string{"true"}, After: []string{id[:1]}})

	for _, err := range []error{cancelErr, waitErr, afterErr} {
		if fault.KindOf(err) != fault.NotExist {
			t.Errorf("%s for task %s: %v", id[:1], id, err)
		}
	}
}
