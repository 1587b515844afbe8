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

func runRandomTaskHistory(t *testing.T, rng *rand.Rand) {
	f := newFixture(t)
	hasFollowers := rng.IntN(4) > 0
	if hasFollowers {
		f.raiseLevel(level.WayBack)
	}
	hasRequeue := hasFollowers && rng.IntN(8) > 0
	if hasRequeue {
		f.raiseLevel(level.TrueResults)
	}
	hasRevive := hasRequeue && rng.IntN(4) > 0
	if hasRevive {
		f.raiseLevel(level.Cooperation)
	}

	tokens := map[uint64]uint64{}      // token of the running attempt, by task
	staleTokens := map[uint64]uint64{} // invalid tokens with their tasks
	specs := map[uint64]Spec{}         // as submitted, by task; a Retry op removes the entry
	var ids, sessions []uint64
	pick := func(from []uint64) uint64 { return from[rng.IntN(len(from))] }
	for range 3 {
		sessions = append(sessions, f.openSession("peer"))
	}

	invalidateToken := func(id uint64) {
		if token := tokens[id]; token != 0 {
			staleTokens[token] = id
			delete(tokens, id)
		}
	}

	runRandomStep := func(maySubmit bool) {
		switch n := rng.IntN(14); {
		case n < 2 && maySubmit:
			op := &Submit{Program: []byte("x"), AtOnce: uint64(rng.IntN(3)), Tasks: make([]Spec, 1+rng.IntN(4))}
			for i := range op.Tasks {
				s := taskSpec("x")
				s.Retries = uint64(rng.IntN(3))
				s.Once = rng.IntN(8) == 0
				s.Priority = int64(rng.IntN(3))
				if len(ids) > 0 && rng.IntN(3) == 0 {
					s.After = []uint64{pick(ids), pick(ids)}
				} else if hasFollowers && len(ids) > 0 && rng.IntN(3) == 0 {
					s.AfterBatches = []uint64{f.task(pick(ids)).Batch, f.task(ids[len(ids)-1]).Batch}
				} else if rng.IntN(4) == 0 {
					s.Same = []byte{byte(rng.IntN(5))}
					s.TrustCache = true
				}
				op.Tasks[i] = s
			}
			if res, err := f.propose(op); err == nil { // a task that it follows may have failed
				for i := range op.Tasks {
					ids = append(ids, res.ID+uint64(i))
					specs[res.ID+uint64(i)] = op.Tasks[i]
				}
			}
		case n < 6:
			ready := f.readyTasks()
			if len(ready) == 0 {
				return
			}
			id := pick(ready)
			if awaited := f.unmetDependencies(specs[id]); len(awaited) > 0 {
				t.Fatalf("task %d is ready before task %d has succeeded", id, awaited[0].ID)
			}
			if token := f.take(pick(sessions), id); token != 0 {
				tokens[id] = token
			}
		case n < 9 && len(tokens) > 0:
			id := pick(slices.Sorted(maps.Keys(tokens)))
			f.mustPropose(finishOp(id, tokens[id], int64(rng.IntN(2))))
			invalidateToken(id)
		case n == 9 && maySubmit && len(ids) > 0:
			f.mustPropose(&Cancel{pick(ids)})
		case n == 10 && len(f.alarms) > 0 && rng.IntN(4) == 0:
			i := rng.IntN(len(sessions))
			for id := range tokens {
				if f.task(id).Session == sessions[i] {
					invalidateToken(id)
				}
			}
			f.mustPropose(&Close{sessions[i]})
			sessions[i] = f.openSession("peer")
		case n > 11 && maySubmit && len(ids) > 0:
			// As a user would, retry a task that has not succeeded, often after those that it follows.
			id := pick(ids[max(0, len(ids)-20):])
			if rng.IntN(2) == 0 {
				f.mustPropose(&Cancel{id})
			}
			if !hasRequeue || rng.IntN(5) == 0 {
				if _, err := f.propose(&Retry{id}); err == nil {
					delete(specs, id)
				}
				break
			}
			for _, earlier := range f.unmetDependencies(specs[id]) {
				if rng.IntN(3) > 0 {
					f.requeue(earlier.ID, specs[earlier.ID], hasRevive)
				}
			}
			f.requeue(id, specs[id], hasRevive)
			if hasRevive && rng.IntN(2) == 0 {
				f.mustPropose(&Revive{IDs: ids[max(0, len(ids)-20):]})
			}
		default:
			for _, id := range slices.Sorted(maps.Keys(f.alarms)) {
				if !slices.Contains(sessions, id) {
					f.fireAlarm(id)
					break
				}
			}
		}

		if len(staleTokens) > 0 {
			token := pick(slices.Sorted(maps.Keys(staleTokens)))
			f.requireRefused(fault.Stale, finishOp(staleTokens[token], token, 0))
		}
		if rng.IntN(5) == 0 {
			f.checkTaskInvariants(tokens)
		}
	}

	for range 300 {
		runRandomStep(true)
	}
	for range 3_000 {
		if s, _ := f.view().Schedule(); s.Pending+s.Running == 0 {
			return
		}
		runRandomStep(false)
	}

	f.checkTaskInvariants(tokens)
	tasks, _ := f.view().Tasks(0, noLimit)
	for _, task := range tasks {
		if !task.State.Ended() {
			t.Errorf("it never ends: %+v", task)
		}
	}
}

// unmetDependencies returns the tasks that spec follows, and that have not succeeded.
func (f *planeFixture) unmetDependencies(spec Spec) []Task {
	if len(spec.After)+len(spec.AfterBatches) == 0 {
		return nil
	}
	tasks, _ := f.view().Tasks(0, noLimit)
	return slices.DeleteFunc(tasks, func(t Task) bool {
		isFollowed := slices.Contains(spec.After, t.ID) || slices.Contains(spec.AfterBatches, t.Batch)
		return t.State == TaskDone || !isFollowed
	})
}

// requeue proposes a Requeue op for a task that was submitted with spec, and checks the answer.
func (f *planeFixture) requeue(id uint64, spec Spec, acceptsRedundant bool) {
	f.t.Helper()
	switch state := f.task(id).State; {
	case state != TaskFailed && state != TaskCancelled && acceptsRedundant:
		if res, err := f.propose(&Requeue{id}); (err == nil && res.Outcome != Repeat) || f.task(id).State != state {
			f.t.Fatalf("after a redundant retry of a task that was %s: %+v", state, f.task(id))
		}
	case state != TaskFailed && state != TaskCancelled:
		f.requireRefused(fault.Conflict, &Requeue{id})
	case slices.ContainsFunc(f.unmetDependencies(spec), func(t Task) bool { return t.State.Ended() }):
		f.requireRefused(fault.Refused, &Requeue{id})
	default:
		f.mustPropose(&Requeue{id})
		if t := f.task(id); (t.Waits == ForDependency) != (len(f.unmetDependencies(spec)) > 0) {
			f.t.Fatalf("after a retry: %+v", t)
		}
	}
}
