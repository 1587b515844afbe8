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

func TestGuardDue(t *testing.T) {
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

// guard is a fake LeaseExpiryWatchdog that records its calls.
type guard struct {
	mu      sync.Mutex
	watched time.Duration
	working atomic.Bool
}

func (g *guard) Watch(lease time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.watched = lease
}

func (g *guard) Working() bool { return g.working.Load() }

func (g *guard) lease() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.watched
}

// guarded runs test with a driver whose kernel has a guard and the inode fileF open.
func guarded(t *testing.T, test func(*bench, *guard)) {
	opts := Options{Open: func() []meta.Ino { return []meta.Ino{fileF} }}
	drive(t, opts, true, func(b *bench) {
		g := &guard{}
		g.working.Store(true)
		b.Attach(b.k, true, g)
		b.k.knows = []meta.Ino{fileF}
		test(b, g)
	})
}

func TestValidityOutlastsTheLeaseUnderAGuard(t *testing.T) {
	guarded(t, func(b *bench, g *guard) {
		b.lease(time.Second)
		if g.lease() != b.now()+time.Second {
			t.Fatalf("the guard watches %v", g.lease())
		}
		for obj, want := range map[CachedObject]time.Duration{
			Attr(fileF):      GuardedValidity,
			Entry(dirD, "a"): NameValidity,
			List(dirD):       NameValidity,
			Attr(meta.Root):  time.Second - DeliverySlack,
		} {
			if a := b.got(b.ask(obj, 0)); a.valid != want {
				t.Errorf("%v is valid for %v", obj, a.valid)
			}
		}

		time.Sleep(time.Second - GuardMargin - DeliverySlack)
		if a := b.got(b.ask(List(dirD), 0)); a.valid != GuardMargin {
			t.Errorf("a listing that may arrive after the guard has acted is valid for %v", a.valid)
		}
		time.Sleep(DeliverySlack)
		if a := b.got(b.ask(Attr(fileF), 0)); a.valid != GuardMargin-DeliverySlack {
			t.Errorf("valid for %v within the guard's margin", a.valid)
		}
	})
}

// Names, and attributes of open files, are revoked before the lease ends, and everything else after it. A second round
// catches replies that were in flight.
func TestLongValiditiesAreRevokedInTime(t *testing.T) {
	guarded(t, func(b *bench, _ *guard) {
		b.lease(time.Second)
		time.Sleep(800 * time.Millisecond)
		b.lease(time.Second)
		if told := b.k.heard(); len(told) > 0 {
			t.Fatalf("notifies during a renewed lease: %q", told)
		}

		time.Sleep(time.Second - GuardMargin + pollInterval)
		synctest.Wait()
		if told := b.k.heard(); !slices.Equal(told, []string{"expire", "attr 11"}) {
			t.Fatalf("notifies before the end of the lease: %q", told)
		}

		time.Sleep(GuardMargin + DeliverySlack + pollInterval)
		synctest.Wait()
		if told := b.k.heard(); !slices.Equal(told, []string{
			"expire", "attr 11", "expire", "attr 11", "bytes 11",
		}) || b.rejoins != 1 {
			t.Fatalf("notifies after it: %q", told)
		}

		time.Sleep(deliveryTimeMax + pollInterval)
		synctest.Wait()
		if told := b.k.heard(); !slices.Equal(told, []string{"expire", "attr 11"}) {
			t.Fatalf("notifies a while after it: %q", told)
		}
	})
}

// A program reaches a working directory without a name, like an open file. But only the kernel knows working
// directories.
func TestAttributesOfUnopenedInodesAreRevokedToo(t *testing.T) {
	guarded(t, func(b *bench, _ *guard) {
		b.k.knows = []meta.Ino{fileF, dirD}
		b.lease(time.Second)
		time.Sleep(time.Second - GuardMargin + pollInterval)
		synctest.Wait()
		if told := b.k.heard(); !slices.Equal(told, []string{"expire", "attr 11", "attr 10"}) {
			t.Fatalf("notifies before the end of the lease: %q", told)
		}
	})
}

// An inode whose first reply is in flight does not delay the revocation of the others.
func TestReplyInFlightDelaysNoRevocation(t *testing.T) {
	guarded(t, func(b *bench, _ *guard) {
		b.k.knows = []meta.Ino{fileF, dirD}
		b.k.stuck["attr 11"] = make(chan struct{})
		b.lease(time.Second)
		time.Sleep(time.Second + pollInterval)
		synctest.Wait()
		if told := b.k.heard(); !slices.Equal(told, []string{"expire", "attr 10", "expire", "attr 10", "attr 11"}) {
			t.Errorf("notifies %q", told)
		}
		close(b.k.stuck["attr 11"])
	})
}

