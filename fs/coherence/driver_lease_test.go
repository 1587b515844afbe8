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
	runWithDriver(t, Options{WhenCutOff: Fail, CutOffAfter: 5 * time.Second}, true, func(fx *driverFixture) {
		for range 20 { // a quiet mount
			fx.grantLease(2 * time.Second)
			time.Sleep(time.Second)
		}
		time.Sleep(1500 * time.Millisecond) // lost half a second ago

		read := fx.startRead(Attr(fileF), 0)
		time.Sleep(4400 * time.Millisecond)
		fx.requirePending(read, "it was cut off for less than 5 s")
		time.Sleep(200 * time.Millisecond)
		if result := fx.requireAnswer(read); !errors.Is(result.err, fault.CutOff) || result.runs != 0 {
			t.Fatalf("%+v", result)
		}
		if result := fx.requireAnswer(fx.startRead(Attr(fileF), 0)); !errors.Is(result.err, fault.CutOff) {
			t.Fatalf("%+v", result)
		}

		fx.grantLease(2 * time.Second)
		if result := fx.requireAnswer(fx.startRead(Attr(fileF), 0)); result.err != nil ||
			result.valid != 2*time.Second-DeliverySlack {
			t.Fatalf("after the lease is back: %+v", result)
		}
	})
}

// Time in which the process was stopped does not count as waiting. On waking, programs get answers when the lease is
// back, not errors.
func TestStoppedProcessIsNotCutOff(t *testing.T) {
	runWithDriver(t, Options{WhenCutOff: Fail, CutOffAfter: 5 * time.Second}, true, func(fx *driverFixture) {
		fx.grantLease(2 * time.Second)
		time.Sleep(time.Second)

		fx.stoppedFor.Add(int64(time.Hour))
		read := fx.startRead(Attr(fileF), 0)
		fx.requirePending(read, "it has not tried to get a lease yet")
		if _, isCutOff := fx.CutOff(); isCutOff {
			t.Fatal("cut off on waking")
		}
		time.Sleep(3 * time.Second)
		fx.requirePending(read, "there was no lease for only 3 s")

		fx.grantLease(2 * time.Second)
		if result := fx.requireAnswer(read); result.err != nil {
			t.Fatalf("%+v", result)
		}

		fx.stoppedFor.Add(int64(time.Hour))
		read = fx.startRead(Attr(fileF), 0)
		time.Sleep(8 * time.Second)
		if result := fx.requireAnswer(read); !errors.Is(result.err, fault.CutOff) {
			t.Fatalf("%+v", result)
		}
	})
}

// A peer that wakes may have to fetch the whole state, which can take long. Its programs wait meanwhile. They stop
// waiting when no more of the state arrives.
func TestPeerThatCatchesUpIsNotCutOff(t *testing.T) {
	runWithDriver(t, Options{WhenCutOff: Fail, CutOffAfter: 5 * time.Second}, true, func(fx *driverFixture) {
		read := fx.startRead(Attr(fileF), 0)
		for range 5 {
			time.Sleep(4 * time.Second)
			fx.CatchingUp()
		}

		time.Sleep(4900 * time.Millisecond)
		fx.requirePending(read, "it caught up until less than 5 s ago")
		if _, isCutOff := fx.CutOff(); isCutOff {
			t.Fatal("cut off")
		}
		time.Sleep(200 * time.Millisecond)
		if result := fx.requireAnswer(read); !errors.Is(result.err, fault.CutOff) {
			t.Fatalf("%+v", result)
		}
	})
}

func TestRevokedLeaseEndsAtOnce(t *testing.T) {
	runWithDriver(t, Options{WhenCutOff: Fail, CutOffAfter: time.Second}, true, func(fx *driverFixture) {
		fx.grantLease(2 * time.Second)
		time.Sleep(100 * time.Millisecond)
		fx.SetLease(0)

		read := fx.startRead(Attr(fileF), 0)
		fx.requirePending(read, "the lease was revoked")
		time.Sleep(time.Second)
		if result := fx.requireAnswer(read); !errors.Is(result.err, fault.CutOff) {
			t.Fatalf("%+v", result)
		}
	})
}

