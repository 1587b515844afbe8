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
		name   string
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
			t.Errorf("%s: %v, %v", c.name, expire, wait)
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
	runWithDriver(t, opts, true, func(fx *driverFixture) {
		guard := &fakeGuard{}
		guard.working.Store(true)
		fx.Attach(fx.fakeKernel, true, guard)
		fx.fakeKernel.knownInodes = []meta.Ino{fileF}
		test(fx, guard)
	})
}

func TestValidityOutlastsTheLeaseUnderAGuard(t *testing.T) {
	runWithGuard(t, func(fx *driverFixture, guard *fakeGuard) {
		fx.grantLease(time.Second)
		if guard.watchedLease() != fx.now()+time.Second {
			t.Fatalf("the guard watches %v", guard.watchedLease())
		}
		for obj, want := range map[CachedObject]time.Duration{
			Attr(fileF):      GuardedValidity,
			Entry(dirD, "a"): NameValidity,
			List(dirD):       NameValidity,
			Attr(meta.Root):  time.Second - DeliverySlack,
		} {
			if result := fx.requireAnswer(fx.startRead(obj, 0)); result.valid != want {
				t.Errorf("%v is valid for %v", obj, result.valid)
			}
		}

		time.Sleep(time.Second - GuardMargin - DeliverySlack)
		if result := fx.requireAnswer(fx.startRead(List(dirD), 0)); result.valid != GuardMargin {
			t.Errorf("a listing that may arrive after the guard has acted is valid for %v", result.valid)
		}

		time.Sleep(DeliverySlack)
		if result := fx.requireAnswer(fx.startRead(Attr(fileF), 0)); result.valid != GuardMargin-DeliverySlack {
			t.Errorf("valid for %v within the guard's margin", result.valid)
		}
	})
}

// Names, and attributes of open files, are revoked before the lease ends, and everything else after it. A second round
// catches replies that were in flight.
func TestLongValiditiesAreRevokedInTime(t *testing.T) {
	runWithGuard(t, func(fx *driverFixture, _ *fakeGuard) {
		fx.grantLease(time.Second)
		time.Sleep(800 * time.Millisecond)
		fx.grantLease(time.Second)
		if notifies := fx.fakeKernel.takeNotifies(); len(notifies) > 0 {
			t.Fatalf("notifies during a renewed lease: %q", notifies)
		}

		time.Sleep(time.Second - GuardMargin + pollInterval)
		synctest.Wait()
		if notifies := fx.fakeKernel.takeNotifies(); !slices.Equal(notifies, []string{"expire", "attr 11"}) {
			t.Fatalf("notifies before the end of the lease: %q", notifies)
		}

		time.Sleep(GuardMargin + DeliverySlack + pollInterval)
		synctest.Wait()
		if notifies := fx.fakeKernel.takeNotifies(); !slices.Equal(notifies, []string{
			"expire", "attr 11", "expire", "attr 11", "bytes 11",
		}) || fx.rejoins != 1 {
			t.Fatalf("notifies after it: %q", notifies)
		}

		time.Sleep(deliveryTimeMax + pollInterval)
		synctest.Wait()
		if notifies := fx.fakeKernel.takeNotifies(); !slices.Equal(notifies, []string{"expire", "attr 11"}) {
			t.Fatalf("notifies a while after it: %q", notifies)
		}
	})
}

// A program reaches a working directory without a name, like an open file. But only the kernel knows working
// directories.
func TestAttributesOfUnopenedInodesAreRevokedToo(t *testing.T) {
	runWithGuard(t, func(fx *driverFixture, _ *fakeGuard) {
		fx.fakeKernel.knownInodes = []meta.Ino{fileF, dirD}
		fx.grantLease(time.Second)
		time.Sleep(time.Second - GuardMargin + pollInterval)
		synctest.Wait()
		if notifies := fx.fakeKernel.takeNotifies(); !slices.Equal(notifies, []string{"expire", "attr 11", "attr 10"}) {
			t.Fatalf("notifies before the end of the lease: %q", notifies)
		}
	})
}

// An inode whose first reply is in flight does not delay the revocation of the others.
func TestReplyInFlightDelaysNoRevocation(t *testing.T) {
	runWithGuard(t, func(fx *driverFixture, _ *fakeGuard) {
		fx.fakeKernel.knownInodes = []meta.Ino{fileF, dirD}
		fx.fakeKernel.stuck["attr 11"] = make(chan struct{})
		fx.grantLease(time.Second)
		time.Sleep(time.Second + pollInterval)
		synctest.Wait()
		if notifies := fx.fakeKernel.takeNotifies(); !slices.Equal(notifies, []string{
			"expire", "attr 10", "expire", "attr 10", "attr 11",
		}) {
			t.Errorf("notifies %q", notifies)
		}
		close(fx.fakeKernel.stuck["attr 11"])
	})
}

// A process may be stopped just before it sends a reply. It sends the reply when it continues, and the validity begins
// then.
func TestReplyOfAStoppedProcessIsRevoked(t *testing.T) {
	runWithGuard(t, func(fx *driverFixture, _ *fakeGuard) {
		fx.grantLease(time.Second)
		fx.stoppedFor.Add(int64(3 * GuardedValidity))
		time.Sleep(DeliverySlack + 2*pollInterval)
		synctest.Wait()
		fx.fakeKernel.takeNotifies()
		if fx.rejoins != 1 {
			t.Fatalf("the driver asked for %d leases", fx.rejoins)
		}

		time.Sleep(deliveryTimeMax + pollInterval)
		synctest.Wait()
		if notifies := fx.fakeKernel.takeNotifies(); !slices.Equal(notifies, []string{"expire", "attr 11"}) {
			t.Fatalf("notifies a while after it: %q", notifies)
		}
	})
}

