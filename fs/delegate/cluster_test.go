package delegate_test

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore/kv/mem"
	"dfs/cluster/lease"
	"dfs/cluster/state"
	"dfs/fs/coherence"
	"dfs/fs/delegate"
	"dfs/fs/delegate/journal"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/net/fault"
)

// simulatedCluster is several mounts of one drive, with the leader's leases and releases, in virtual time. All replicas
// are one, so that entries are applied everywhere at once. But each mount acknowledges them at its own pace.
type simulatedCluster struct {
	t         *testing.T
	random    *rand.Rand
	startTime time.Time
	mounts    []*simulatedMount
	local     *metatest.Local

	mu       sync.Mutex
	released uint64
	changed  chan struct{} // closed when released has grown
	acquires int
}

// simulatedMount is one mount: kernel, file system, delegations and coherence.
type simulatedMount struct {
	*fakeKernel
	cluster *simulatedCluster
	log     *simulatedLog
	driver  *coherence.Driver
	manager *delegate.Manager

	wasPromoted atomic.Bool // see delegate.Options.Promoted

	// Guarded by cluster.mu.
	inWaitSet bool // the leader waits for it
	leaseEnd  time.Duration
	isolated  bool // it is cut off from all other peers
}

func (c *simulatedCluster) now() time.Duration { return time.Since(c.startTime) + time.Hour }

// sleepUpTo sleeps for up to d.
func (c *simulatedCluster) sleepUpTo(d time.Duration) {
	time.Sleep(time.Duration(c.randomInt(int64(d))))
}

func (c *simulatedCluster) randomInt(n int64) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.random.Int64N(n)
}

// programRandom returns the random numbers of a mount's program.
func (c *simulatedCluster) programRandom(seed uint64, mount int) *rand.Rand {
	return rand.New(rand.NewPCG(seed, uint64(mount+7)))
}

// clearBackoffs lets all mounts acquire again the directories that others have just recalled.
func (c *simulatedCluster) clearBackoffs() {
	for _, mount := range c.mounts {
		mount.manager.ClearBackoff()
	}
}

func (c *simulatedCluster) index() uint64 {
	v, _ := c.local.At(0)
	defer v.Close()
	return v.Index()
}

// release releases the entries that all lease holders have acknowledged.
func (c *simulatedCluster) release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	lowestAcked := c.index()
	for _, mount := range c.mounts {
		if mount.inWaitSet {
			lowestAcked = min(lowestAcked, mount.driver.Acked().Prefix)
		}
	}
	if lowestAcked > c.released {
		c.released = lowestAcked
		close(c.changed)
		c.changed = make(chan struct{})
	}
}

// simulatedLog is the log as one mount sees it.
type simulatedLog struct {
	*fakeLog
	mount *simulatedMount
}

func (l *simulatedLog) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	result, err := l.ApplyEarly(ctx, op)
	if _, isAcquire := op.(meta.AcquireDelegations); isAcquire && err == nil {
		l.mount.cluster.mu.Lock()
		l.mount.cluster.acquires++
		l.mount.cluster.mu.Unlock()
	}
	index := result.Index
	if err != nil { // a refusal shows earlier changes
		index = l.mount.cluster.index()
	}
	if releaseErr := l.Released(ctx, index); err == nil {
		err = releaseErr
	}
	return result, err
}

func (l *simulatedLog) ApplyEarly(ctx context.Context, op meta.Op) (meta.Result, error) {
	trees := delegate.TreeRecaller{
		View:   func() (*meta.StateView, error) { return meta.NewView(l.Newest()), nil },
		Recall: l.mount.cluster.recallTree,
	}
	recallAgain, err := trees.Before(ctx, op)
	if err != nil {
		return meta.Result{}, err
	}
	defer recallAgain()

	if err := l.reachLeader(ctx); err != nil {
		return meta.Result{}, err
	}
	return l.Local.Apply(ctx, op)
}

