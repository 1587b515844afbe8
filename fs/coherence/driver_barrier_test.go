package coherence

import (
	"testing"
	"time"

	"dfs/cluster/lease"
	"dfs/fs/meta"
)

func TestGateWaitsForTheNamesOfALateListing(t *testing.T) {
	for name, outdate := range map[string]func(*driverFixture){
		"lost lease":     func(b *driverFixture) { b.SetLease(0) },
		"blocked notify": func(b *driverFixture) { b.Applied(createChange(5, otherSession, "a")) },
		"next daemon":    func(b *driverFixture) { b.InheritListings([]meta.Ino{dirD}) },
	} {
		t.Run(name, func(t *testing.T) {
			runWithDriver(t, Options{}, false, func(b *driverFixture) {
				locked := make(chan struct{})
				defer close(locked)
				b.fakeKernel.stuck["name 10 a"] = locked
				b.grantLease(time.Minute)
				b.requireAnswer(b.startRead(List(dirD), 0))
				endLookup := b.Hold(false, dirD)
				outdate(b)
				time.Sleep(time.Second)
				b.grantLease(time.Minute)
				b.Released(lease.NewLogIndexSet(5, nil))

				mode := make(chan readResult, 1)
				go func() {
					_, err := b.Read(pageCheckContext{b.t.Context()}, Attr(dirD), func(meta.View) error { return nil })
					mode <- readResult{err: err}
				}()
				if a := b.requireAnswer(b.startRead(Attr(dirD), 0)); a.valid > 0 || b.IsClean(Attr(dirD)) {
					b.t.Error("a reply about the parent may let programs pass the gate")
				}

				time.Sleep(time.Second)
				endLookup()
				time.Sleep(NameValidity + DeliverySlack)
				b.requirePending(mode, "the names are still valid")
				time.Sleep(4 * pollInterval)
				if a := b.requireAnswer(mode); a.err != nil || b.requireAnswer(b.startRead(Attr(dirD), 0)).valid == 0 {
					b.t.Error("the gate stays closed", a.err)
				}
			})
		})
	}
}

func TestInodesOfALateListingAreAwaitedTogether(t *testing.T) {
	runWithDriver(t, Options{}, false, func(b *driverFixture) {
		late := make(chan struct{})
		defer close(late)
		b.fakeKernel.knownInodes = []meta.Ino{20, 21}
		b.fakeKernel.stuck["attr 20"] = late
		b.fakeKernel.stuck["attr 21"] = late
		b.grantLease(time.Second)
		time.Sleep(2 * time.Second)
		if got := b.fakeKernel.takeNotifies(); len(got) != 2 {
			b.t.Errorf("the kernel was told %q", got)
		}
	})
}
