package coherence

import (
	"testing"
	"testing/synctest"
	"time"
)

// newContendedCore returns an old kernel's mount on which a first conflict in dirD has ended, and the time.
func newContendedCore(t *testing.T) (*Core, time.Duration) {
	t.Helper()
	m := newLeasedCore(ownSession, 0)
	m.RecordCachedName(dirD, NameValidity)
	m.Hold(dirD)
	m.Apply(createChange(1, otherSession, "a"))
	completeAllNotifies(m, dirD)

	now := time.Duration(0)
	for ; !m.Acked().Has(1); now += pollInterval {
		m.Tick(now)
		m.Sweep(now)
	}
	if now < NameValidity+DeliverySlack {
		t.Fatalf("acknowledged after %v, while a name is cached", now)
	}
	m.Unhold(dirD)
	return m, now
}

func TestOnlyTheFirstConflictWaits(t *testing.T) {
	m, _ := newContendedCore(t)
	m.Hold(dirD)
	m.Apply(createChange(2, otherSession, "b"))
	if sent := completeAllNotifies(m, dirD); len(sent) != 1 || !m.Acked().Has(2) {
		t.Fatalf("a change of a locked directory: notifies %v, acknowledged %v", sent, m.Acked())
	}

	m.Unhold(dirD)
	m.Apply(createChange(3, otherSession, "c"))
	completeAllNotifies(m, dirD)
	if m.Acked().Has(3) {
		t.Fatal("did not wait for a notify that can get the lock")
	}
	if !m.Hold(dirD) || !m.Acked().Has(3) {
		t.Fatalf("a lock after the change: acknowledged %v", m.Acked())
	}

	m.Unhold(dirD)
	m.Apply(acquireChange(4, otherSession))
	completeDueNotifies(m)
	if !m.Acked().Has(4) {
		t.Fatal("a delegation waits for names that are not cached")
	}
}

func TestNamesAreCachedAgainAfterTheConflicts(t *testing.T) {
	m, now := newContendedCore(t)
	if m.MayCacheNames(dirD) || !m.MayCacheNames(dirE) {
		t.Fatal("only the contended directory must be uncached")
	}

	now += contendedFor / 2
	m.Hold(dirD)
	m.Apply(createChange(2, otherSession, "b"))
	m.Unhold(dirD)
	m.Sweep(now)
	m.Sweep(now + contendedFor)
	if m.MayCacheNames(dirD) {
		t.Fatal("the second conflict did not count")
	}

	m.Sweep(now + contendedFor + 1)
	if !m.MayCacheNames(dirD) || len(m.dirs) > 0 {
		t.Fatalf("still contended: %v", m.dirs)
	}
}

func TestChangesOfOthersAloneAreNoConflict(t *testing.T) {
	m := newLeasedCore(ownSession, 0)
	m.Apply(createChange(1, otherSession, "a"))
	completeAllNotifies(m)
	if !m.MayCacheNames(dirD) {
		t.Fatal("a mount that only reads caches no names")
	}
}

func TestConflictWaitsForNamesFromBeforeASnapshot(t *testing.T) {
	m := newLeasedCore(ownSession, 0)
	m.RecordCachedName(dirD, NameValidity)
	m.Reset(0)
	m.Sweep(NameValidity)

	m.Hold(dirD)
	m.Apply(createChange(1, otherSession, "a"))
	completeAllNotifies(m, dirD)
	if m.Acked().Has(1) {
		t.Error("acknowledged while a name is cached")
	}
}

// No time passes here. The change is reported although its notify is stuck.
func TestDriverReportsAnUncachedConflictAtOnce(t *testing.T) {
	runWithDriver(t, Options{}, false, func(b *driverFixture) {
		b.grantLease(2 * time.Second)
		b.fakeKernel.stuck["name 10 a"] = make(chan struct{})
		b.Applied(createChange(5, otherSession, "a"))
		synctest.Wait()

		end := b.Hold(true, dirD)
		synctest.Wait()
		b.reportMu.Lock()
		reported := b.reportedAcks
		b.reportMu.Unlock()
		if !reported.Has(5) {
			t.Errorf("reported %v", reported)
		}

		end()
		close(b.fakeKernel.stuck["name 10 a"])
		if a := b.requireAnswer(b.startRead(Entry(dirD, "b"), 0)); a.valid != 0 {
			t.Errorf("a name of the contended directory is valid for %v", a.valid)
		}
	})
}
