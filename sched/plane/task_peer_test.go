package plane

import (
	"testing"

	"dfs/cluster/level"
	"dfs/cluster/state"
)

func (w *world) raiseLevel(format uint32) {
	w.raw(state.Encode(state.SetLevel{Level: format})) // its result is not one of the plane
}

func programWith(o RunOptions) Spec {
	s := program("job")
	s.Env = o.Variables(nil)
	return s
}

func TestTaskWaitsForItsChosenPeer(t *testing.T) {
	// An earlier version passes the option on as a variable, and all replicas must agree with it.
	for format, want := range map[uint32]string{level.NoSurprises: "", level.Everyday: "host-a"} {
		w := newWorld(t)
		w.raiseLevel(format)
		id := w.submit(programWith(RunOptions{Peer: "host-a"}))
		check := func(after string) {
			t.Helper()
			if x := w.task(id); x.State != TaskPending || x.OnlyPeer != want {
				t.Errorf("level %d, after %s: %v for %q, want %q", format, after, x.State, x.OnlyPeer, want)
			}
		}
		check("the submission")
		s := w.session("host-a")
		w.take(s, id)
		w.ring(s)
		check("a lost attempt")
		w.ok(ended(id, w.take(w.session("host-a"), id), 1))
		w.ok(&Retry{ID: id})
		check("a retry")
	}
	op := &Submit{Tasks: []Spec{program("any"), programWith(RunOptions{Peer: "host-a"})}}
	if got := op.level(); got != level.Everyday {
		t.Errorf("a chosen peer is admitted at level %d, which ignores it", got)
	}
}
