package coherence

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// idleFixture is a driverFixture whose mount may become idle. Its kernel knows fileF.
type idleFixture struct {
	*driverFixture
	idleCalls atomic.Int32
	locked    atomic.Bool // a program has a lock
}

func runWithIdleDriver(t *testing.T, opts Options, test func(*idleFixture)) {
	b := &idleFixture{}
	opts.Rest = func() { b.idleCalls.Add(1) }
	opts.Unused = func(context.Context) bool { return !b.locked.Load() }
	runWithDriver(t, opts, true, func(plain *driverFixture) {
		b.driverFixture = plain
		plain.fakeKernel.knownInodes = []meta.Ino{fileF}
		b.grantLease(24 * time.Hour)
		test(b)
	})
}

func (b *idleFixture) requireIdleAfter(d time.Duration, rests bool, why string) {
	b.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	if b.IsIdle() != rests {
		b.t.Fatalf("resting is %v: %s", !rests, why)
	}
}

func TestUnusedMountGoesIdleAndWakes(t *testing.T) {
	runWithIdleDriver(t, Options{RestAfter: time.Minute}, func(b *idleFixture) {
		for range 3 {
			b.requireAnswer(b.startRead(Attr(fileF), 0))
			b.requireIdleAfter(50*time.Second, false, "it is in use")
		}
		b.requireIdleAfter(11*time.Second, true, "it is unused")
		// All names have timed out, so they are not expired.
		if notifies := b.fakeKernel.takeNotifies(); len(notifies) != 1 || notifies[0][:5] != "bytes" ||
			b.idleCalls.Load() != 1 {
			t.Fatalf("the kernel was told %q, and there were %d rests", notifies, b.idleCalls.Load())
		}

		b.grantLease(time.Hour) // a late grant
		b.requireIdleAfter(time.Hour/2, true, "nothing has happened")
		if _, cut := b.CutOff(); cut || !b.Serves() {
			t.Fatal("a resting mount counts as cut off")
		}

		ch := b.startRead(Attr(fileF), 0)
		b.requirePending(ch, "there is no lease")
		if b.rejoins != 1 || !b.Serves() || !b.IsWaking() {
			t.Fatalf("%d new leases were asked for", b.rejoins)
		}

		b.grantLease(time.Hour)
		if a := b.requireAnswer(ch); a.err != nil || a.valid == 0 {
			t.Fatalf("%+v", a)
		}
		b.requireIdleAfter(61*time.Second, true, "it is unused again")
	})
}

func TestLockPreventsIdleState(t *testing.T) {
	runWithIdleDriver(t, Options{RestAfter: time.Minute}, func(b *idleFixture) {
		b.locked.Store(true)
		b.requireIdleAfter(150*time.Second, false, "a file is locked")
		if notifies := b.fakeKernel.takeNotifies(); len(notifies) > 0 {
			t.Fatalf("the kernel was told %q", notifies)
		}

		b.locked.Store(false)
		b.requireIdleAfter(time.Minute, true, "the lock has ended")
	})
}

// A request that arrives while the cache is emptied does not wait, and its answer may be cached.
func TestRequestAbortsTransitionToIdle(t *testing.T) {
	runWithIdleDriver(t, Options{RestAfter: time.Minute}, func(b *idleFixture) {
		stuck := make(chan struct{})
		b.fakeKernel.mu.Lock()
		b.fakeKernel.stuck[fmt.Sprintf("bytes %d", fileF)] = stuck
		b.fakeKernel.mu.Unlock()

		b.requireIdleAfter(61*time.Second, false, "the kernel still has pages")
		if a := b.requireAnswer(b.startRead(Attr(fileF), 0)); a.err != nil || a.valid == 0 {
			t.Errorf("%+v", a)
		}

		close(stuck)
		b.requireIdleAfter(59*time.Second, false, "the kernel has cached an answer")
		b.requireIdleAfter(2*time.Second, true, "it is unused again")
	})
}

// The wait for the cluster begins when a resting peer loses touch with it, or else with the first request.
func TestIdleMountIsCutOffOnlyAfterWaiting(t *testing.T) {
	for _, noticed := range []bool{false, true} {
		runWithIdleDriver(t, Options{RestAfter: time.Minute, CutOffAfter: 5 * time.Second}, func(b *idleFixture) {
			b.requireIdleAfter(time.Hour, true, "it is unused")
			if noticed {
				b.SetLease(0)
				b.requireIdleAfter(time.Second, false, "it has lost touch")
			}

			ch := b.startRead(Attr(fileF), 0)
			time.Sleep(3900 * time.Millisecond)
			b.requirePending(ch, "it is not cut off yet")
			if b.Serves() {
				t.Error("it claims to serve")
			}

			time.Sleep(map[bool]time.Duration{true: 200 * time.Millisecond, false: 2 * time.Second}[noticed])
			if a := b.requireAnswer(ch); !errors.Is(a.err, fault.CutOff) || b.rejoins != 1 {
				t.Fatalf("%+v after %d requests for a lease", a, b.rejoins)
			}
		})
	}
}

// A program that works on a mapped file asks for its pages right after each rest.
func TestBusyMappedFileBacksOffIdleState(t *testing.T) {
	runWithIdleDriver(t, Options{RestAfter: time.Minute, Open: func() []meta.Ino { return []meta.Ino{fileF} }},
		func(b *idleFixture) {
			for _, minutes := range []time.Duration{1, 2, 4, 1} {
				b.requireIdleAfter(minutes*time.Minute-time.Second, false, "it is too early")
				b.requireIdleAfter(2*time.Second, true, "there was no request")
				if minutes == 4 {
					b.requireIdleAfter(time.Minute, true, "the program is idle")
				}

				ch := b.startRead(Attr(fileF), 0)
				b.requirePending(ch, "there is no lease")
				b.grantLease(time.Hour)
				b.requireAnswer(ch)
			}
		})
}
