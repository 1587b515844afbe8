package coherence

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/cluster/lease"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// The time without a lease counts from the end of the lease, however long ago the last read was.
func TestCutOffModeFailFailsReadsAfterDelay(t *testing.T) {
	runWithDriver(t, Options{WhenCutOff: Fail, CutOffAfter: 5 * time.Second}, true, func(b *driverFixture) {
		for range 20 { // a quiet mount
			b.grantLease(2 * time.Second)
			time.Sleep(time.Second)
		}
		time.Sleep(1500 * time.Millisecond) // lost half a second ago

		ch := b.startRead(Attr(fileF), 0)
		time.Sleep(4400 * time.Millisecond)
		b.requirePending(ch, "it was cut off for less than 5 s")
		time.Sleep(200 * time.Millisecond)
		if a := b.requireAnswer(ch); !errors.Is(a.err, fault.CutOff) || a.runs != 0 {
			t.Fatalf("%+v", a)
		}
		if a := b.requireAnswer(b.startRead(Attr(fileF), 0)); !errors.Is(a.err, fault.CutOff) {
			t.Fatalf("%+v", a)
		}

		b.grantLease(2 * time.Second)
		if a := b.requireAnswer(b.startRead(Attr(fileF), 0)); a.err != nil || a.valid != 2*time.Second-DeliverySlack {
			t.Fatalf("after the lease is back: %+v", a)
		}
	})
}

// Time in which the process was stopped does not count as waiting. On waking, programs get answers when the lease is
// back, not errors.
func TestStoppedProcessIsNotCutOff(t *testing.T) {
	runWithDriver(t, Options{WhenCutOff: Fail, CutOffAfter: 5 * time.Second}, true, func(b *driverFixture) {
		b.grantLease(2 * time.Second)
		time.Sleep(time.Second)

		b.stoppedFor.Add(int64(time.Hour))
		ch := b.startRead(Attr(fileF), 0)
		b.requirePending(ch, "it has not tried to get a lease yet")
		if _, cut := b.CutOff(); cut {
			t.Fatal("cut off on waking")
		}
		time.Sleep(3 * time.Second)
		b.requirePending(ch, "there was no lease for only 3 s")

		b.grantLease(2 * time.Second)
		if a := b.requireAnswer(ch); a.err != nil {
			t.Fatalf("%+v", a)
		}

		b.stoppedFor.Add(int64(time.Hour))
		ch = b.startRead(Attr(fileF), 0)
		time.Sleep(8 * time.Second)
		if a := b.requireAnswer(ch); !errors.Is(a.err, fault.CutOff) {
			t.Fatalf("%+v", a)
		}
	})
}

// A peer that wakes may have to fetch the whole state, which can take long. Its programs wait meanwhile. They stop
// waiting when no more of the state arrives.
func TestPeerThatCatchesUpIsNotCutOff(t *testing.T) {
	runWithDriver(t, Options{WhenCutOff: Fail, CutOffAfter: 5 * time.Second}, true, func(b *driverFixture) {
		ch := b.startRead(Attr(fileF), 0)
		for range 5 {
			time.Sleep(4 * time.Second)
			b.CatchingUp()
		}

		time.Sleep(4900 * time.Millisecond)
		b.requirePending(ch, "it caught up until less than 5 s ago")
		if _, cut := b.CutOff(); cut {
			t.Fatal("cut off")
		}
		time.Sleep(200 * time.Millisecond)
		if a := b.requireAnswer(ch); !errors.Is(a.err, fault.CutOff) {
			t.Fatalf("%+v", a)
		}
	})
}

func TestRevokedLeaseEndsAtOnce(t *testing.T) {
	runWithDriver(t, Options{WhenCutOff: Fail, CutOffAfter: time.Second}, true, func(b *driverFixture) {
		b.grantLease(2 * time.Second)
		time.Sleep(100 * time.Millisecond)
		b.SetLease(0)

		ch := b.startRead(Attr(fileF), 0)
		b.requirePending(ch, "the lease was revoked")
		time.Sleep(time.Second)
		if a := b.requireAnswer(ch); !errors.Is(a.err, fault.CutOff) {
			t.Fatalf("%+v", a)
		}
	})
}

