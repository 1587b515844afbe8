package coherence

import (
	"testing"
	"testing/synctest"
	"time"
)

// newContendedCore returns an old kernel's mount on which a first conflict in dirD has ended, and the time.
func newContendedCore(t *testing.T) (*Core, time.Duration) {
	t.Helper()
	core := newLeasedCore(ownSession, 0)
	core.RecordCachedName(dirD, NameValidity)
	core.Hold(dirD)
	core.Apply(createChange(1, otherSession, "a"))
	completeAllNotifies(core, dirD)

	now := time.Duration(0)
	for ; !core.Acked().Has(1); now += pollInterval {
		core.Tick(now)
		core.Sweep(now)
	}
	if now < NameValidity+DeliverySlack {
		t.Fatalf("acknowledged after %v, while a name is cached", now)
	}
	core.Unhold(dirD)
	return core, now
}

func TestOnlyTheFirstConflictWaits(t *testing.T) {
	core, _ := newContendedCore(t)
	core.Hold(dirD)
	core.Apply(createChange(2, otherSession, "b"))
	if sent := completeAllNotifies(core, dirD); len(sent) != 1 || !core.Acked().Has(2) {
		t.Fatalf("a change of a locked directory: notifies %v, acknowledged %v", sent, core.Acked())
	}

	core.Unhold(dirD)
	core.Apply(createChange(3, otherSession, "c"))
	completeAllNotifies(core, dirD)
	if core.Acked().Has(3) {
		t.Fatal("did not wait for a notify that can get the lock")
	}
	if !core.Hold(dirD) || !core.Acked().Has(3) {
		t.Fatalf("a lock after the change: acknowledged %v", core.Acked())
	}

	core.Unhold(dirD)
	core.Apply(acquireChange(4, otherSession))
	completeDueNotifies(core)
	if !core.Acked().Has(4) {
		t.Fatal("a delegation waits for names that are not cached")
	}
}

func TestNamesAreCachedAgainAfterTheConflicts(t *testing.T) {
	core, now := newContendedCore(t)
	if core.MayCacheNames(dirD) || !core.MayCacheNames(dirE) {
		t.Fatal("only the contended directory must be uncached")
	}

	now += contendedFor / 2
	core.Hold(dirD)
	core.Apply(createChange(2, otherSession, "b"))
	core.Unhold(dirD)
	core.Sweep(now)
	core.Sweep(now + contendedFor)
	if core.MayCacheNames(dirD) {
		t.Fatal("the second conflict did not count")
	}

	core.Sweep(now + contendedFor + 1)
	if !core.MayCacheNames(dirD) || len(core.dirs) > 0 {
		t.Fatalf("still contended: %v", core.dirs)
	}
}

func TestChangesOfOthersAloneAreNoConflict(t *testing.T) {
	core := newLeasedCore(ownSession, 0)
	core.Apply(createChange(1, otherSession, "a"))
	completeAllNotifies(core)
	if !core.MayCacheNames(dirD) {
		t.Fatal("a mount that only reads caches no names")
	}
}

func TestConflictWaitsForNamesFromBeforeASnapshot(t *testing.T) {
	core := newLeasedCore(ownSession, 0)
	core.RecordCachedName(dirD, NameValidity)
	core.Reset(0)
	core.Sweep(NameValidity)

	core.Hold(dirD)
	core.Apply(createChange(1, otherSession, "a"))
	completeAllNotifies(core, dirD)
	if core.Acked().Has(1) {
		t.Error("acknowledged while a name is cached")
	}
}

// No time passes here. The change is reported although its notify is stuck.
func TestDriverReportsAnUncachedConflictAtOnce(t *testing.T) {
	runWithDriver(t, Options{}, false, func(fx *driverFixture) {
		fx.grantLease(2 * time.Second)
		fx.fakeKernel.stuck["name 10 a"] = make(chan struct{})
		fx.Applied(createChange(5, otherSession, "a"))
		synctest.Wait()

		unhold := fx.Hold(true, dirD)
		synctest.Wait()
		fx.reportMu.Lock()
		reported := fx.reportedAcks
		fx.reportMu.Unlock()
		if !reported.Has(5) {
			t.Errorf("reported %v", reported)
		}

		unhold()
		close(fx.fakeKernel.stuck["name 10 a"])
		if result := fx.requireAnswer(fx.startRead(Entry(dirD, "b"), 0)); result.valid != 0 {
			t.Errorf("a name of the contended directory is valid for %v", result.valid)
		}
	})
}
