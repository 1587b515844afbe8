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

// kernel is a fake Kernel. It records its notifies, and blocks those listed in stuck.
type kernel struct {
	mu    sync.Mutex
	told  []string
	stuck map[string]chan struct{} // by recorded notify
	fails map[string]bool
	knows []meta.Ino
	bare  bool // it knows no inode
	moved []meta.Ino
}

func (k *kernel) tell(format string, args ...any) error {
	what := fmt.Sprintf(format, args...)
	k.mu.Lock()
	k.told = append(k.told, what)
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

func (k *kernel) InvalInode(ino meta.Ino, off, _ int64) error {
	if off < 0 {
		return k.tell("attr %d", ino)
	}
	return k.tell("bytes %d", ino)
}
func (k *kernel) InvalEntry(dir meta.Ino, name string) error { return k.tell("name %d %s", dir, name) }
func (k *kernel) Has(meta.Ino) bool                          { return !k.bare }
func (k *kernel) InvalAttrNow(ino meta.Ino) bool {
	k.mu.Lock()
	waits := k.stuck[fmt.Sprintf("attr %d", ino)] != nil
	k.mu.Unlock()
	return !waits && k.InvalInode(ino, -1, 0) == nil
}
func (k *kernel) ExpireNames() error       { return k.tell("expire") }
func (k *kernel) NoteRenamed(ino meta.Ino) { k.moved = append(k.moved, ino) }
func (k *kernel) KnownInodes() []meta.Ino  { return k.knows }

// heard returns the notifies since the last call.
func (k *kernel) heard() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	told := k.told
	k.told = nil
	return told
}

// view is a fake meta.View that only has an index.
type view struct {
	meta.View
	index uint64
}

func (v view) Index() uint64 { return v.index }
func (v view) Close()        {}

// bench is a driver under test, inside a synctest bubble.
type bench struct {
	*Driver
	t       *testing.T
	k       *kernel
	start   time.Time
	away    atomic.Int64 // total time for which this process was stopped, or its machine suspended
	rejoins int
	acked   []lease.LogIndexSet
	stop    func()
}

// drive runs test with a driver at index 4 that has no lease yet.
func drive(t *testing.T, opts Options, epoch bool, test func(*bench)) {
	clocktest.Run(t, func(t *testing.T) {
		b := &bench{t: t, start: time.Now(), k: &kernel{stuck: map[string]chan struct{}{}, fails: map[string]bool{}}}
		opts.Session = me
		opts.Views = func(index uint64) (meta.View, error) {
			if floor := b.core.Floor(); index < floor {
				t.Errorf("asked for index %d below the floor %d", index, floor)
			}
			return view{index: index}, nil
		}
		opts.Now = b.now
		opts.Rejoin = func() { b.rejoins++ }
		opts.Acked = func(s lease.LogIndexSet) { b.acked = append(b.acked, s) }

		b.Driver = NewDriver(4, opts)
		b.Released(lease.NewLogIndexSet(4, nil))
		b.Attach(b.k, epoch, nil)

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

func (b *bench) now() time.Duration { return time.Since(b.start) + time.Duration(b.away.Load()) }

// lease grants a lease that ends after d.
func (b *bench) lease(d time.Duration) { b.SetLease(b.now() + d) }

// answer is the result of a Read.
type answer struct {
	index uint64
	valid time.Duration
	err   error
	runs  int
}

// ask reads obj in the background. Each run of the read function takes the given time.
func (b *bench) ask(obj CachedObject, takes time.Duration) <-chan answer {
	ch := make(chan answer, 1)
	go func() {
		var a answer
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

// pending fails the test if the answer has come already.
func (b *bench) pending(ch <-chan answer, why string) {
	b.t.Helper()
	synctest.Wait()
	select {
	case a := <-ch:
		b.t.Fatalf("answered %+v: %s", a, why)
	default:
	}
}

// got fails the test unless the answer has come.
func (b *bench) got(ch <-chan answer) answer {
	b.t.Helper()
	synctest.Wait()
	select {
	case a := <-ch:
		return a
	default:
		b.t.Fatal("no answer")
		return answer{}
	}
}