func TestNoLongValidityWithoutAGuard(t *testing.T) {
	runWithGuard(t, func(fx *driverFixture, guard *fakeGuard) {
		fx.grantLease(time.Minute)
		guard.working.Store(false)
		time.Sleep(2 * pollInterval)
		synctest.Wait()
		if notifies := fx.fakeKernel.takeNotifies(); !slices.Equal(notifies, []string{"expire", "attr 11"}) {
			t.Fatalf("notifies %q", notifies)
		}

		fx.grantLease(time.Second)
		if result := fx.requireAnswer(fx.startRead(Attr(fileF), 0)); result.valid != time.Second-DeliverySlack {
			t.Fatalf("valid for %v", result.valid)
		}
		if guard.watchedLease() != fx.leaseEnd {
			t.Fatalf("the next guard gets the lease %v, want %v", guard.watchedLease(), fx.leaseEnd)
		}

		guard.working.Store(true)
		time.Sleep(2 * pollInterval)
		if result := fx.requireAnswer(fx.startRead(Attr(fileF), 0)); result.valid != GuardedValidity {
			t.Fatalf("with another guard it is valid for %v", result.valid)
		}

		fx.grantLease(2 * deliveryTimeMax)
		time.Sleep(deliveryTimeMax)
		synctest.Wait()
		// For replies that were in flight when there was no guard.
		if notifies := fx.fakeKernel.takeNotifies(); !slices.Equal(notifies, []string{"expire", "attr 11"}) {
			t.Fatalf("notifies a while after it: %q", notifies)
		}

		time.Sleep(deliveryTimeMax - GuardMargin + pollInterval)
		synctest.Wait()
		if notifies := fx.fakeKernel.takeNotifies(); !slices.Equal(notifies, []string{"expire", "attr 11"}) {
			t.Fatalf("notifies before the end of the lease: %q", notifies)
		}
	})
}

// While something is mounted inside the drive, expiring names would detach it. So the guard soon has no work.
func TestInnerMountDisablesGuardAndLongValidity(t *testing.T) {
	runWithGuard(t, func(fx *driverFixture, guard *fakeGuard) {
		fx.grantLease(time.Second)
		fx.SetCanExpire(false)
		if result := fx.requireAnswer(fx.startRead(Attr(fileF), 0)); result.valid != time.Second-DeliverySlack {
			t.Fatalf("valid for %v", result.valid)
		}

		synctest.Wait()
		if notifies := fx.fakeKernel.takeNotifies(); !slices.Equal(notifies, []string{"attr 11"}) {
			t.Fatalf("notifies: %q", notifies)
		}

		fx.grantLease(time.Second)
		if guard.watchedLease() != 0 {
			t.Fatalf("still watches %v at %v", guard.watchedLease(), fx.now())
		}

		fx.SetCanExpire(true)
		if result := fx.requireAnswer(fx.startRead(Attr(fileF), 0)); result.valid != GuardedValidity ||
			guard.watchedLease() != fx.leaseEnd {
			t.Fatalf("valid for %v, and the guard watches %v of %v", result.valid, guard.watchedLease(), fx.leaseEnd)
		}
	})
}

// Names that can no longer be expired must have timed out before the next lease.
func TestInnerMountDelaysNextLease(t *testing.T) {
	runWithGuard(t, func(fx *driverFixture, _ *fakeGuard) {
		fx.grantLease(time.Second)
		fx.SetLease(0)
		synctest.Wait()
		fx.fakeKernel.takeNotifies()

		fx.SetCanExpire(false)
		for _, c := range []struct {
			pause  time.Duration
			serves bool
		}{{NameValidity, false}, {time.Second, true}} {
			time.Sleep(c.pause)
			fx.grantLease(time.Second)
			if fx.Serves() != c.serves {
				t.Fatalf("serves at %v: %v", fx.now(), !c.serves)
			}
		}
		if notifies := fx.fakeKernel.takeNotifies(); slices.Contains(notifies, "expire") {
			t.Fatalf("notifies: %q", notifies)
		}
	})
}

// An expiry would break getcwd. So changes wait for the names of their directory, even under a guard.
func TestConflictsExpireNoNames(t *testing.T) {
	for _, change := range []meta.Change{createChange(5, otherSession, "a"), acquireChange(5, otherSession)} {
		runWithGuard(t, func(fx *driverFixture, _ *fakeGuard) {
			fx.grantLease(2 * time.Second)
			valid := fx.requireAnswer(fx.startRead(Entry(dirD, "a"), 0)).valid
			fx.fakeKernel.stuck["name 10 a"] = make(chan struct{})
			defer close(fx.fakeKernel.stuck["name 10 a"])
			defer fx.Hold(true, dirD)()

			fx.Applied(change)
			time.Sleep(valid)
			if fx.Acked().Has(5) {
				t.Error("acknowledged while the name is cached")
			}

			time.Sleep(DeliverySlack + 2*pollInterval)
			if notifies := fx.fakeKernel.takeNotifies(); !fx.Acked().Has(5) || slices.Contains(notifies, "expire") {
				t.Errorf("acknowledged %+v after the notifies %q", fx.Acked(), notifies)
			}
		})
	}
}