func (l *simulatedLog) ApplyUnder(ctx context.Context, _ uint64, op meta.Op) (meta.Result, error) {
	return l.ApplyEarly(ctx, op)
}

func (l *simulatedLog) ApplyBatch(ctx context.Context, b meta.Batch) ([]meta.BatchFailure, error) {
	if err := l.reachLeader(ctx); err != nil {
		return nil, err
	}
	return l.Local.ApplyBatch(b)
}

func (l *simulatedLog) Released(ctx context.Context, index uint64) error {
	for sim := l.mount.cluster; ; {
		sim.mu.Lock()
		done := sim.released >= index
		changed := sim.changed
		sim.mu.Unlock()
		if done {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fault.WrapKind("released", fault.Timeout, ctx.Err())
		}
	}
}

// reachLeader returns when a request has reached the leader.
func (l *simulatedLog) reachLeader(ctx context.Context) error {
	for sim := l.mount.cluster; ; {
		sim.sleepUpTo(5 * time.Millisecond)
		sim.mu.Lock()
		slow := sim.random.IntN(10) == 0
		isolated := l.mount.isolated
		sim.mu.Unlock()
		if ctx.Err() != nil {
			return fault.WrapKind("propose", fault.Timeout, ctx.Err())
		}
		if slow {
			sim.sleepUpTo(200 * time.Millisecond)
		}
		if !isolated {
			return nil
		}
	}
}

// entryForwarder passes the entries of the log to a mount.
type entryForwarder struct{ mount *simulatedMount }

func (f entryForwarder) Applied(e state.AppliedEntry) {
	driverForwarder{changeForwarder{f.mount.manager}, f.mount.driver}.Applied(e)
}
func (entryForwarder) Reset(uint64) {}

func newSimulatedCluster(t *testing.T, seed uint64, mounts int) *simulatedCluster {
	local, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{Peers: mounts})
	must(t, err)
	if seed%2 != 0 { // then removals end delegations
		setTrashRetention(t, &fakeLog{Local: local}, 3600)
	}

	sim := &simulatedCluster{
		t:         t,
		random:    rand.New(rand.NewPCG(seed, 1)),
		startTime: time.Now(),
		local:     local,
		changed:   make(chan struct{}),
	}
	blocks := fstest.NewBlocks()
	for i := range mounts {
		l, err := local.Join(uint64(100+i), i)
		must(t, err)
		mount := &simulatedMount{cluster: sim, inWaitSet: true}
		mount.log = &simulatedLog{&fakeLog{Local: l}, mount}
		mount.driver = coherence.NewDriver(sim.index(), coherence.Options{
			Session:    l.Session(),
			Views:      l.At,
			Now:        sim.now,
			WhenCutOff: coherence.Wait,
			Acked:      func(lease.LogIndexSet) {},
			Rejoin:     func() {},
		})

		j, _, err := journal.Open(t.TempDir(), l.Session(), journal.Options{Boot: fixedBoot("this")})
		must(t, err)
		mount.manager = delegate.New(mount.log, mount.driver, delegate.Options{
			Session:      l.Session(),
			Peer:         l.Peers()[i],
			Recall:       sim.recall,
			Journal:      j,
			BeforeGiveUp: func(ino meta.Ino) { mount.fs.FlushBeforeRecall(ino) },
			LockedIn:     func(dir meta.Ino) bool { return mount.fs.Locks().LockedIn(dir) },
			InUse:        func(ino meta.Ino) bool { return mount.fs.InUse(ino) },
			FlushClosed:  func() { mount.fs.FlushClosed() },
			LogClosedIn: func(ctx context.Context, include func(meta.Ino) bool) error {
				return mount.fs.LogClosedIn(ctx, include)
			},
			AnsweredEarly: func(ctx context.Context, op meta.Op, ino meta.Ino) {
				mount.fs.NoteEarlyAnswer(ctx, op, ino)
			},
			LateLoss: func(ino meta.Ino) { mount.fs.NoteLateLoss(ino) },
			Promoted: func() { mount.wasPromoted.Store(true) },
		})

		opts := fsOptions(mount.manager, l.Session(), j)
		if skew := time.Duration(l.Session()%3) * 5 * time.Second; seed%4 != 0 {
			opts.Now = func() time.Time { return time.Now().Add(skew) }
		}
		opts.Boot = sim.now
		opts.Recall = sim.recall
		fs := fstest.NewFS(l.Machine(), mount.manager, blocks, mount.manager, opts)

		mount.fakeKernel = newFakeKernel(sim, fs)
		switch seed % 4 {
		case 0: // an old kernel
			mount.driver.Attach(mount.fakeKernel, false, nil)
		case 1:
			mount.driver.Attach(mount.fakeKernel, true, nil)
		default:
			mount.driver.Attach(mount.fakeKernel, true, idleGuard{})
		}
		sim.mounts = append(sim.mounts, mount)
	}

	for _, mount := range sim.mounts {
		local.Machine().Subscribe(entryForwarder{mount})
	}
	return sim
}

