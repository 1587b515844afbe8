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
func TestTaskInvariantsHoldInRandomHistories(t *testing.T) {
	for seed := range testenv.Seeds(t, testenv.ByTier(2, 4, 2_000)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { runRandomTaskHistory(t, rand.New(rand.NewPCG(seed, 1))) })
	}
}

func runRandomTaskHistory(t *testing.T, r *rand.Rand) {
	w := newFixture(t)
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
	pick := func(from []uint64) uint64 { return from[r.IntN(len(from))] }
	for range 3 {
		sessions = append(sessions, w.openSession("peer"))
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
				s := taskSpec("x")
				s.Retries = uint64(r.IntN(3))
				s.Once = r.IntN(8) == 0
				s.Priority = int64(r.IntN(3))
				if len(ids) > 0 && r.IntN(3) == 0 {
					s.After = []uint64{pick(ids), pick(ids)}
				} else if hasFollowers && len(ids) > 0 && r.IntN(3) == 0 {
					s.AfterBatches = []uint64{w.task(pick(ids)).Batch, w.task(ids[len(ids)-1]).Batch}
				} else if r.IntN(4) == 0 {
					s.Same = []byte{byte(r.IntN(5))}
					s.TrustCache = true
				}
				op.Tasks[i] = s
			}
			if res, err := w.propose(op); err == nil { // a task that it follows may have failed
				for i := range op.Tasks {
					ids = append(ids, res.ID+uint64(i))
					follows[res.ID+uint64(i)] = op.Tasks[i]
				}
			}
		case n < 6:
			ready := w.readyTasks()
			if len(ready) == 0 {
				return
			}
			id := pick(ready)
			if awaited := w.unmetDependencies(follows[id]); len(awaited) > 0 {
				t.Fatalf("task %d is ready before task %d has succeeded", id, awaited[0].ID)
			}
			if token := w.take(pick(sessions), id); token != 0 {
				tokens[id] = token
			}
		case n < 9 && len(tokens) > 0:
			id := pick(slices.Sorted(maps.Keys(tokens)))
			w.mustPropose(finishOp(id, tokens[id], int64(r.IntN(2))))
			lose(id)
		case n == 9 && submits && len(ids) > 0:
			w.mustPropose(&Cancel{pick(ids)})
		case n == 10 && len(w.alarms) > 0 && r.IntN(4) == 0:
			i := r.IntN(len(sessions))
			for id := range tokens {
				if w.task(id).Session == sessions[i] {
					lose(id)
				}
			}
			w.mustPropose(&Close{sessions[i]})
			sessions[i] = w.openSession("peer")
		case n > 11 && submits && len(ids) > 0:
			// As a user would, retry a task that has not succeeded, often after those that it follows.
			id := pick(ids[max(0, len(ids)-20):])
			if r.IntN(2) == 0 {
				w.mustPropose(&Cancel{id})
			}
			if !hasRequeue || r.IntN(5) == 0 {
				if _, err := w.propose(&Retry{id}); err == nil {
					delete(follows, id)
				}
				break
			}
			for _, earlier := range w.unmetDependencies(follows[id]) {
				if r.IntN(3) > 0 {
					w.requeue(earlier.ID, follows[earlier.ID])
				}
			}
			w.requeue(id, follows[id])
		default:
			for _, id := range slices.Sorted(maps.Keys(w.alarms)) {
				if !slices.Contains(sessions, id) {
					w.fireAlarm(id)
					break
				}
			}
		}

		if len(old) > 0 {
			token := pick(slices.Sorted(maps.Keys(old)))
			w.requireRefused(fault.Stale, finishOp(old[token], token, 0))
		}
		if r.IntN(5) == 0 {
			w.checkTaskInvariants(tokens)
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

	w.checkTaskInvariants(tokens)
	all, _ := w.view().Tasks(0, noLimit)
	for _, x := range all {
		if !x.State.Ended() {
			t.Errorf("it never ends: %+v", x)
		}
	}
}

// unmetDependencies returns the tasks that spec follows, and that have not succeeded.
func (w *planeFixture) unmetDependencies(spec Spec) []Task {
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
func (w *planeFixture) requeue(id uint64, spec Spec) {
	w.t.Helper()
	switch state := w.task(id).State; {
	case state != TaskFailed && state != TaskCancelled:
		w.requireRefused(fault.Conflict, &Requeue{id})
	case slices.ContainsFunc(w.unmetDependencies(spec), func(t Task) bool { return t.State.Ended() }):
		w.requireRefused(fault.Refused, &Requeue{id})
	default:
		w.mustPropose(&Requeue{id})
		if t := w.task(id); (t.Waits == ForDependency) != (len(w.unmetDependencies(spec)) > 0) {
			w.t.Fatalf("after a retry: %+v", t)
		}
	}
}
