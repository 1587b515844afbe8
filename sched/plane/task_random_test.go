package plane

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"dfs/cluster/level"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// In random histories with dying peers, no task is lost or ends twice, no late attempt publishes a result, and all
// tasks end.
func TestTaskInvariants(t *testing.T) {
	for seed := range testenv.Seeds(t, testenv.ByTier(2, 4, 2_000)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { playTasks(t, rand.New(rand.NewPCG(seed, 1))) })
	}
}

func playTasks(t *testing.T, r *rand.Rand) {
	w := newWorld(t)
	hasFollowers := r.IntN(4) > 0
	if hasFollowers {
		w.raiseLevel(level.WayBack)
	}
	tokens := map[uint64]uint64{} // token of the running attempt, by task
	old := map[uint64]uint64{}    // invalid tokens with their tasks
	var ids, sessions []uint64
	any := func(from []uint64) uint64 { return from[r.IntN(len(from))] }
	for range 3 {
		sessions = append(sessions, w.session("peer"))
	}

	lose := func(id uint64) {
		if token := tokens[id]; token != 0 {
			old[token] = id
			delete(tokens, id)
		}
	}

	step := func(submits bool) {
		switch n := r.IntN(12); {
		case n < 2 && submits:
			op := &Submit{Program: []byte("x"), AtOnce: uint64(r.IntN(3)), Tasks: make([]Spec, 1+r.IntN(4))}
			for i := range op.Tasks {
				s := program("x")
				s.Retries = uint64(r.IntN(3))
				s.Once = r.IntN(8) == 0
				s.Priority = int64(r.IntN(3))
				if len(ids) > 0 && r.IntN(3) == 0 {
					s.After = []uint64{any(ids), any(ids)}
				} else if hasFollowers && len(ids) > 0 && r.IntN(3) == 0 {
					s.AfterBatches = []uint64{w.task(any(ids)).Batch, w.task(ids[len(ids)-1]).Batch}
				} else if r.IntN(4) == 0 {
					s.Same = []byte{byte(r.IntN(5))}
					s.TrustCache = true
				}
				op.Tasks[i] = s
			}
			if res, err := w.do(op); err == nil { // a task that it follows may have failed
				for i := range op.Tasks {
					ids = append(ids, res.ID+uint64(i))
				}
			}
		case n < 6:
			ready := w.work()
			if len(ready) == 0 {
				return
			}
			id := any(ready)
			follows := w.task(id).AfterBatches
			isAwaited := func(t Task) bool { return t.State != TaskDone && slices.Contains(follows, t.Batch) }
			if len(follows) > 0 && w.countTasks(isAwaited) > 0 {
				t.Fatalf("task %d is ready before its batches", id)
			}
			if token := w.take(any(sessions), id); token != 0 {
				tokens[id] = token
			}
		case n < 9 && len(tokens) > 0:
			id := any(slices.Sorted(maps.Keys(tokens)))
			w.ok(ended(id, tokens[id], int64(r.IntN(2))))
			lose(id)
		case n == 9 && submits && len(ids) > 0:
			w.ok(&Cancel{any(ids)})
		case n == 10 && len(w.alarms) > 0 && r.IntN(4) == 0:
			i := r.IntN(len(sessions))
			for id := range tokens {
				if w.task(id).Session == sessions[i] {
					lose(id)
				}
			}
			w.ok(&Close{sessions[i]})
			sessions[i] = w.session("peer")
		default:
			for _, id := range slices.Sorted(maps.Keys(w.alarms)) {
				if !slices.Contains(sessions, id) {
					w.ring(id)
					break
				}
			}
		}

		if len(old) > 0 {
			token := any(slices.Sorted(maps.Keys(old)))
			w.fails(fault.Stale, ended(old[token], token, 0))
		}
		if r.IntN(5) == 0 {
			w.tasksHold(tokens)
		}
	}

	for range 300 {
		step(true)
	}
	for range 3_000 {
		if s, _ := w.view().Schedule(); s.Pending+s.Running == 0 {
			return
		}
		step(false)
	}

	w.tasksHold(tokens)
	all, _ := w.view().Tasks(0, noLimit)
	for _, x := range all {
		if !x.State.Ended() {
			t.Errorf("it never ends: %+v", x)
		}
	}
}
