package link_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/net/clock/clocktest"
	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
	"dfs/sched/plane/link/linktest"
)

// slowLog is a log whose proposals take 10 ms.
type slowLog struct {
	link.Daemon
	earlierLevel bool // the cluster is at an earlier format level

	mu  sync.Mutex
	ops []plane.Op
}

func (s *slowLog) Propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	s.mu.Lock()
	s.ops = append(s.ops, op)
	s.mu.Unlock()
	select {
	case <-time.After(10 * time.Millisecond):
	case <-ctx.Done():
		return plane.Result{}, fault.WrapKind("plane", fault.Canceled, ctx.Err())
	}
	switch op.(type) {
	case *plane.FinishAll, *plane.SubmitAll:
		if s.earlierLevel {
			return plane.Result{}, fault.New("plane", fault.Unsupported, "a later level")
		}
	}
	return s.Daemon.Propose(ctx, op)
}

func (s *slowLog) opCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.ops)
}

func submitOp(name string) *plane.Submit {
	return &plane.Submit{Program: []byte("x"), Tasks: []plane.Spec{{Name: name, Runtime: "auto", Home: "host-a"}}}
}

func TestCombinedOpsKeepIndividualResults(t *testing.T) {
	for name, earlierLevel := range map[string]bool{"of this level": false, "of an earlier level": true} {
		t.Run(name, func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) {
				slow := &slowLog{Daemon: linktest.New(t).Peer("host-a"), earlierLevel: earlierLevel}
				log := link.CombineOps(slow)

				const n = 20
				proposeAll := func(op func(i int) plane.Op) (results [n]plane.Result, errs [n]error) {
					var wg sync.WaitGroup
					for i := range n {
						wg.Go(func() { results[i], errs[i] = log.Propose(t.Context(), op(i)) })
						if i == 0 {
							synctest.Wait() // the first op is under way alone; otherwise all might form one proposal
						}
					}
					wg.Wait()
					return results, errs
				}

				tasks, errs := proposeAll(func(i int) plane.Op {
					op := submitOp("a")
					if i == 5 {
						op.Tasks[0].After = []uint64{1 << 40}
					}
					return op
				})

				var ids []uint64
				for i, r := range tasks {
					if i == 5 {
						if fault.KindOf(errs[i]) != fault.NotExist {
							t.Error(errs[i])
						}
						continue
					}
					if errs[i] != nil || r.ID == 0 || r.Count != 1 || slices.Contains(ids, r.ID) {
						t.Fatal(i, r, errs[i])
					}
					ids = append(ids, r.ID)
				}

				session, err := log.Propose(t.Context(), &plane.Open{TTL: int64(time.Minute)})
				if err != nil {
					t.Fatal(err)
				}
				taken, err := log.Propose(t.Context(), &plane.Take{
					Session: session.ID,
					Peer:    "host-a",
					IDs:     ids,
					Why:     make([]string, len(ids)),
				})
				if err != nil {
					t.Fatal(err)
				}

				before := slow.opCount()
				_, errs = proposeAll(func(i int) plane.Op { // the last one is too late
					i = min(i, len(ids)-1)
					return &plane.Finish{ID: ids[i], Token: taken.Tokens[i], Ending: plane.Ending{Cause: plane.Exited}}
				})

				late := 0
				for _, err := range errs {
					if fault.KindOf(err) == fault.Stale {
						late++
					} else if err != nil {
						t.Error(err)
					}
				}
				if got := slow.opCount() - before; late == 0 || (!earlierLevel && got != 2) ||
					(earlierLevel && got < n) {
					t.Errorf("%d late ends, %d proposals", late, got)
				}

				for _, id := range ids {
					r, _, err := log.Ask(t.Context(), plane.Ask{What: plane.AskTask, Number: id}, false)
					if err != nil || r.Tasks[0].State != plane.TaskDone {
						t.Error(r.Tasks, err)
					}
				}
			})
		})
	}
}

// An op is not proposed if its caller times out while it waits behind another op.
func TestCombineOpsDropsOpsOfTimedOutCallers(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		slow := &slowLog{Daemon: linktest.New(t).Peer("host-a")}
		log := link.CombineOps(slow)
		shortCtx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()

		var wg sync.WaitGroup
		for i := range 4 {
			wg.Go(func() {
				ctx := t.Context()
				if i > 0 { // it waits behind the first
					time.Sleep(time.Microsecond)
					ctx = shortCtx
				}
				if _, err := log.Propose(ctx, submitOp("a")); (i > 0) != (fault.KindOf(err) == fault.Timeout) {
					t.Error(i, err)
				}
			})
		}

		wg.Wait()
		synctest.Wait()
		r, _, err := log.Ask(t.Context(), plane.Ask{What: plane.AskTasks}, false)
		if err != nil || len(r.Tasks) != 1 {
			t.Error(len(r.Tasks), err)
		}
	})
}
