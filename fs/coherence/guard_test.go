package coherence

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs/meta"
)

func TestNextGuardStep(t *testing.T) {
	const lease = time.Hour
	begin := lease - GuardMargin
	for _, c := range []struct {
		what   string
		now    time.Duration
		lease  time.Duration
		expire bool
		wait   time.Duration
	}{
		{"no lease yet", lease, 0, false, guardPollInterval},
		{"a lease runs", begin - time.Second, lease, false, time.Second},
		{"the lease is about to end", begin, lease, true, guardRepeat},
		{"the lease has ended", lease + time.Millisecond, lease, true, guardRepeat},
		{"a reply with a long validity may be in flight", lease + GuardedValidity, lease, true, guardRepeat},
		{"every validity has ended", lease + GuardedValidity + deliveryTimeMax + 1, lease, false, guardPollInterval},
	} {
		if expire, wait := NextGuardStep(c.now, c.lease); expire != c.expire || wait != c.wait {
			t.Errorf("%s: %v, %v", c.what, expire, wait)
		}
	}
}

// Whenever a new lease begins, the guard checks again before a validity beyond it could be given unnoticed.
func TestGuardNoticesEveryLease(t *testing.T) {
	const lease = time.Hour
	for now := lease - GuardMargin; now < lease+2*GuardedValidity; now += pollInterval {
		if _, wait := NextGuardStep(now, lease); wait >= GuardMargin {
			t.Fatalf("%v after a lease it sleeps for %v", now-lease, wait)
		}
	}
	if _, wait := NextGuardStep(lease, 0); wait >= GuardMargin {
		t.Fatalf("before the first lease it sleeps for %v", wait)
	}
}

// fakeGuard is a fake LeaseExpiryWatchdog that records its calls.
type fakeGuard struct {
	mu      sync.Mutex
	watched time.Duration
	working atomic.Bool
}

func (g *fakeGuard) Watch(lease time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.watched = lease
}

func (g *fakeGuard) Working() bool { return g.working.Load() }

func (g *fakeGuard) watchedLease() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.watched
}

// runWithGuard runs test with a driver whose kernel has a guard and the inode fileF open.
func runWithGuard(t *testing.T, test func(*driverFixture, *fakeGuard)) {
	opts := Options{Open: func() []meta.Ino { return []meta.Ino{fileF} }}
	runWithDriver(t, opts, true, func(b *driverFixture) {
		g := &fakeGuard{}
		g.working.Store(true)
		b.Attach(b.fakeKernel, true, g)
		b.fakeKernel.knownInodes = []meta.Ino{fileF}
		test(b, g)
	})
}

func TestValidityOutlastsTheLeaseUnderAGuard(t *testing.T) {
	runWithGuard(t, func(b *driverFixture, g *fakeGuard) {
		b.grantLease(time.Second)
		if g.watchedLease() != b.now()+time.Second {
			t.Fatalf("the guard watches %v", g.watchedLease())
		}
		for obj, want := range map[CachedObject]time.Duration{
			Attr(fileF):      GuardedValidity,
			Entry(dirD, "a"): NameValidity,
			List(dirD):       NameValidity,
			Attr(meta.Root):  time.Second - DeliverySlack,
		} {
			if a := b.requireAnswer(b.startRead(obj, 0)); a.valid != want {
				t.Errorf("%v is valid for %v", obj, a.valid)
			}
		}

		time.Sleep(time.Second - GuardMargin - DeliverySlack)
		if a := b.requireAnswer(b.startRead(List(dirD), 0)); a.valid != GuardMargin {
			t.Errorf("a listing that may arrive after the guard has acted is valid for %v", a.valid)
		}

		time.Sleep(DeliverySlack)
		if a := b.requireAnswer(b.startRead(Attr(fileF), 0)); a.valid != GuardMargin-DeliverySlack {
			t.Errorf("valid for %v within the guard's margin", a.valid)
		}
	})
}