func TestCutOffModeWaitBlocksReads(t *testing.T) {
	runWithDriver(t, Options{WhenCutOff: Wait, CutOffAfter: time.Second}, true, func(b *driverFixture) {
		ch := b.startRead(Attr(fileF), 0)
		time.Sleep(30 * time.Second)

		b.requirePending(ch, "operations must wait for ever")
		time.Sleep(31 * time.Second) // the asker's patience
		if a := b.requireAnswer(ch); !errors.Is(a.err, fault.Timeout) || a.runs != 0 {
			t.Fatalf("%+v", a)
		}
	})
}

func TestCutOffReadsTheLastKnownState(t *testing.T) {
	runWithDriver(t, Options{WhenCutOff: Read, CutOffAfter: time.Second}, true, func(b *driverFixture) {
		b.grantLease(2 * time.Second)
		b.Applied(createChange(5, otherSession, "a")) // never released
		synctest.Wait()

		ch := b.startRead(Entry(dirD, "a"), 0)
		time.Sleep(2900 * time.Millisecond)
		b.requirePending(ch, "it was cut off for less than a second")
		time.Sleep(1100 * time.Millisecond)
		if a := b.requireAnswer(ch); a.err != nil || a.index != 5 || a.valid != 0 {
			t.Fatalf("%+v", a)
		}
	})
}

// Answers given while cut off leave the kernel before it gets any answer under the new lease.
func TestStaleAnswersAreDroppedBeforeTheNextLease(t *testing.T) {
	runWithDriver(t, Options{WhenCutOff: Read, CutOffAfter: time.Second}, true, func(b *driverFixture) {
		b.fakeKernel.knownInodes = []meta.Ino{fileF}
		b.grantLease(2 * time.Second)
		time.Sleep(4 * time.Second)
		if since, cut := b.CutOff(); !cut || since != 2*time.Second {
			t.Fatalf("cut off %v since %v", cut, since)
		}

		b.fakeKernel.takeNotifies()
		b.grantLease(2 * time.Second)
		synctest.Wait()
		if notifies := b.fakeKernel.takeNotifies(); len(notifies) > 0 {
			t.Fatalf("no stale answer was given, but the kernel got %v", notifies)
		}

		time.Sleep(4 * time.Second)
		if a := b.requireAnswer(b.startRead(Attr(fileF), 0)); a.err != nil || a.valid != 0 {
			t.Fatalf("%+v", a)
		}

		b.fakeKernel.takeNotifies()
		b.grantLease(2 * time.Second)
		ch := b.startRead(Attr(fileF), 0)
		b.requirePending(ch, "there must be no stale answer now, and there is no lease")
		time.Sleep(100 * time.Millisecond)
		if notifies := b.fakeKernel.takeNotifies(); !slices.Equal(notifies, []string{
			"expire", fmt.Sprintf("attr %d", fileF), fmt.Sprintf("bytes %d", fileF),
		}) {
			t.Fatalf("the kernel got %v", notifies)
		}

		b.grantLease(2 * time.Second)
		if a := b.requireAnswer(ch); a.err != nil || a.valid == 0 {
			t.Fatalf("%+v", a)
		}
		if _, cut := b.CutOff(); cut {
			t.Fatal("cut off with a lease")
		}
	})
}

