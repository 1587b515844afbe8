package delegate_test

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"dfs/blockstore/kv/mem"
	"dfs/cluster/lease"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/coherence"
	"dfs/fs/delegate"
	"dfs/fs/delegate/journal"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/net/fault"
)

// town is several mounts of one drive, with the leader's leases and releases, in virtual time. All replicas are one, so
// that entries are applied everywhere at once. But each mount acknowledges them at its own pace.
type town struct {
	t      *testing.T
	r      *rand.Rand
	begun  time.Time
	mounts []*resident
	local  *metatest.Local

	mu       sync.Mutex
	released uint64
	changed  chan struct{} // closed when released has grown
	acquires int
}

// resident is one mount: kernel, file system, delegations and coherence.
type resident struct {
	*kernel
	town   *town
	log    *townLog
	driver *coherence.Driver
	m      *delegate.Manager

	// Guarded by town.mu.
	holds bool // the leader waits for it
	end   time.Duration
	cut   bool // it hears nobody, and nobody hears it
}

func (w *town) now() time.Duration { return time.Since(w.begun) + time.Hour }

// nap sleeps for up to d.
func (w *town) nap(d time.Duration) {
	time.Sleep(time.Duration(w.number(int64(d))))
}

func (w *town) number(n int64) int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.r.Int64N(n)
}

// source returns the random numbers of a mount's program.
func (w *town) source(seed uint64, mount int) *rand.Rand {
	return rand.New(rand.NewPCG(seed, uint64(mount+7)))
}

// forgetLooks lets all mounts take again what others have just recalled.
func (w *town) forgetLooks() {
	for _, p := range w.mounts {
		p.m.ForgetLooks()
	}
}

func (w *town) index() uint64 {
	v, _ := w.local.At(0)
	defer v.Close()
	return v.Index()
}

// release releases what all holders have acknowledged.
func (w *town) release() {
	w.mu.Lock()
	defer w.mu.Unlock()
	least := w.index()
	for _, p := range w.mounts {
		if p.holds {
			least = min(least, p.driver.Acked().Prefix)
		}
	}
	if least > w.released {
		w.released = least
		close(w.changed)
		w.changed = make(chan struct{})
	}
}

// townLog is the log as one mount sees it.
type townLog struct {
	*log
	p *resident
}

func (l *townLog) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	r, err := l.ApplyEarly(ctx, op)
	if _, take := op.(meta.AcquireDelegations); take && err == nil {
		l.p.town.mu.Lock()
		l.p.town.acquires++
		l.p.town.mu.Unlock()
	}
	index := r.Index
	if err != nil { // a refusal shows earlier changes
		index = l.p.town.index()
	}
	if late := l.Released(ctx, index); err == nil {
		err = late
	}
	return r, err
}

func (l *townLog) ApplyEarly(ctx context.Context, op meta.Op) (meta.Result, error) {
	if err := l.reach(ctx); err != nil {
		return meta.Result{}, err
	}
	return l.Local.Apply(ctx, op)
}

func (l *townLog) ApplyUnder(ctx context.Context, _ uint64, op meta.Op) (meta.Result, error) {
	return l.ApplyEarly(ctx, op)
}

func (l *townLog) ApplyBatch(ctx context.Context, b meta.Batch) ([]meta.BatchFailure, error) {
	if err := l.reach(ctx); err != nil {
		return nil, err
	}
	return l.Local.ApplyBatch(b)
}

