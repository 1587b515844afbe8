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
		w := newWorld(t)
		w.raw(state.Encode(state.RaiseFormatLevel{Level: now}))
		spec := program("sq.py")
		spec.Same = []byte("a")
		spec.TrustCache = true
		w.ahead = 30 * 24 * time.Hour
		id := w.submit(spec)
		w.ok(ended(id, w.take(w.session("host-a"), id), 0))
		w.ahead = 0
		if x := w.task(w.submit(spec)); (x.ResultFrom == id) != used {
			t.Errorf("level %d: %+v", now, x)
		}
	}
}
