package coherence

import (
	"testing"
	"time"

	"dfs/cluster/lease"
	"dfs/fs/meta"
)

func TestGateWaitsForTheNamesOfALateListing(t *testing.T) {
	for name, outdateListing := range map[string]func(*driverFixture){
		"lost lease":     func(fx *driverFixture) { fx.SetLease(0) },
		"blocked notify": func(fx *driverFixture) { fx.Applied(createChange(5, otherSession, "a")) },
		"next daemon":    func(fx *driverFixture) { fx.InheritListings([]meta.Ino{dirD}) },
	} {
		t.Run(name, func(t *testing.T) {
			runWithDriver(t, Options{}, false, func(fx *driverFixture) {
				unlocked := make(chan struct{})
				defer close(unlocked)
				fx.fakeKernel.stuck["name 10 a"] = unlocked
				fx.grantLease(time.Minute)
				fx.requireAnswer(fx.startRead(List(dirD), 0))
				endLookup := fx.Hold(false, dirD)
				outdateListing(fx)
				time.Sleep(time.Second)
				fx.grantLease(time.Minute)
				fx.Released(lease.NewLogIndexSet(5, nil))

				permissionCheck := make(chan readResult, 1)
				go func() {
					_, err := fx.Read(pageCheckContext{fx.t.Context()}, Attr(dirD),
						func(meta.View) error { return nil })
					permissionCheck <- readResult{err: err}
				}()
				if result := fx.requireAnswer(fx.startRead(Attr(dirD), 0)); result.valid > 0 || fx.IsClean(Attr(dirD)) {
					fx.t.Error("a reply about the parent may let programs pass the gate")
				}

				time.Sleep(time.Second)
				endLookup()
				time.Sleep(NameValidity + DeliverySlack)
				fx.requirePending(permissionCheck, "the names are still valid")
				time.Sleep(4 * pollInterval)
				if result := fx.requireAnswer(permissionCheck); result.err != nil ||
					fx.requireAnswer(fx.startRead(Attr(dirD), 0)).valid == 0 {
					fx.t.Error("the gate stays closed", result.err)
				}
			})
		})
	}
}

func TestInodesOfALateListingAreAwaitedTogether(t *testing.T) {
	runWithDriver(t, Options{}, false, func(fx *driverFixture) {
		unblocked := make(chan struct{})
		defer close(unblocked)
		fx.fakeKernel.knownInodes = []meta.Ino{20, 21}
		fx.fakeKernel.stuck["attr 20"] = unblocked
		fx.fakeKernel.stuck["attr 21"] = unblocked
		fx.grantLease(time.Second)
		time.Sleep(2 * time.Second)
		if got := fx.fakeKernel.takeNotifies(); len(got) != 2 {
			fx.t.Errorf("the kernel was told %q", got)
		}
	})
}