// idleGuard is a guard that has nothing to do, because no process here stops while its kernel goes on. It lets kernels
// cache names for ten seconds.
type idleGuard struct{}

func (idleGuard) Watch(time.Duration) {}
func (idleGuard) Working() bool       { return true }

// recall asks the mount of a session for an inode.
func (c *simulatedCluster) recall(ctx context.Context, session uint64, ino meta.Ino) error {
	c.sleepUpTo(3 * time.Millisecond)
	mount := c.mounts[session-100]
	c.mu.Lock()
	isolated := mount.isolated
	c.mu.Unlock()
	if isolated {
		<-ctx.Done()
		return ctx.Err()
	}
	return mount.fs.AnswerRecall(ctx, ino)
}

// recallTree asks the mount of a session for the acquired inodes of a tree.
func (c *simulatedCluster) recallTree(ctx context.Context, session uint64, dir meta.Ino) error {
	mount := c.mounts[session-100]
	c.mu.Lock()
	isolated := mount.isolated
	c.mu.Unlock()
	if isolated {
		return fault.Unreachable
	}
	return mount.manager.GiveUpTree(ctx, dir, mount.fs.AnswerRecall)
}

// runLeader renews leases, releases changes, and ends the delegations of mounts without a lease.
func (c *simulatedCluster) runLeader(ctx context.Context) {
	for ctx.Err() == nil {
		time.Sleep(2 * time.Millisecond)
		now := c.now()
		for i, mount := range c.mounts {
			c.mu.Lock()
			isolated := mount.isolated
			inWaitSet := mount.inWaitSet
			leaseExpired := mount.leaseEnd != 0 && now > mount.leaseEnd+lease.ClockSlack
			if leaseExpired {
				mount.inWaitSet = false
				mount.leaseEnd = 0
			}
			c.mu.Unlock()

			if leaseExpired {
				if _, err := mount.log.Local.Apply(ctx, meta.EndDelegation{Session: uint64(100 + i)}); err != nil {
					panic(err)
				}
			}
			if isolated || leaseExpired {
				continue
			}

			if !inWaitSet { // it enters the wait set, and gets a lease when it has caught up
				c.mu.Lock()
				mount.inWaitSet = true
				c.mu.Unlock()
				continue
			}
			if mount.driver.Acked().Prefix < c.index() && mount.leaseEnd == 0 {
				continue
			}

			c.mu.Lock()
			mount.leaseEnd = now + lease.Length
			c.mu.Unlock()
			mount.driver.SetLease(now + lease.Length)
		}

		c.release()
		for _, mount := range c.mounts {
			c.mu.Lock()
			isolated := mount.isolated
			released := c.released
			c.mu.Unlock()
			if !isolated {
				mount.driver.Released(lease.NewLogIndexSet(released, nil))
			}
		}
	}
}
