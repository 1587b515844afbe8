package coherence

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/cluster/lease"
	"dfs/fs/meta"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// fakeKernel is a fake Kernel. It records its notifies, and blocks those listed in stuck.
type fakeKernel struct {
	mu           sync.Mutex
	notifies     []string
	stuck        map[string]chan struct{} // by recorded notify
	fails        map[string]bool
	knownInodes  []meta.Ino
	knowsNothing bool // it knows no inode
	moved        []meta.Ino
}

func (k *fakeKernel) recordNotify(format string, args ...any) error {
	what := fmt.Sprintf(format, args...)
	k.mu.Lock()
	k.notifies = append(k.notifies, what)
	wait := k.stuck[what]
	fails := k.fails[what]
	k.mu.Unlock()
	if wait != nil {
		<-wait
	}
	if fails {
		return fault.New("notify", fault.Other, "no")
	}
	return nil
}

func (k *fakeKernel) InvalInode(ino meta.Ino, off, _ int64) error {
	if off < 0 {
		return k.recordNotify("attr %d", ino)
	}
	return k.recordNotify("bytes %d", ino)
}
func (k *fakeKernel) InvalEntry(dir meta.Ino, name string) error {
	return k.recordNotify("name %d %s", dir, name)
}
func (k *fakeKernel) Has(meta.Ino) bool { return !k.knowsNothing }
func (k *fakeKernel) InvalAttrNow(ino meta.Ino) bool {
	k.mu.Lock()
	waits := k.stuck[fmt.Sprintf("attr %d", ino)] != nil
	k.mu.Unlock()
	return !waits && k.InvalInode(ino, -1, 0) == nil
}
func (k *fakeKernel) ExpireNames() error       { return k.recordNotify("expire") }
func (k *fakeKernel) NoteRenamed(ino meta.Ino) { k.moved = append(k.moved, ino) }
func (k *fakeKernel) KnownInodes() []meta.Ino  { return k.knownInodes }

// takeNotifies returns the notifies since the last call.
func (k *fakeKernel) takeNotifies() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	told := k.notifies
	k.notifies = nil
	return told
}

// fakeView is a fake meta.View that only has an index.
type fakeView struct {
	meta.View
	index uint64
}

func (v fakeView) Index() uint64 { return v.index }
func (v fakeView) Close()        {}

// driverFixture is a driver under test, inside a synctest bubble.
type driverFixture struct {
	*Driver
	t          *testing.T
	fakeKernel *fakeKernel
	start      time.Time
	stoppedFor atomic.Int64 // total time for which this process was stopped, or its machine suspended
	rejoins    int
	acked      []lease.LogIndexSet
	stop       func()
}

// runWithDriver runs test with a driver at index 4 that has no lease yet.
func runWithDriver(t *testing.T, opts Options, epoch bool, test func(*driverFixture)) {
	clocktest.Run(t, func(t *testing.T) {
		b := &driverFixture{
			t:          t,
			start:      time.Now(),
			fakeKernel: &fakeKernel{stuck: map[string]chan struct{}{}, fails: map[string]bool{}},
		}
		opts.Session = ownSession
		opts.Views = func(index uint64) (meta.View, error) {
			if floor := b.core.Floor(); index < floor {
				t.Errorf("asked for index %d below the floor %d", index, floor)
			}
			return fakeView{index: index}, nil
		}
		opts.Now = b.now
		opts.Rejoin = func() { b.rejoins++ }
		opts.Acked = func(s lease.LogIndexSet) { b.acked = append(b.acked, s) }

		b.Driver = NewDriver(4, opts)
		b.Released(lease.NewLogIndexSet(4, nil))
		b.Attach(b.fakeKernel, epoch, nil)

		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- b.Run(ctx) }()
		b.stop = sync.OnceFunc(func() {
			cancel()
			if err := <-ended; err != nil {
				t.Error(err)
			}
		})
		defer b.stop()
		test(b)
	})
}

func (b *driverFixture) now() time.Duration {
	return time.Since(b.start) + time.Duration(b.stoppedFor.Load())
}

// grantLease grants a lease that ends after d.
func (b *driverFixture) grantLease(d time.Duration) { b.SetLease(b.now() + d) }

// readResult is the result of a Read.
type readResult struct {
	index uint64
	valid time.Duration
	err   error
	runs  int
}

// startRead reads obj in the background. Each run of the read function takes the given time.
func (b *driverFixture) startRead(obj CachedObject, takes time.Duration) <-chan readResult {
	ch := make(chan readResult, 1)
	go func() {
		var a readResult
		ctx, cancel := context.WithTimeout(b.t.Context(), time.Minute)
		defer cancel()
		a.valid, a.err = b.Read(ctx, obj, func(v meta.View) error {
			a.index = v.Index()
			a.runs++
			time.Sleep(takes)
			return nil
		})
		ch <- a
	}()
	synctest.Wait()
	return ch
}

// requirePending fails the test if the answer has come already.
func (b *driverFixture) requirePending(ch <-chan readResult, why string) {
	b.t.Helper()
	synctest.Wait()
	select {
	case a := <-ch:
		b.t.Fatalf("answered %+v: %s", a, why)
	default:
	}
}

// requireAnswer fails the test unless the answer has come.
func (b *driverFixture) requireAnswer(ch <-chan readResult) readResult {
	b.t.Helper()
	synctest.Wait()
	select {
	case a := <-ch:
		return a
	default:
		b.t.Fatal("no answer")
		return readResult{}
	}
}