func TestCutOffModeWaitBlocksReads(t *testing.T) {
	runWithDriver(t, Options{WhenCutOff: Wait, CutOffAfter: time.Second}, true, func(fx *driverFixture) {
		read := fx.startRead(Attr(fileF), 0)
		time.Sleep(30 * time.Second)
		fx.requirePending(read, "operations must wait for ever")
		time.Sleep(31 * time.Second) // past the timeout of startRead
		if result := fx.requireAnswer(read); !errors.Is(result.err, fault.Timeout) || result.runs != 0 {
			t.Fatalf("%+v", result)
		}
	})
}

func TestCutOffReadsTheLastKnownState(t *testing.T) {
	runWithDriver(t, Options{WhenCutOff: Read, CutOffAfter: time.Second}, true, func(fx *driverFixture) {
		fx.grantLease(2 * time.Second)
		fx.Applied(createChange(5, otherSession, "a")) // never released
		synctest.Wait()

		read := fx.startRead(Entry(dirD, "a"), 0)
		time.Sleep(2900 * time.Millisecond)
		fx.requirePending(read, "it was cut off for less than a second")
		time.Sleep(1100 * time.Millisecond)
		if result := fx.requireAnswer(read); result.err != nil || result.index != 5 || result.valid != 0 {
			t.Fatalf("%+v", result)
		}
	})
}

// Answers given while cut off leave the kernel before it gets any answer under the new lease.
func TestStaleAnswersAreDroppedBeforeTheNextLease(t *testing.T) {
	runWithDriver(t, Options{WhenCutOff: Read, CutOffAfter: time.Second}, true, func(fx *driverFixture) {
		fx.fakeKernel.knownInodes = []meta.Ino{fileF}
		fx.grantLease(2 * time.Second)
		time.Sleep(4 * time.Second)
		if since, isCutOff := fx.CutOff(); !isCutOff || since != 2*time.Second {
			t.Fatalf("cut off %v since %v", isCutOff, since)
		}

		fx.fakeKernel.takeNotifies()
		fx.grantLease(2 * time.Second)
		synctest.Wait()
		if notifies := fx.fakeKernel.takeNotifies(); len(notifies) > 0 {
			t.Fatalf("no stale answer was given, but the kernel got %v", notifies)
		}

		time.Sleep(4 * time.Second)
		if result := fx.requireAnswer(fx.startRead(Attr(fileF), 0)); result.err != nil || result.valid != 0 {
			t.Fatalf("%+v", result)
		}

		fx.fakeKernel.takeNotifies()
		fx.grantLease(2 * time.Second)
		read := fx.startRead(Attr(fileF), 0)
		fx.requirePending(read, "there must be no stale answer now, and there is no lease")
		time.Sleep(100 * time.Millisecond)
		if notifies := fx.fakeKernel.takeNotifies(); !slices.Equal(notifies, []string{
			"expire", fmt.Sprintf("attr %d", fileF), fmt.Sprintf("bytes %d", fileF),
		}) {
			t.Fatalf("the kernel got %v", notifies)
		}

		fx.grantLease(2 * time.Second)
		if result := fx.requireAnswer(read); result.err != nil || result.valid == 0 {
			t.Fatalf("%+v", result)
		}
		if _, isCutOff := fx.CutOff(); isCutOff {
			t.Fatal("cut off with a lease")
		}
	})
}