// Names, and attributes of open files, are revoked before the lease ends, and everything else after it. A second round
// catches replies that were in flight.
func TestLongValiditiesAreRevokedInTime(t *testing.T) {
	runWithGuard(t, func(b *driverFixture, _ *fakeGuard) {
		b.grantLease(time.Second)
		time.Sleep(800 * time.Millisecond)
		b.grantLease(time.Second)
		if notifies := b.fakeKernel.takeNotifies(); len(notifies) > 0 {
			t.Fatalf("notifies during a renewed lease: %q", notifies)
		}

		time.Sleep(time.Second - GuardMargin + pollInterval)
		synctest.Wait()
		if notifies := b.fakeKernel.takeNotifies(); !slices.Equal(notifies, []string{"expire", "attr 11"}) {
			t.Fatalf("notifies before the end of the lease: %q", notifies)
		}

		time.Sleep(GuardMargin + DeliverySlack + pollInterval)
		synctest.Wait()
		if notifies := b.fakeKernel.takeNotifies(); !slices.Equal(notifies, []string{
			"expire", "attr 11", "expire", "attr 11", "bytes 11",
		}) || b.rejoins != 1 {
			t.Fatalf("notifies after it: %q", notifies)
		}

		time.Sleep(deliveryTimeMax + pollInterval)
		synctest.Wait()
		if notifies := b.fakeKernel.takeNotifies(); !slices.Equal(notifies, []string{"expire", "attr 11"}) {
			t.Fatalf("notifies a while after it: %q", notifies)
		}
	})
}

// A program reaches a working directory without a name, like an open file. But only the kernel knows working
// directories.
func TestAttributesOfUnopenedInodesAreRevokedToo(t *testing.T) {
	runWithGuard(t, func(b *driverFixture, _ *fakeGuard) {
		b.fakeKernel.knownInodes = []meta.Ino{fileF, dirD}
		b.grantLease(time.Second)
		time.Sleep(time.Second - GuardMargin + pollInterval)
		synctest.Wait()
		if notifies := b.fakeKernel.takeNotifies(); !slices.Equal(notifies, []string{"expire", "attr 11", "attr 10"}) {
			t.Fatalf("notifies before the end of the lease: %q", notifies)
		}
	})
}

// An inode whose first reply is in flight does not delay the revocation of the others.
func TestReplyInFlightDelaysNoRevocation(t *testing.T) {
	runWithGuard(t, func(b *driverFixture, _ *fakeGuard) {
		b.fakeKernel.knownInodes = []meta.Ino{fileF, dirD}
		b.fakeKernel.stuck["attr 11"] = make(chan struct{})
		b.grantLease(time.Second)
		time.Sleep(time.Second + pollInterval)
		synctest.Wait()
		if notifies := b.fakeKernel.takeNotifies(); !slices.Equal(notifies, []string{
			"expire", "attr 10", "expire", "attr 10", "attr 11",
		}) {
			t.Errorf("notifies %q", notifies)
		}
		close(b.fakeKernel.stuck["attr 11"])
	})
}

// A process may be stopped with a reply in its hands. It sends the reply when it continues, and the validity begins
// then.
func TestReplyOfAStoppedProcessIsRevoked(t *testing.T) {
	runWithGuard(t, func(b *driverFixture, _ *fakeGuard) {
		b.grantLease(time.Second)
		b.stoppedFor.Add(int64(3 * GuardedValidity))
		time.Sleep(DeliverySlack + 2*pollInterval)
		synctest.Wait()
		b.fakeKernel.takeNotifies()
		if b.rejoins != 1 {
			t.Fatalf("the driver asked for %d leases", b.rejoins)
		}

		time.Sleep(deliveryTimeMax + pollInterval)
		synctest.Wait()
		if notifies := b.fakeKernel.takeNotifies(); !slices.Equal(notifies, []string{"expire", "attr 11"}) {
			t.Fatalf("notifies a while after it: %q", notifies)
		}
	})
}

