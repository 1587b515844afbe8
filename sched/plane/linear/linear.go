// Package linear tests whether the memory, semaphores and queues of the control plane are linearizable: whether all
// calls of the clients have one order in which every answer is right, and in which each call lies between its begin and
// its answer. Clients work on several peers while faults are injected; porcupine searches for the order. The peers are
// replicas in a simulation (sched/plane) or daemons (integration).
package linear

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"dfs/net/fault"
	"dfs/sched/plane"
)

// PlanePeer is a peer with clients: see link.Daemon.
type PlanePeer interface {
	Propose(ctx context.Context, op plane.Op) (plane.Result, error)
	Ask(ctx context.Context, a plane.Ask, fresh bool) (r plane.Reply, age time.Duration, err error)
}

// Workload is the object that clients use: Memory, Semaphores or Queues.
type Workload struct {
	Name         string
	clientCount  int
	setup        func(name string) plane.Op // nil: none
	model        porcupine.Model
	runOperation func(*historyRun, *testClient)
	afterRun     func(*historyRun) // called when all clients have ended; may be nil
}

// Workloads has all workloads. They can run at the same time.
var Workloads = []Workload{Memory, Semaphores, Queues}

// historyRun is the state that the clients of one history share.
type historyRun struct {
	t         testing.TB
	name      string // name of the semaphore or queue, or prefix of the keys; each history has its own
	peers     []PlanePeer
	startTime time.Time

	mu              sync.Mutex
	ops             []porcupine.Operation
	clientCount     int // the last id given out
	newestToken     uint64
	textCount       int
	unknownReceives map[uint64]indeterminateDequeue // by session
}

type testClient struct {
	id       int
	rng      *rand.Rand
	peer     PlanePeer // another one for each operation
	lastRead string    // the value that it read last
}

// Run lets clients work until ctx ends, and returns the history. The caller must have repaired all faults by then, so
// that unknown outcomes can be found out.
func (w Workload) Run(ctx context.Context, t testing.TB, peers []PlanePeer, seed uint64) []porcupine.Operation {
	r := &historyRun{
		t:               t,
		name:            fmt.Sprintf("%s-%x", w.Name, seed),
		peers:           peers,
		unknownReceives: map[uint64]indeterminateDequeue{},
	}
	if w.setup != nil {
		if _, err := r.proposeUntilKnown(w.setup(r.name)); err != nil {
			t.Error(err)
			return nil
		}
	}

	r.startTime = time.Now()
	var wg sync.WaitGroup
	for i := range w.clientCount {
		wg.Go(func() {
			c := &testClient{id: r.newClientID(), rng: rand.New(rand.NewPCG(seed, uint64(i)))}
			for ctx.Err() == nil {
				time.Sleep(time.Duration(c.rng.IntN(200)) * time.Millisecond)
				c.peer = peers[c.rng.IntN(len(peers))]
				w.runOperation(r, c)
			}
		})
	}
	wg.Wait()

	if w.afterRun != nil { // later changes are invisible to the history
		w.afterRun(r)
	}
	return r.ops
}

// Check fails t unless the history is linearizable.
func (w Workload) Check(t testing.TB, ops []porcupine.Operation) {
	t.Helper()

	answeredOps := 0
	for _, o := range ops {
		if o.Return != math.MaxInt64 {
			answeredOps++
		}
	}

	t.Logf("%s: %d operations, of %d nobody knows the outcome", w.Name, len(ops), len(ops)-answeredOps)
	if answeredOps < 50 {
		t.Fatal("too few operations to say anything")
	}
	if r := porcupine.CheckOperationsTimeout(w.model, ops, time.Minute); r != porcupine.Ok {
		t.Fatalf("%s: not linearizable: %v", w.Name, r)
	}
}

func (r *historyRun) newClientID() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.clientCount++
	return r.clientCount
}

// uniqueText returns a text that was not written before.
func (r *historyRun) uniqueText() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.textCount++
	return fmt.Sprint(r.textCount)
}

// addAnswered adds an operation that was answered now.
func (r *historyRun) addAnswered(client int, in any, callTime time.Time, out any) {
	r.addOperation(client, in, callTime, out, int64(time.Since(r.startTime)))
}

// addUnknown adds an operation without an answer: it may take effect at any time after its call. Its client counts as
// still waiting, so the caller continues with another id.
func (r *historyRun) addUnknown(c *testClient, in any, callTime time.Time, out any) {
	r.addOperation(c.id, in, callTime, out, math.MaxInt64)
	c.id = r.newClientID()
}

func (r *historyRun) addOperation(client int, in any, callTime time.Time, out any, returnedAt int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ops = append(r.ops, porcupine.Operation{
		ClientId: client,
		Input:    in,
		Call:     int64(callTime.Sub(r.startTime)),
		Output:   out,
		Return:   returnedAt,
	})
}

// proposeUntilKnown proposes on one peer after the other until the outcome is known.
func (r *historyRun) proposeUntilKnown(op plane.Op) (res plane.Result, err error) {
	for i := range 1000 {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		res, err = r.peers[i%len(r.peers)].Propose(ctx, op)
		cancel()
		if !isOutcomeUnknown(err) {
			return res, err
		}
		time.Sleep(50 * time.Millisecond)
	}
	return res, err
}

func isOutcomeUnknown(err error) bool {
	for _, kind := range []error{fault.Timeout, fault.Canceled, fault.Closed, fault.Unreachable, fault.CutOff,
		fault.Busy, fault.Ended, context.DeadlineExceeded} {
		if errors.Is(err, kind) {
			return true
		}
	}
	return false
}
