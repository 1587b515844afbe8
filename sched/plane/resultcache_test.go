package plane

import (
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/cluster/state"
)

// A result that was stored by a clock far ahead is not fresh until that time. Earlier levels keep their result.
func TestResultFromTheFutureIsNotUsed(t *testing.T) {
	for now, used := range map[uint32]bool{level.Packs: true, level.Safety: false} {
		w := newFixture(t)
		w.proposeBody(state.Encode(state.RaiseFormatLevel{Level: now}))
		spec := taskSpec("sq.py")
		spec.Same = []byte("a")
		spec.TrustCache = true
		w.clockAhead = 30 * 24 * time.Hour
		id := w.submit(spec)
		w.mustPropose(finishOp(id, w.take(w.openSession("host-a"), id), 0))
		w.clockAhead = 0

		if x := w.task(w.submit(spec)); (x.ResultFrom == id) != used {
			t.Errorf("level %d: %+v", now, x)
		}
	}
}