func TestLostLeaseDropsEveryCache(t *testing.T) {
	for _, canExpire := range []bool{true, false} {
		runWithDriver(t, Options{}, canExpire, func(fx *driverFixture) {
			fx.fakeKernel.knownInodes = []meta.Ino{dirD, fileF}
			fx.grantLease(time.Second)
			fx.fakeKernel.stuck["name 10 a"] = make(chan struct{})
			fx.Applied(createChange(5, otherSession, "a"))
			synctest.Wait()
			fx.fakeKernel.takeNotifies()

			fx.SetLease(0)
			fx.SetLease(0)
			fx.grantLease(time.Second) // a late grant: there may be no answer before the caches are dropped
			slack := DeliverySlack
			if !canExpire {
				slack += NameValidity
			}
			time.Sleep(slack - time.Millisecond)
			synctest.Wait()

			// Notifies that need no waiting are sent at once, in case this daemon was frozen just before it sent a
			// reply.
			notifies := fx.fakeKernel.takeNotifies()
			for _, want := range []string{"attr 10", "attr 11"} {
				if !slices.Contains(notifies, want) {
					t.Errorf("expires=%v: notifies %v lack %s", canExpire, notifies, want)
				}
			}
			if slices.Contains(notifies, "expire") != canExpire || slices.Contains(notifies, "bytes 11") ||
				fx.rejoins != 0 {
				t.Fatalf("expires=%v: notifies %v, %d rejoins before the last reply has landed", canExpire,
					notifies, fx.rejoins)
			}
			if _, held := fx.LeaseUntil(); held {
				t.Fatal("a lease counts before the caches are dropped")
			}

			time.Sleep(2 * pollInterval)
			synctest.Wait()
			notifies = fx.fakeKernel.takeNotifies()
			for _, want := range []string{"attr 10", "attr 11", "bytes 10", "bytes 11"} {
				if !slices.Contains(notifies, want) {
					t.Errorf("expires=%v: notifies %v lack %s", canExpire, notifies, want)
				}
			}
			if slices.Contains(notifies, "expire") != canExpire || fx.rejoins != 1 {
				t.Errorf("expires=%v: notifies %v, %d rejoins", canExpire, notifies, fx.rejoins)
			}
			if acked := fx.Acked(); acked.Prefix != 5 {
				t.Errorf("acknowledged %+v", acked)
			}

			time.Sleep(time.Second)
			if fx.rejoins != 1 {
				t.Errorf("%d rejoins", fx.rejoins)
			}

			fx.Released(lease.NewLogIndexSet(5, nil))
			fx.grantLease(time.Second)
			if result := fx.requireAnswer(fx.startRead(Entry(dirD, "a"), 0)); result.index != 5 || result.valid == 0 {
				t.Errorf("%+v", result)
			}
			close(fx.fakeKernel.stuck["name 10 a"])
		})
	}
}

func TestDriverNoticesTheEndOfTheLease(t *testing.T) {
	runWithDriver(t, Options{}, true, func(fx *driverFixture) {
		fx.grantLease(time.Second)
		time.Sleep(time.Second + DeliverySlack + 2*pollInterval)
		synctest.Wait()
		if fx.rejoins != 1 {
			t.Fatalf("%d rejoins", fx.rejoins)
		}
	})
}

// After a snapshot nothing is answered until all of it is released, under a new lease.
func TestSnapshotDropsEveryCache(t *testing.T) {
	runWithDriver(t, Options{}, true, func(fx *driverFixture) {
		fx.grantLease(2 * time.Second)
		fx.Reset(9)
		time.Sleep(DeliverySlack + 2*pollInterval)
		synctest.Wait()
		if fx.rejoins != 1 || fx.Floor() != 9 {
			t.Fatalf("%d rejoins, floor %d", fx.rejoins, fx.Floor())
		}

		fx.grantLease(2 * time.Second)
		read := fx.startRead(Attr(fileF), 0)
		fx.requirePending(read, "the snapshot is not released")
		fx.Released(lease.NewLogIndexSet(9, nil))
		if result := fx.requireAnswer(read); result.index != 9 {
			t.Fatalf("%+v", result)
		}
	})
}

func TestSkipLeaseWaitAnswersReadsWithoutLease(t *testing.T) {
	runWithDriver(t, Options{WhenCutOff: Read, CutOffAfter: time.Minute}, true, func(fx *driverFixture) {
		fx.grantLease(time.Second)
		time.Sleep(2 * time.Second)
		read := fx.startRead(Attr(fileF), 0)
		fx.requirePending(read, "the lease may come back")

		fx.SkipLeaseWait(time.Second)
		if result := fx.requireAnswer(read); result.err != nil || result.valid != 0 {
			t.Fatalf("hastened: %+v", result)
		}
		if _, isCutOff := fx.CutOff(); isCutOff {
			t.Error("changes are refused")
		}

		time.Sleep(time.Second)
		read = fx.startRead(Attr(fileF), 0)
		fx.requirePending(read, "the haste is over")
		fx.SkipLeaseWait(time.Second)
		fx.requireAnswer(read)
	})
}
