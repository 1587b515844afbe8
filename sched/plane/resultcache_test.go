package plane

import (
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/cluster/state"
)

// A result that was stored by a clock far ahead is not fresh until that time. Earlier levels keep their result.
func TestResultFromTheFutureIsNotUsed(t *testing.T) {
	for format, wantUsed := range map[uint32]bool{level.Packs: true, level.Safety: false} {
		f := newFixture(t)
		f.proposeBody(state.Encode(state.RaiseFormatLevel{Level: format}))
		spec := taskSpec("sq.py")
		spec.Same = []byte("a")
		spec.TrustCache = true
		f.clockAhead = 30 * 24 * time.Hour
		id := f.submit(spec)
		f.mustPropose(finishOp(id, f.take(f.openSession("host-a"), id), 0))
		f.clockAhead = 0

		if task := f.task(f.submit(spec)); (task.ResultFrom == id) != wantUsed {
			t.Errorf("level %d: %+v", format, task)
		}
	}
}
