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

// restBench is a bench whose mount may rest. Its kernel knows fileF.
type restBench struct {
	*bench
	rests  atomic.Int32
	locked atomic.Bool // a program has a lock
}

func driveRests(t *testing.T, opts Options, test func(*restBench)) {
	b := &restBench{}
	opts.Rest = func() { b.rests.Add(1) }
	opts.Unused = func(context.Context) bool { return !b.locked.Load() }
	drive(t, opts, true, func(plain *bench) {
		b.bench = plain
		plain.k.knows = []meta.Ino{fileF}
		b.lease(24 * time.Hour)
		test(b)
	})
}

func (b *restBench) pass(d time.Duration, rests bool, why string) {
	b.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	if b.IsIdle() != rests {
		b.t.Fatalf("resting is %v: %s", !rests, why)
	}
}

func TestUnusedMountRestsAndWakes(t *testing.T) {
	driveRests(t, Options{RestAfter: time.Minute}, func(b *restBench) {
		for range 3 {
			b.got(b.ask(Attr(fileF), 0))
			b.pass(50*time.Second, false, "it is in use")
		}
		b.pass(11*time.Second, true, "it is unused")
		// All names have timed out, so they are not expired.
		if told := b.k.heard(); len(told) != 1 || told[0][:5] != "bytes" || b.rests.Load() != 1 {
			t.Fatalf("the kernel was told %q, and there were %d rests", told, b.rests.Load())
		}

		b.lease(time.Hour) // a late grant
		b.pass(time.Hour/2, true, "nothing has happened")
		if _, cut := b.CutOff(); cut || !b.Serves() {
			t.Fatal("a resting mount counts as cut off")
		}

		ch := b.ask(Attr(fileF), 0)
		b.pending(ch, "there is no lease")
		if b.rejoins != 1 || !b.Serves() || !b.IsWaking() {
			t.Fatalf("%d new leases were asked for", b.rejoins)
		}

		b.lease(time.Hour)
		if a := b.got(ch); a.err != nil || a.valid == 0 {
			t.Fatalf("%+v", a)
		}
		b.pass(61*time.Second, true, "it is unused again")
	})
}

func TestLockPreventsRest(t *testing.T) {
	driveRests(t, Options{RestAfter: time.Minute}, func(b *restBench) {
		b.locked.Store(true)
		b.pass(150*time.Second, false, "a file is locked")
		if told := b.k.heard(); len(told) > 0 {
			t.Fatalf("the kernel was told %q", told)
		}
		b.locked.Store(false)
		b.pass(time.Minute, true, "the lock has ended")
	})
}

// A request that arrives while the cache is emptied does not wait, and its answer may be cached.
func TestRequestEndsAttemptToRest(t *testing.T) {
	driveRests(t, Options{RestAfter: time.Minute}, func(b *restBench) {
		stuck := make(chan struct{})
		b.k.mu.Lock()
		b.k.stuck[fmt.Sprintf("bytes %d", fileF)] = stuck
		b.k.mu.Unlock()

		b.pass(61*time.Second, false, "the kernel still has pages")
		if a := b.got(b.ask(Attr(fileF), 0)); a.err != nil || a.valid == 0 {
			t.Errorf("%+v", a)
		}

		close(stuck)
		b.pass(59*time.Second, false, "the kernel has cached an answer")
		b.pass(2*time.Second, true, "it is unused again")
	})
}

// The wait for the cluster begins when a resting peer loses touch with it, or else with the first request.
func TestRestingMountIsCutOff(t *testing.T) {
	for _, noticed := range []bool{false, true} {
		driveRests(t, Options{RestAfter: time.Minute, CutOffAfter: 5 * time.Second}, func(b *restBench) {
			b.pass(time.Hour, true, "it is unused")
			if noticed {
				b.SetLease(0)
				b.pass(time.Second, false, "it has lost touch")
			}

			ch := b.ask(Attr(fileF), 0)
			time.Sleep(3900 * time.Millisecond)
			b.pending(ch, "it is not cut off yet")
			if b.Serves() {
				t.Error("it claims to serve")
			}

			time.Sleep(map[bool]time.Duration{true: 200 * time.Millisecond, false: 2 * time.Second}[noticed])
			if a := b.got(ch); !errors.Is(a.err, fault.CutOff) || b.rejoins != 1 {
				t.Fatalf("%+v after %d requests for a lease", a, b.rejoins)
			}
		})
	}
}

// A program that works on a mapped file asks for its pages right after each rest.
func TestBusyMapMakesRestsRarer(t *testing.T) {
	driveRests(t, Options{RestAfter: time.Minute, Open: func() []meta.Ino { return []meta.Ino{fileF} }},
		func(b *restBench) {
			for _, minutes := range []time.Duration{1, 2, 4, 1} {
				b.pass(minutes*time.Minute-time.Second, false, "it is too early")
				b.pass(2*time.Second, true, "there was no request")
				if minutes == 4 {
					b.pass(time.Minute, true, "the program is idle")
				}
				ch := b.ask(Attr(fileF), 0)
				b.pending(ch, "there is no lease")
				b.lease(time.Hour)
				b.got(ch)
			}
		})
}
