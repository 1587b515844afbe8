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
	fx := &idleFixture{}
	opts.Rest = func() { fx.idleCalls.Add(1) }
	opts.Unused = func(context.Context) bool { return !fx.locked.Load() }
	runWithDriver(t, opts, true, func(base *driverFixture) {
		fx.driverFixture = base
		base.fakeKernel.knownInodes = []meta.Ino{fileF}
		fx.grantLease(24 * time.Hour)
		test(fx)
	})
}

func (fx *idleFixture) requireIdleAfter(d time.Duration, wantIdle bool, why string) {
	fx.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	if fx.IsIdle() != wantIdle {
		fx.t.Fatalf("resting is %v: %s", !wantIdle, why)
	}
}

func TestUnusedMountGoesIdleAndWakes(t *testing.T) {
	runWithIdleDriver(t, Options{RestAfter: time.Minute}, func(fx *idleFixture) {
		for range 3 {
			fx.requireAnswer(fx.startRead(Attr(fileF), 0))
			fx.requireIdleAfter(50*time.Second, false, "it is in use")
		}
		fx.requireIdleAfter(11*time.Second, true, "it is unused")
		// All names have timed out, so they are not expired.
		if notifies := fx.fakeKernel.takeNotifies(); len(notifies) != 1 || notifies[0][:5] != "bytes" ||
			fx.idleCalls.Load() != 1 {
			t.Fatalf("the kernel was told %q, and there were %d rests", notifies, fx.idleCalls.Load())
		}

		fx.grantLease(time.Hour) // a late grant
		fx.requireIdleAfter(time.Hour/2, true, "nothing has happened")
		if _, isCutOff := fx.CutOff(); isCutOff || !fx.Serves() {
			t.Fatal("a resting mount counts as cut off")
		}

		read := fx.startRead(Attr(fileF), 0)
		fx.requirePending(read, "there is no lease")
		if fx.rejoins != 1 || !fx.Serves() || !fx.IsWaking() {
			t.Fatalf("%d new leases were asked for", fx.rejoins)
		}

		fx.grantLease(time.Hour)
		if result := fx.requireAnswer(read); result.err != nil || result.valid == 0 {
			t.Fatalf("%+v", result)
		}
		fx.requireIdleAfter(61*time.Second, true, "it is unused again")
	})
}

func TestLockPreventsIdleState(t *testing.T) {
	runWithIdleDriver(t, Options{RestAfter: time.Minute}, func(fx *idleFixture) {
		fx.locked.Store(true)
		fx.requireIdleAfter(150*time.Second, false, "a file is locked")
		if notifies := fx.fakeKernel.takeNotifies(); len(notifies) > 0 {
			t.Fatalf("the kernel was told %q", notifies)
		}

		fx.locked.Store(false)
		fx.requireIdleAfter(time.Minute, true, "the lock has ended")
	})
}

// A request that arrives while the cache is emptied does not wait, and its answer may be cached.
func TestRequestAbortsTransitionToIdle(t *testing.T) {
	runWithIdleDriver(t, Options{RestAfter: time.Minute}, func(fx *idleFixture) {
		stuck := make(chan struct{})
		fx.fakeKernel.mu.Lock()
		fx.fakeKernel.stuck[fmt.Sprintf("bytes %d", fileF)] = stuck
		fx.fakeKernel.mu.Unlock()

		fx.requireIdleAfter(61*time.Second, false, "the kernel still has pages")
		if result := fx.requireAnswer(fx.startRead(Attr(fileF), 0)); result.err != nil || result.valid == 0 {
			t.Errorf("%+v", result)
		}

		close(stuck)
		fx.requireIdleAfter(59*time.Second, false, "the kernel has cached an answer")
		fx.requireIdleAfter(2*time.Second, true, "it is unused again")
	})
}

// The wait for the cluster begins when a resting peer loses touch with it, or else with the first request.
func TestIdleMountIsCutOffOnlyAfterWaiting(t *testing.T) {
	for _, lostTouch := range []bool{false, true} {
		runWithIdleDriver(t, Options{RestAfter: time.Minute, CutOffAfter: 5 * time.Second}, func(fx *idleFixture) {
			fx.requireIdleAfter(time.Hour, true, "it is unused")
			if lostTouch {
				fx.SetLease(0)
				fx.requireIdleAfter(time.Second, false, "it has lost touch")
			}

			read := fx.startRead(Attr(fileF), 0)
			time.Sleep(3900 * time.Millisecond)
			fx.requirePending(read, "it is not cut off yet")
			if fx.Serves() {
				t.Error("it claims to serve")
			}

			time.Sleep(map[bool]time.Duration{true: 200 * time.Millisecond, false: 2 * time.Second}[lostTouch])
			if result := fx.requireAnswer(read); !errors.Is(result.err, fault.CutOff) || fx.rejoins != 1 {
				t.Fatalf("%+v after %d requests for a lease", result, fx.rejoins)
			}
		})
	}
}

// A program that works on a mapped file asks for its pages right after each rest.
func TestBusyMappedFileBacksOffIdleState(t *testing.T) {
	runWithIdleDriver(t, Options{RestAfter: time.Minute, Open: func() []meta.Ino { return []meta.Ino{fileF} }},
		func(fx *idleFixture) {
			for _, minutes := range []time.Duration{1, 2, 4, 1} {
				fx.requireIdleAfter(minutes*time.Minute-time.Second, false, "it is too early")
				fx.requireIdleAfter(2*time.Second, true, "there was no request")
				if minutes == 4 {
					fx.requireIdleAfter(time.Minute, true, "the program is idle")
				}

				read := fx.startRead(Attr(fileF), 0)
				fx.requirePending(read, "there is no lease")
				fx.grantLease(time.Hour)
				fx.requireAnswer(read)
			}
		})
}
