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
	}, true, func(fx *driverFixture) {
		fx.grantLease(2 * time.Second)
		read := fx.startRead(Attr(fileF), 0)
		fx.requirePending(read, "the mount is not served yet")
		if _, held := fx.LeaseUntil(); held {
			t.Fatal("a lease counts before Serve")
		}

		fx.Serve()
		if result := fx.requireAnswer(read); result.err != nil || result.valid != 2*time.Second-DeliverySlack {
			t.Fatalf("served: %+v", result)
		}
	})
}

// A lease that was lost or ended before Serve does not count after it.
func TestServeIgnoresEndedLeases(t *testing.T) {
	for _, loseLease := range []func(*driverFixture){
		func(fx *driverFixture) { fx.SetLease(0) },
		func(fx *driverFixture) { time.Sleep(3 * time.Second) },
	} {
		runWithDriver(t, Options{WhenCutOff: Wait, Early: true}, true, func(fx *driverFixture) {
			fx.grantLease(2 * time.Second)

			loseLease(fx)
			fx.Serve()
			read := fx.startRead(Attr(fileF), 0)
			fx.requirePending(read, "answered without a lease")
			fx.grantLease(2 * time.Second)
			if result := fx.requireAnswer(read); result.err != nil {
				t.Fatalf("%+v", result)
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
	}, true, func(fx *driverFixture) {
		first := fx.startRead(Attr(fileF), 0)
		time.Sleep(4 * time.Second)
		fx.grantLease(2 * time.Second) // the cluster answers, but this peer is not ready
		second := fx.startRead(Attr(fileF), 0)
		fx.requirePending(first, "it must wait for 5 s")
		time.Sleep(1100 * time.Millisecond)
		for _, read := range []<-chan readResult{first, second, fx.startRead(Attr(fileF), 0)} {
			if result := fx.requireAnswer(read); !errors.Is(result.err, fault.CutOff) {
				t.Fatalf("%+v", result)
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
	}, true, func(fx *driverFixture) {
		time.Sleep(time.Minute)
		if result := fx.requireAnswer(fx.startRead(Attr(fileF), 0)); !errors.Is(result.err, fault.CutOff) {
			t.Fatalf("%+v", result)
		}

		fx.Serve()
		read := fx.startRead(Attr(fileF), 0)
		fx.requirePending(read, "the lease is on its way")
		fx.grantLease(2 * time.Second)
		if result := fx.requireAnswer(read); result.err != nil {
			t.Fatalf("%+v", result)
		}
	})
}

// A peer that has just joined has no state. It must not show an empty drive as the last known state.
func TestPeerWithoutStateReadsNothing(t *testing.T) {
	runWithDriver(t, Options{WhenCutOff: Read, CutOffAfter: time.Second, Early: true}, true, func(fx *driverFixture) {
		fx.Driver.core = NewCore(ownSession, 0)
		read := fx.startRead(Attr(meta.Root), 0)
		time.Sleep(1100 * time.Millisecond)
		if result := fx.requireAnswer(read); !errors.Is(result.err, fault.CutOff) || result.runs != 0 {
			t.Fatalf("%+v", result)
		}

		fx.Applied(meta.Change{Index: 1})
		if result := fx.requireAnswer(fx.startRead(Attr(meta.Root), 0)); result.err != nil ||
			result.index != 1 || result.valid != 0 {
			t.Fatalf("%+v", result)
		}
	})
}