// A process may be stopped with a reply in its hands. It sends the reply when it continues, and the validity begins
// then.
func TestReplyOfAStoppedProcessIsRevoked(t *testing.T) {
	guarded(t, func(b *bench, _ *guard) {
		b.lease(time.Second)
		b.away.Add(int64(3 * GuardedValidity))
		time.Sleep(DeliverySlack + 2*pollInterval)
		synctest.Wait()
		b.k.heard()
		if b.rejoins != 1 {
			t.Fatalf("the driver asked for %d leases", b.rejoins)
		}

		time.Sleep(deliveryTimeMax + pollInterval)
		synctest.Wait()
		if told := b.k.heard(); !slices.Equal(told, []string{"expire", "attr 11"}) {
			t.Fatalf("notifies a while after it: %q", told)
		}
	})
}

func TestNoLongValidityWithoutAGuard(t *testing.T) {
	guarded(t, func(b *bench, g *guard) {
		b.lease(time.Minute)
		g.working.Store(false)
		time.Sleep(2 * pollInterval)
		synctest.Wait()
		if told := b.k.heard(); !slices.Equal(told, []string{"expire", "attr 11"}) {
			t.Fatalf("notifies %q", told)
		}

		b.lease(time.Second)
		if a := b.got(b.ask(Attr(fileF), 0)); a.valid != time.Second-DeliverySlack {
			t.Fatalf("valid for %v", a.valid)
		}
		if g.lease() != b.leaseEnd {
			t.Fatalf("the next guard gets the lease %v, want %v", g.lease(), b.leaseEnd)
		}

		g.working.Store(true)
		time.Sleep(2 * pollInterval)
		if a := b.got(b.ask(Attr(fileF), 0)); a.valid != GuardedValidity {
			t.Fatalf("with another guard it is valid for %v", a.valid)
		}

		b.lease(2 * deliveryTimeMax)
		time.Sleep(deliveryTimeMax)
		synctest.Wait()
		// For replies that were in flight when there was no guard.
		if told := b.k.heard(); !slices.Equal(told, []string{"expire", "attr 11"}) {
			t.Fatalf("notifies a while after it: %q", told)
		}

		time.Sleep(deliveryTimeMax - GuardMargin + pollInterval)
		synctest.Wait()
		if told := b.k.heard(); !slices.Equal(told, []string{"expire", "attr 11"}) {
			t.Fatalf("notifies before the end of the lease: %q", told)
		}
	})
}

// While something is mounted inside the drive, expiring names would detach it. So the guard soon has no work.
func TestMountInsideEndsTheGuardsWork(t *testing.T) {
	guarded(t, func(b *bench, g *guard) {
		b.lease(time.Second)
		b.SetCanExpire(false)
		if a := b.got(b.ask(Attr(fileF), 0)); a.valid != time.Second-DeliverySlack {
			t.Fatalf("valid for %v", a.valid)
		}
		synctest.Wait()
		if told := b.k.heard(); !slices.Equal(told, []string{"attr 11"}) {
			t.Fatalf("notifies: %q", told)
		}

		b.lease(time.Second)
		if g.lease() != 0 {
			t.Fatalf("still watches %v at %v", g.lease(), b.now())
		}

		b.SetCanExpire(true)
		if a := b.got(b.ask(Attr(fileF), 0)); a.valid != GuardedValidity || g.lease() != b.leaseEnd {
			t.Fatalf("valid for %v, and the guard watches %v of %v", a.valid, g.lease(), b.leaseEnd)
		}
	})
}

// Names that can no longer be expired must have timed out before the next lease.
func TestMountInsideDelaysTheNextLease(t *testing.T) {
	guarded(t, func(b *bench, _ *guard) {
		b.lease(time.Second)
		b.SetLease(0)
		synctest.Wait()
		b.k.heard()
		b.SetCanExpire(false)
		for _, c := range []struct {
			pause  time.Duration
			serves bool
		}{{NameValidity, false}, {time.Second, true}} {
			time.Sleep(c.pause)
			b.lease(time.Second)
			if b.Serves() != c.serves {
				t.Fatalf("serves at %v: %v", b.now(), !c.serves)
			}
		}
		if told := b.k.heard(); slices.Contains(told, "expire") {
			t.Fatalf("notifies: %q", told)
		}
	})
}

// An expiry would break getcwd. So changes wait for the names of their directory, even under a guard.
func TestConflictsExpireNoNames(t *testing.T) {
	for _, change := range []meta.Change{create(5, other, "a"), acquire(5, other)} {
		guarded(t, func(b *bench, _ *guard) {
			b.lease(2 * time.Second)
			valid := b.got(b.ask(Entry(dirD, "a"), 0)).valid
			b.k.stuck["name 10 a"] = make(chan struct{})
			defer close(b.k.stuck["name 10 a"])
			defer b.Hold(true, dirD)()
			b.Applied(change)
			time.Sleep(valid)
			if b.Acked().Has(5) {
				t.Error("acknowledged while the name is cached")
			}
			time.Sleep(DeliverySlack + 2*pollInterval)
			if told := b.k.heard(); !b.Acked().Has(5) || slices.Contains(told, "expire") {
				t.Errorf("acknowledged %+v after the notifies %q", b.Acked(), told)
			}
		})
	}
}