func (l *townLog) Released(ctx context.Context, index uint64) error {
	for w := l.p.town; ; {
		w.mu.Lock()
		done := w.released >= index
		changed := w.changed
		w.mu.Unlock()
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

// reach returns when a request has reached the leader.
func (l *townLog) reach(ctx context.Context) error {
	for w := l.p.town; ; {
		w.nap(5 * time.Millisecond)
		w.mu.Lock()
		slow := w.r.IntN(10) == 0
		cut := l.p.cut
		w.mu.Unlock()
		if ctx.Err() != nil {
			return fault.WrapKind("propose", fault.Timeout, ctx.Err())
		}
		if slow {
			w.nap(200 * time.Millisecond)
		}
		if !cut {
			return nil
		}
	}
}

// tell passes the entries of the log to a mount.
type tell struct{ p *resident }

func (f tell) Applied(e state.AppliedEntry) {
	both{follow{f.p.m}, f.p.driver}.Applied(e)
}
func (tell) Reset(uint64) {}

func newTown(t *testing.T, seed uint64, mounts int) *town {
	local, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{Peers: mounts})
	must(t, err)
	if seed%4 != 0 {
		raise(t, local, level.Newest)
	}
	if seed%2 != 0 { // then removals end delegations
		keepTrash(t, &log{Local: local}, 3600)
	}

	w := &town{t: t, r: rand.New(rand.NewPCG(seed, 1)), begun: time.Now(), local: local, changed: make(chan struct{})}
	blocks := fstest.NewBlocks()
	for i := range mounts {
		l, err := local.Join(uint64(100+i), i)
		must(t, err)
		p := &resident{town: w, holds: true}
		p.log = &townLog{&log{Local: l}, p}
		p.driver = coherence.NewDriver(w.index(), coherence.Options{
			Session: l.Session(), Views: l.At, Now: w.now, WhenCutOff: coherence.Wait,
			Acked:  func(lease.LogIndexSet) {},
			Rejoin: func() {},
		})

		j, _, err := journal.Open(t.TempDir(), l.Session(), journal.Options{Boot: on("this")})
		must(t, err)
		p.m = delegate.New(p.log, p.driver, delegate.Options{
			Session: l.Session(), Peer: l.Peers()[i], Recall: w.recall, Journal: j,
			InUse:       func(ino meta.Ino) bool { return p.fs.InUse(ino) },
			FlushClosed: func() { p.fs.FlushClosed() },
		})

		opts := options(p.m, l.Session(), j)
		if skew := time.Duration(l.Session()%3) * 5 * time.Second; seed%4 != 0 {
			opts.Now = func() time.Time { return time.Now().Add(skew) }
		}
		opts.Boot = w.now
		opts.Recall = w.recall
		fs := fstest.NewFS(l.Machine(), p.m, blocks, p.m, opts)

		p.kernel = newKernel(w, fs)
		switch seed % 4 {
		case 0: // an old kernel
			p.driver.Attach(p.kernel, false, nil)
		case 1:
			p.driver.Attach(p.kernel, true, nil)
		default:
			p.driver.Attach(p.kernel, true, watchful{})
		}
		w.mounts = append(w.mounts, p)
	}

	for _, p := range w.mounts {
		local.Machine().Subscribe(tell{p})
	}
	return w
}

// watchful is a guard that has nothing to do, because no process here stops while its kernel goes on. It lets kernels
// cache names for ten seconds.
type watchful struct{}

func (watchful) Watch(time.Duration) {}
func (watchful) Working() bool       { return true }

// recall asks the mount of a session for an inode.
func (w *town) recall(ctx context.Context, session uint64, ino meta.Ino) error {
	w.nap(3 * time.Millisecond)
	p := w.mounts[session-100]
	w.mu.Lock()
	cut := p.cut
	w.mu.Unlock()
	if cut {
		<-ctx.Done()
		return ctx.Err()
	}
	return p.fs.AnswerRecall(ctx, ino)
}

// lead renews leases, releases changes, and ends the delegations of mounts without a lease.
func (w *town) lead(ctx context.Context) {
	for ctx.Err() == nil {
		time.Sleep(2 * time.Millisecond)
		now := w.now()
		for i, p := range w.mounts {
			w.mu.Lock()
			cut := p.cut
			holds := p.holds
			over := p.end != 0 && now > p.end+lease.ClockSlack
			if over {
				p.holds = false
				p.end = 0
			}
			w.mu.Unlock()

			if over {
				if _, err := p.log.Local.Apply(ctx, meta.EndDelegation{Session: uint64(100 + i)}); err != nil {
					panic(err)
				}
			}
			if cut || over {
				continue
			}

			if !holds { // it enters the wait set, and gets a lease when it has caught up
				w.mu.Lock()
				p.holds = true
				w.mu.Unlock()
				continue
			}
			if p.driver.Acked().Prefix < w.index() && p.end == 0 {
				continue
			}

			w.mu.Lock()
			p.end = now + lease.Length
			w.mu.Unlock()
			p.driver.SetLease(now + lease.Length)
		}

		w.release()
		for _, p := range w.mounts {
			w.mu.Lock()
			cut := p.cut
			upto := w.released
			w.mu.Unlock()
			if !cut {
				p.driver.Released(lease.NewLogIndexSet(upto, nil))
			}
		}
	}
}
