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
	drive(t, Options{WhenCutOff: Fail, CutOffAfter: 5 * time.Second, Early: true}, true, func(b *bench) {
		b.lease(2 * time.Second)
		ch := b.ask(Attr(fileF), 0)
		b.pending(ch, "the mount is not served yet")
		if _, held := b.LeaseUntil(); held {
			t.Fatal("a lease counts before Serve")
		}
		b.Serve()
		if a := b.got(ch); a.err != nil || a.valid != 2*time.Second-DeliverySlack {
			t.Fatalf("served: %+v", a)
		}
	})
}

// A lease that was lost or ended before Serve does not count after it.
func TestServeIgnoresEndedLeases(t *testing.T) {
	for _, lose := range []func(*bench){
		func(b *bench) { b.SetLease(0) },
		func(b *bench) { time.Sleep(3 * time.Second) },
	} {
		drive(t, Options{WhenCutOff: Wait, Early: true}, true, func(b *bench) {
			b.lease(2 * time.Second)
			lose(b)
			b.Serve()
			ch := b.ask(Attr(fileF), 0)
			b.pending(ch, "answered without a lease")
			b.lease(2 * time.Second)
			if a := b.got(ch); a.err != nil {
				t.Fatalf("%+v", a)
			}
		})
	}
}

// All programs together wait for --cut-off-after once. They do not wait again for each operation.
func TestEarlyMountWaitsOnlyOnceBeforeItFails(t *testing.T) {
	drive(t, Options{WhenCutOff: Fail, CutOffAfter: 5 * time.Second, Early: true}, true, func(b *bench) {
		first := b.ask(Attr(fileF), 0)
		time.Sleep(4 * time.Second)
		b.lease(2 * time.Second) // the cluster answers, but this peer is not ready
		second := b.ask(Attr(fileF), 0)
		b.pending(first, "it must wait for 5 s")
		time.Sleep(1100 * time.Millisecond)
		for _, ch := range []<-chan answer{first, second, b.ask(Attr(fileF), 0)} {
			if a := b.got(ch); !errors.Is(a.err, fault.CutOff) {
				t.Fatalf("%+v", a)
			}
		}
	})
}

// Serve is called when the cluster was reached. If there is no lease at that moment, programs wait for one again.
func TestServeEndsTheErrors(t *testing.T) {
	drive(t, Options{WhenCutOff: Fail, CutOffAfter: 5 * time.Second, Early: true}, true, func(b *bench) {
		time.Sleep(time.Minute)
		if a := b.got(b.ask(Attr(fileF), 0)); !errors.Is(a.err, fault.CutOff) {
			t.Fatalf("%+v", a)
		}
		b.Serve()
		ch := b.ask(Attr(fileF), 0)
		b.pending(ch, "the lease is on its way")
		b.lease(2 * time.Second)
		if a := b.got(ch); a.err != nil {
			t.Fatalf("%+v", a)
		}
	})
}

// A peer that has just joined has no state. It must not show an empty drive as the last known state.
func TestPeerWithoutStateReadsNothing(t *testing.T) {
	drive(t, Options{WhenCutOff: Read, CutOffAfter: time.Second, Early: true}, true, func(b *bench) {
		b.Driver.core = NewCore(me, 0)
		ch := b.ask(Attr(meta.Root), 0)
		time.Sleep(1100 * time.Millisecond)
		if a := b.got(ch); !errors.Is(a.err, fault.CutOff) || a.runs != 0 {
			t.Fatalf("%+v", a)
		}

		b.Applied(meta.Change{Index: 1})
		if a := b.got(b.ask(Attr(meta.Root), 0)); a.err != nil || a.index != 1 || a.valid != 0 {
			t.Fatalf("%+v", a)
		}
	})
}