func TestLostLeaseDropsEveryCache(t *testing.T) {
	for _, expires := range []bool{true, false} {
		runWithDriver(t, Options{}, expires, func(b *driverFixture) {
			b.fakeKernel.knownInodes = []meta.Ino{dirD, fileF}
			b.grantLease(time.Second)
			b.fakeKernel.stuck["name 10 a"] = make(chan struct{})
			b.Applied(createChange(5, otherSession, "a"))
			synctest.Wait()
			b.fakeKernel.takeNotifies()

			b.SetLease(0)
			b.SetLease(0)
			b.grantLease(time.Second) // a late grant: there may be no answer before the caches are dropped
			slack := DeliverySlack
			if !expires {
				slack += NameValidity
			}
			time.Sleep(slack - time.Millisecond)
			synctest.Wait()

			// Notifies that need no waiting are sent at once, in case this daemon was frozen with a reply in its hands.
			notifies := b.fakeKernel.takeNotifies()
			for _, want := range []string{"attr 10", "attr 11"} {
				if !slices.Contains(notifies, want) {
					t.Errorf("expires=%v: notifies %v lack %s", expires, notifies, want)
				}
			}
			if slices.Contains(notifies, "expire") != expires || slices.Contains(notifies, "bytes 11") ||
				b.rejoins != 0 {
				t.Fatalf("expires=%v: notifies %v, %d rejoins before the last reply has landed", expires,
					notifies, b.rejoins)
			}
			if _, held := b.LeaseUntil(); held {
				t.Fatal("a lease counts before the caches are dropped")
			}

			time.Sleep(2 * pollInterval)
			synctest.Wait()
			notifies = b.fakeKernel.takeNotifies()
			for _, want := range []string{"attr 10", "attr 11", "bytes 10", "bytes 11"} {
				if !slices.Contains(notifies, want) {
					t.Errorf("expires=%v: notifies %v lack %s", expires, notifies, want)
				}
			}
			if slices.Contains(notifies, "expire") != expires || b.rejoins != 1 {
				t.Errorf("expires=%v: notifies %v, %d rejoins", expires, notifies, b.rejoins)
			}
			if acked := b.Acked(); acked.Prefix != 5 {
				t.Errorf("acknowledged %+v", acked)
			}

			time.Sleep(time.Second)
			if b.rejoins != 1 {
				t.Errorf("%d rejoins", b.rejoins)
			}

			b.Released(lease.NewLogIndexSet(5, nil))
			b.grantLease(time.Second)
			if a := b.requireAnswer(b.startRead(Entry(dirD, "a"), 0)); a.index != 5 || a.valid == 0 {
				t.Errorf("%+v", a)
			}
			close(b.fakeKernel.stuck["name 10 a"])
		})
	}
}

func TestDriverNoticesTheEndOfTheLease(t *testing.T) {
	runWithDriver(t, Options{}, true, func(b *driverFixture) {
		b.grantLease(time.Second)
		time.Sleep(time.Second + DeliverySlack + 2*pollInterval)
		synctest.Wait()
		if b.rejoins != 1 {
			t.Fatalf("%d rejoins", b.rejoins)
		}
	})
}

// After a snapshot nothing is answered until all of it is released, under a new lease.
func TestSnapshotDropsEveryCache(t *testing.T) {
	runWithDriver(t, Options{}, true, func(b *driverFixture) {
		b.grantLease(2 * time.Second)
		b.Reset(9)
		time.Sleep(DeliverySlack + 2*pollInterval)
		synctest.Wait()
		if b.rejoins != 1 || b.Floor() != 9 {
			t.Fatalf("%d rejoins, floor %d", b.rejoins, b.Floor())
		}

		b.grantLease(2 * time.Second)
		ch := b.startRead(Attr(fileF), 0)
		b.requirePending(ch, "the snapshot is not released")
		b.Released(lease.NewLogIndexSet(9, nil))
		if a := b.requireAnswer(ch); a.index != 9 {
			t.Fatalf("%+v", a)
		}
	})
}

func TestSkipLeaseWaitAnswersReadsWithoutLease(t *testing.T) {
	runWithDriver(t, Options{WhenCutOff: Read, CutOffAfter: time.Minute}, true, func(b *driverFixture) {
		b.grantLease(time.Second)
		time.Sleep(2 * time.Second)
		ch := b.startRead(Attr(fileF), 0)
		b.requirePending(ch, "the lease may come back")

		b.SkipLeaseWait(time.Second)
		if a := b.requireAnswer(ch); a.err != nil || a.valid != 0 {
			t.Fatalf("hastened: %+v", a)
		}
		if _, cut := b.CutOff(); cut {
			t.Error("changes are refused")
		}

		time.Sleep(time.Second)
		ch = b.startRead(Attr(fileF), 0)
		b.requirePending(ch, "the haste is over")
		b.SkipLeaseWait(time.Second)
		b.requireAnswer(ch)
	})
}
