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

// In random histories with dying peers, no task is lost or ends twice, no late attempt publishes a result, no task
// starts before those that it follows, also after a retry, and all tasks end.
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
	hasRequeue := hasFollowers && r.IntN(8) > 0
	if hasRequeue {
		w.raiseLevel(level.TrueResults)
	}
	tokens := map[uint64]uint64{} // token of the running attempt, by task
	old := map[uint64]uint64{}    // invalid tokens with their tasks
	follows := map[uint64]Spec{}  // as submitted, by task; a Retry op removes the entry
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
		switch n := r.IntN(14); {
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
					follows[res.ID+uint64(i)] = op.Tasks[i]
				}
			}
		case n < 6:
			ready := w.work()
			if len(ready) == 0 {
				return
			}
			id := any(ready)
			if awaited := w.unsuccessful(follows[id]); len(awaited) > 0 {
				t.Fatalf("task %d is ready before task %d has succeeded", id, awaited[0].ID)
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
		case n > 11 && submits && len(ids) > 0:
			// As a user would, retry a task that has not succeeded, often after those that it follows.
			id := any(ids[max(0, len(ids)-20):])
			if r.IntN(2) == 0 {
				w.ok(&Cancel{id})
			}
			if !hasRequeue || r.IntN(5) == 0 {
				if _, err := w.do(&Retry{id}); err == nil {
					delete(follows, id)
				}
				break
			}
			for _, earlier := range w.unsuccessful(follows[id]) {
				if r.IntN(3) > 0 {
					w.requeue(earlier.ID, follows[earlier.ID])
				}
			}
			w.requeue(id, follows[id])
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

// unsuccessful returns the tasks that spec follows, and that have not succeeded.
func (w *world) unsuccessful(spec Spec) []Task {
	if len(spec.After)+len(spec.AfterBatches) == 0 {
		return nil
	}
	all, _ := w.view().Tasks(0, noLimit)
	return slices.DeleteFunc(all, func(t Task) bool {
		isFollowed := slices.Contains(spec.After, t.ID) || slices.Contains(spec.AfterBatches, t.Batch)
		return t.State == TaskDone || !isFollowed
	})
}

// requeue proposes a Requeue op for a task that was submitted with spec, and checks the answer.
func (w *world) requeue(id uint64, spec Spec) {
	w.t.Helper()
	switch state := w.task(id).State; {
	case state != TaskFailed && state != TaskCancelled:
		w.fails(fault.Conflict, &Requeue{id})
	case slices.ContainsFunc(w.unsuccessful(spec), func(t Task) bool { return t.State.Ended() }):
		w.fails(fault.Refused, &Requeue{id})
	default:
		w.ok(&Requeue{id})
		if t := w.task(id); (t.Waits == ForDependency) != (len(w.unsuccessful(spec)) > 0) {
			w.t.Fatalf("after a retry: %+v", t)
		}
	}
}
