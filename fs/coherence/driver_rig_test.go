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
	failing      map[string]bool
	knownInodes  []meta.Ino
	knowsNothing bool // it knows no inode
	renamed      []meta.Ino
}

func (k *fakeKernel) recordNotify(format string, args ...any) error {
	notify := fmt.Sprintf(format, args...)
	k.mu.Lock()
	k.notifies = append(k.notifies, notify)
	unblocked := k.stuck[notify]
	mustFail := k.failing[notify]
	k.mu.Unlock()
	if unblocked != nil {
		<-unblocked
	}
	if mustFail {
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
	isStuck := k.stuck[fmt.Sprintf("attr %d", ino)] != nil
	k.mu.Unlock()
	return !isStuck && k.InvalInode(ino, -1, 0) == nil
}
func (k *fakeKernel) ExpireNames() error                 { return k.recordNotify("expire") }
func (k *fakeKernel) NoteRenamed(e meta.FileChangeEvent) { k.renamed = append(k.renamed, e.Ino) }
func (k *fakeKernel) KnownInodes() []meta.Ino            { return k.knownInodes }

// takeNotifies returns the notifies since the last call.
func (k *fakeKernel) takeNotifies() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	notifies := k.notifies
	k.notifies = nil
	return notifies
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
func runWithDriver(t *testing.T, opts Options, canExpire bool, test func(*driverFixture)) {
	clocktest.Run(t, func(t *testing.T) {
		fx := &driverFixture{
			t:          t,
			start:      time.Now(),
			fakeKernel: &fakeKernel{stuck: map[string]chan struct{}{}, failing: map[string]bool{}},
		}
		opts.Session = ownSession
		opts.Views = func(index uint64) (meta.View, error) {
			if floor := fx.core.Floor(); index < floor {
				t.Errorf("asked for index %d below the floor %d", index, floor)
			}
			return fakeView{index: index}, nil
		}
		opts.Now = fx.now
		opts.Rejoin = func() { fx.rejoins++ }
		opts.Acked = func(s lease.LogIndexSet) { fx.acked = append(fx.acked, s) }

		fx.Driver = NewDriver(4, opts)
		fx.Released(lease.NewLogIndexSet(4, nil))
		fx.Attach(fx.fakeKernel, canExpire, nil)

		ctx, cancel := context.WithCancel(t.Context())
		runErr := make(chan error, 1)
		go func() { runErr <- fx.Run(ctx) }()
		fx.stop = sync.OnceFunc(func() {
			cancel()
			if err := <-runErr; err != nil {
				t.Error(err)
			}
		})
		defer fx.stop()
		test(fx)
	})
}

func (fx *driverFixture) now() time.Duration {
	return time.Since(fx.start) + time.Duration(fx.stoppedFor.Load())
}

// grantLease grants a lease that ends after d.
func (fx *driverFixture) grantLease(d time.Duration) { fx.SetLease(fx.now() + d) }

// readResult is the result of a Read.
type readResult struct {
	index uint64
	valid time.Duration
	err   error
	runs  int
}

// startRead reads obj in the background. Each run of the read function takes the given time.
func (fx *driverFixture) startRead(obj CachedObject, readTime time.Duration) <-chan readResult {
	ch := make(chan readResult, 1)
	go func() {
		var result readResult
		ctx, cancel := context.WithTimeout(fx.t.Context(), time.Minute)
		defer cancel()
		result.valid, result.err = fx.Read(ctx, obj, func(v meta.View) error {
			result.index = v.Index()
			result.runs++
			time.Sleep(readTime)
			return nil
		})
		ch <- result
	}()
	synctest.Wait()
	return ch
}

// requirePending fails the test if the answer has come already.
func (fx *driverFixture) requirePending(ch <-chan readResult, why string) {
	fx.t.Helper()
	synctest.Wait()
	select {
	case result := <-ch:
		fx.t.Fatalf("answered %+v: %s", result, why)
	default:
	}
}

// requireAnswer fails the test unless the answer has come.
func (fx *driverFixture) requireAnswer(ch <-chan readResult) readResult {
	fx.t.Helper()
	synctest.Wait()
	select {
	case result := <-ch:
		return result
	default:
		fx.t.Fatal("no answer")
		return readResult{}
	}
}