func TestNoLongValidityWithoutAGuard(t *testing.T) {
	runWithGuard(t, func(b *driverFixture, g *fakeGuard) {
		b.grantLease(time.Minute)
		g.working.Store(false)
		time.Sleep(2 * pollInterval)
		synctest.Wait()
		if notifies := b.fakeKernel.takeNotifies(); !slices.Equal(notifies, []string{"expire", "attr 11"}) {
			t.Fatalf("notifies %q", notifies)
		}

		b.grantLease(time.Second)
		if a := b.requireAnswer(b.startRead(Attr(fileF), 0)); a.valid != time.Second-DeliverySlack {
			t.Fatalf("valid for %v", a.valid)
		}
		if g.watchedLease() != b.leaseEnd {
			t.Fatalf("the next guard gets the lease %v, want %v", g.watchedLease(), b.leaseEnd)
		}

		g.working.Store(true)
		time.Sleep(2 * pollInterval)
		if a := b.requireAnswer(b.startRead(Attr(fileF), 0)); a.valid != GuardedValidity {
			t.Fatalf("with another guard it is valid for %v", a.valid)
		}

		b.grantLease(2 * deliveryTimeMax)
		time.Sleep(deliveryTimeMax)
		synctest.Wait()
		// For replies that were in flight when there was no guard.
		if notifies := b.fakeKernel.takeNotifies(); !slices.Equal(notifies, []string{"expire", "attr 11"}) {
			t.Fatalf("notifies a while after it: %q", notifies)
		}

		time.Sleep(deliveryTimeMax - GuardMargin + pollInterval)
		synctest.Wait()
		if notifies := b.fakeKernel.takeNotifies(); !slices.Equal(notifies, []string{"expire", "attr 11"}) {
			t.Fatalf("notifies before the end of the lease: %q", notifies)
		}
	})
}

// While something is mounted inside the drive, expiring names would detach it. So the guard soon has no work.
func TestInnerMountDisablesGuardAndLongValidity(t *testing.T) {
	runWithGuard(t, func(b *driverFixture, g *fakeGuard) {
		b.grantLease(time.Second)
		b.SetCanExpire(false)
		if a := b.requireAnswer(b.startRead(Attr(fileF), 0)); a.valid != time.Second-DeliverySlack {
			t.Fatalf("valid for %v", a.valid)
		}

		synctest.Wait()
		if notifies := b.fakeKernel.takeNotifies(); !slices.Equal(notifies, []string{"attr 11"}) {
			t.Fatalf("notifies: %q", notifies)
		}

		b.grantLease(time.Second)
		if g.watchedLease() != 0 {
			t.Fatalf("still watches %v at %v", g.watchedLease(), b.now())
		}

		b.SetCanExpire(true)
		if a := b.requireAnswer(b.startRead(Attr(fileF), 0)); a.valid != GuardedValidity ||
			g.watchedLease() != b.leaseEnd {
			t.Fatalf("valid for %v, and the guard watches %v of %v", a.valid, g.watchedLease(), b.leaseEnd)
		}
	})
}

// Names that can no longer be expired must have timed out before the next lease.
func TestInnerMountDelaysNextLease(t *testing.T) {
	runWithGuard(t, func(b *driverFixture, _ *fakeGuard) {
		b.grantLease(time.Second)
		b.SetLease(0)
		synctest.Wait()
		b.fakeKernel.takeNotifies()

		b.SetCanExpire(false)
		for _, c := range []struct {
			pause  time.Duration
			serves bool
		}{{NameValidity, false}, {time.Second, true}} {
			time.Sleep(c.pause)
			b.grantLease(time.Second)
			if b.Serves() != c.serves {
				t.Fatalf("serves at %v: %v", b.now(), !c.serves)
			}
		}
		if notifies := b.fakeKernel.takeNotifies(); slices.Contains(notifies, "expire") {
			t.Fatalf("notifies: %q", notifies)
		}
	})
}

// An expiry would break getcwd. So changes wait for the names of their directory, even under a guard.
func TestConflictsExpireNoNames(t *testing.T) {
	for _, change := range []meta.Change{createChange(5, otherSession, "a"), acquireChange(5, otherSession)} {
		runWithGuard(t, func(b *driverFixture, _ *fakeGuard) {
			b.grantLease(2 * time.Second)
			valid := b.requireAnswer(b.startRead(Entry(dirD, "a"), 0)).valid
			b.fakeKernel.stuck["name 10 a"] = make(chan struct{})
			defer close(b.fakeKernel.stuck["name 10 a"])
			defer b.Hold(true, dirD)()

			b.Applied(change)
			time.Sleep(valid)
			if b.Acked().Has(5) {
				t.Error("acknowledged while the name is cached")
			}

			time.Sleep(DeliverySlack + 2*pollInterval)
			if notifies := b.fakeKernel.takeNotifies(); !b.Acked().Has(5) || slices.Contains(notifies, "expire") {
				t.Errorf("acknowledged %+v after the notifies %q", b.Acked(), notifies)
			}
		})
	}
}
