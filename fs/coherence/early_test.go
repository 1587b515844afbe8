package coherence

import (
	"errors"
	"testing"
	"time"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// A mount that appears before the cluster can serve it gives no answer under a lease until Serve. Then it answers at
// once.
func TestNoLeaseCountsBeforeServe(t *testing.T) {
	runWithDriver(t, Options{
		WhenCutOff:  Fail,
		CutOffAfter: 5 * time.Second,
		Early:       true,
	}, true, func(b *driverFixture) {
		b.grantLease(2 * time.Second)
		ch := b.startRead(Attr(fileF), 0)
		b.requirePending(ch, "the mount is not served yet")
		if _, held := b.LeaseUntil(); held {
			t.Fatal("a lease counts before Serve")
		}

		b.Serve()
		if a := b.requireAnswer(ch); a.err != nil || a.valid != 2*time.Second-DeliverySlack {
			t.Fatalf("served: %+v", a)
		}
	})
}

// A lease that was lost or ended before Serve does not count after it.
func TestServeIgnoresEndedLeases(t *testing.T) {
	for _, lose := range []func(*driverFixture){
		func(b *driverFixture) { b.SetLease(0) },
		func(b *driverFixture) { time.Sleep(3 * time.Second) },
	} {
		runWithDriver(t, Options{WhenCutOff: Wait, Early: true}, true, func(b *driverFixture) {
			b.grantLease(2 * time.Second)

			lose(b)
			b.Serve()
			ch := b.startRead(Attr(fileF), 0)
			b.requirePending(ch, "answered without a lease")
			b.grantLease(2 * time.Second)
			if a := b.requireAnswer(ch); a.err != nil {
				t.Fatalf("%+v", a)
			}
		})
	}
}

// All programs together wait for --cut-off-after once. They do not wait again for each operation.
func TestEarlyMountWaitsOnlyOnceBeforeItFails(t *testing.T) {
	runWithDriver(t, Options{
		WhenCutOff:  Fail,
		CutOffAfter: 5 * time.Second,
		Early:       true,
	}, true, func(b *driverFixture) {
		first := b.startRead(Attr(fileF), 0)
		time.Sleep(4 * time.Second)
		b.grantLease(2 * time.Second) // the cluster answers, but this peer is not ready
		second := b.startRead(Attr(fileF), 0)
		b.requirePending(first, "it must wait for 5 s")
		time.Sleep(1100 * time.Millisecond)
		for _, ch := range []<-chan readResult{first, second, b.startRead(Attr(fileF), 0)} {
			if a := b.requireAnswer(ch); !errors.Is(a.err, fault.CutOff) {
				t.Fatalf("%+v", a)
			}
		}
	})
}

// Serve is called when the cluster was reached. If there is no lease at that moment, programs wait for one again.
func TestServeMakesReadsWaitForLeaseAgain(t *testing.T) {
	runWithDriver(t, Options{
		WhenCutOff:  Fail,
		CutOffAfter: 5 * time.Second,
		Early:       true,
	}, true, func(b *driverFixture) {
		time.Sleep(time.Minute)
		if a := b.requireAnswer(b.startRead(Attr(fileF), 0)); !errors.Is(a.err, fault.CutOff) {
			t.Fatalf("%+v", a)
		}

		b.Serve()
		ch := b.startRead(Attr(fileF), 0)
		b.requirePending(ch, "the lease is on its way")
		b.grantLease(2 * time.Second)
		if a := b.requireAnswer(ch); a.err != nil {
			t.Fatalf("%+v", a)
		}
	})
}

// A peer that has just joined has no state. It must not show an empty drive as the last known state.
func TestPeerWithoutStateReadsNothing(t *testing.T) {
	runWithDriver(t, Options{WhenCutOff: Read, CutOffAfter: time.Second, Early: true}, true, func(b *driverFixture) {
		b.Driver.core = NewCore(ownSession, 0)
		ch := b.startRead(Attr(meta.Root), 0)
		time.Sleep(1100 * time.Millisecond)
		if a := b.requireAnswer(ch); !errors.Is(a.err, fault.CutOff) || a.runs != 0 {
			t.Fatalf("%+v", a)
		}

		b.Applied(meta.Change{Index: 1})
		if a := b.requireAnswer(b.startRead(Attr(meta.Root), 0)); a.err != nil || a.index != 1 || a.valid != 0 {
			t.Fatalf("%+v", a)
		}
	})
}
