package plane_test

import (
	"context"
	"errors"
	"flag"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"dfs/blockstore/disk/disktest"
	"dfs/blockstore/kv/mem"
	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/simnet"
	"dfs/net/testenv"
	"dfs/sched/plane"
	"dfs/sched/plane/linear"
)

var (
	linearTime = flag.Duration("plane.time", 20*time.Second, "how long clients work, in virtual time")
)

// historyRounds returns how often each history is repeated: many times in make soak.
func historyRounds() int { return testenv.ByTier(1, 1, 100) }

// replica is a peer: a log, a machine, and the disk that survives a kill.
type replica struct {
	id   cluster.PeerID
	disk *disktest.Memory
	boot time.Time

	mu      sync.Mutex // guards the parts that a restart replaces
	group   *raft.Group
	machine *state.Machine
	stop    func()
	applied chan struct{} // closed and replaced at every entry
	session uint64
}

// raftCluster has three voters on a network whose links can be cut.
type raftCluster struct {
	t        *testing.T
	net      *simnet.RealTimeNet
	replicas []*replica
}

func startRaftCluster(t *testing.T) *raftCluster {
	c := &raftCluster{t: t, net: simnet.NewRealTimeNet(1)}
	for i := range 3 {
		r := &replica{
			id:      cluster.PeerID{0: byte(i + 1)},
			disk:    disktest.NewMemory(),
			boot:    time.Now().Add(-time.Hour),
			session: uint64(i+1) << 32,
		}
		c.replicas = append(c.replicas, r)
		c.startReplica(r, i == 0)
	}

	ids := []cluster.PeerID{c.replicas[0].id, c.replicas[1].id, c.replicas[2].id}
	c.retryUntilSuccess("members", func(ctx context.Context) error {
		return c.replicas[0].group.SetMembers(ctx, ids, nil)
	})
	for _, r := range c.replicas {
		c.openSession(r)
	}
	t.Cleanup(func() {
		for _, r := range c.replicas {
			r.stop()
		}
	})
	return c
}

// retryUntilSuccess repeats fn until it succeeds.
func (c *raftCluster) retryUntilSuccess(what string, fn func(context.Context) error) {
	for try := 0; ; try++ {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		err := fn(ctx)
		cancel()
		if err == nil {
			return
		}
		if try == 100 {
			c.t.Fatal(what, err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// startReplica starts a replica from its disk; the log rebuilds its state.
func (c *raftCluster) startReplica(r *replica, bootstrap bool) {
	machine, err := state.New(mem.New(),
		state.Options{Parts: map[byte]state.SubStateMachine{state.TagPlane: plane.Part{}}})
	if err != nil {
		c.t.Fatal(err)
	}
	r.session++

	endpoint := c.net.NewEndpoint(r.id)
	group, err := raft.Open(raft.Options{
		Self:         r.id,
		Cluster:      "test",
		Disk:         r.disk,
		Transport:    endpoint,
		Machine:      machine,
		Session:      r.session,
		Bootstrap:    bootstrap,
		Keep:         1 << 20,
		SegmentBytes: 64 << 10,
		Now:          func() time.Duration { return time.Since(r.boot) },
		Wall:         time.Now,
		OnApplied:    func(uint64) { r.notifyApplied() },
	})
	if err != nil {
		c.t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	netCtx, netCancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { endpoint.Run(netCtx) })
	ended := make(chan struct{})
	wg.Go(func() {
		group.Run(ctx)
		close(ended)
	})

	r.mu.Lock()
	defer r.mu.Unlock()
	r.group = group
	r.machine = machine
	r.applied = make(chan struct{})
	r.stop = sync.OnceFunc(func() {
		cancel()
		<-ended
		netCancel()
		wg.Wait()
	})
}

// openSession opens the session of the replica.
func (c *raftCluster) openSession(r *replica) {
	c.retryUntilSuccess("session", func(ctx context.Context) error {
		_, raw, err := r.group.ProposeApplied(ctx, 0, state.Encode(state.OpenSession{
			Peer:        r.id,
			Incarnation: r.session,
		}))
		if err == nil {
			_, err = state.DecodeResult(raw)
		}
		return err
	})
}

func (r *replica) notifyApplied() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.applied != nil {
		close(r.applied)
	}
	r.applied = make(chan struct{})
}

func (r *replica) current() (*raft.Group, *state.Machine, chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.group, r.machine, r.applied
}

// Propose does the same as the daemon.
func (r *replica) Propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	for {
		g, _, _ := r.current()
		_, raw, err := g.ProposeApplied(ctx, 0, plane.Encode(op))
		var res plane.Result
		if err == nil {
			res, err = plane.ResultOf(raw)
		}
		if !errors.Is(err, fault.Busy) && !errors.Is(err, fault.Ended) {
			return res, err
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// Ask does the same as the daemon for a fresh question.
func (r *replica) Ask(ctx context.Context, a plane.Ask, _ bool) (reply plane.Reply, age time.Duration, err error) {
	group, machine, _ := r.current()
	index, err := group.ReadIndex(ctx)
	if err != nil {
		return reply, 0, err
	}

	for {
		_, _, applied := r.current()
		if group.Status().Applied >= index && machine.Applied() > 0 {
			break
		}
		select {
		case <-applied:
		case <-ctx.Done():
			return reply, 0, ctx.Err()
		}
	}

	reader, _ := machine.At(0)
	defer reader.Close()
	reply, err = plane.NewView(reader).Answer(a)
	return reply, 0, err
}

// injectFaults cuts links, pauses peers and kills them, one at a time, until ctx ends.
func (c *raftCluster) injectFaults(ctx context.Context, rng *rand.Rand) {
	for ctx.Err() == nil {
		time.Sleep(time.Duration(500+rng.IntN(1500)) * time.Millisecond)
		r := c.replicas[rng.IntN(3)]
		duration := time.Duration(200+rng.IntN(3000)) * time.Millisecond
		switch rng.IntN(3) {
		case 0: // it is cut off or paused: the others cannot tell the difference
			c.net.Isolate(r.id)
			time.Sleep(duration)
			c.net.Heal()
		case 1: // in one direction
			c.net.Cut(r.id, c.replicas[rng.IntN(3)].id)
			time.Sleep(duration)
			c.net.Heal()
		case 2:
			c.net.Isolate(r.id)
			r.stop()
			r.disk.Crash(rng)
			time.Sleep(duration)
			c.net.Heal()
			c.startReplica(r, false)
			c.openSession(r)
		}
	}
}

func TestMemoryIsLinearizable(t *testing.T)      { testLinearizable(t, linear.Memory) }
func TestSemaphoresAreLinearizable(t *testing.T) { testLinearizable(t, linear.Semaphores) }
func TestQueuesAreLinearizable(t *testing.T)     { testLinearizable(t, linear.Queues) }

// testLinearizable lets clients work on three peers under faults.
func testLinearizable(t *testing.T, workload linear.Workload) {
	for range historyRounds() {
		seed := testenv.Seed(t)
		var ops []porcupine.Operation
		clocktest.Run(t, func(t *testing.T) {
			c := startRaftCluster(t)
			ctx, cancel := context.WithTimeout(context.Background(), *linearTime)
			defer cancel()
			var wg sync.WaitGroup
			wg.Go(func() { c.injectFaults(ctx, rand.New(rand.NewPCG(seed, 1<<32))) })
			ops = workload.Run(ctx, t, []linear.PlanePeer{c.replicas[0], c.replicas[1], c.replicas[2]}, seed)
			wg.Wait()
		})
		workload.Check(t, ops)
	}
}
