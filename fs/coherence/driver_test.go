package coherence

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/cluster/lease"
	"dfs/fs/meta"
)

func TestReadWaitsForLease(t *testing.T) {
	runWithDriver(t, Options{}, true, func(fx *driverFixture) {
		read := fx.startRead(Attr(fileF), 0)
		fx.requirePending(read, "answered without a lease")

		time.Sleep(time.Second)
		fx.grantLease(2 * time.Second)
		if result := fx.requireAnswer(read); result != (readResult{
			index: 4,
			valid: 2*time.Second - DeliverySlack,
			runs:  1,
		}) {
			t.Fatalf("%+v", result)
		}
	})
}

func TestReadWaitsForRelease(t *testing.T) {
	runWithDriver(t, Options{}, true, func(fx *driverFixture) {
		fx.grantLease(2 * time.Second)
		fx.Applied(createChange(5, otherSession, "a"))
		synctest.Wait()
		if acked := fx.Acked(); acked.Prefix != 5 || !slices.Contains(fx.fakeKernel.takeNotifies(), "name 10 a") {
			t.Fatalf("acknowledged %+v", acked)
		}
		if len(fx.acked) == 0 || fx.acked[len(fx.acked)-1].Prefix != 5 {
			t.Fatalf("reported to the leader: %+v", fx.acked)
		}

		read := fx.startRead(Entry(dirD, "a"), 0)
		fx.requirePending(read, "the change is not released")
		if result := fx.requireAnswer(fx.startRead(Attr(fileF), 0)); result.index != 5 || result.valid == 0 {
			t.Fatalf("another object: %+v", result)
		}

		fx.Released(lease.NewLogIndexSet(5, nil))
		if result := fx.requireAnswer(read); result.index != 5 || result.valid != NameValidity {
			t.Fatalf("%+v", result)
		}
	})
}

func TestUnknownInodesNeedNoNotify(t *testing.T) {
	runWithDriver(t, Options{}, true, func(fx *driverFixture) {
		fx.grantLease(2 * time.Second)
		fx.fakeKernel.knowsNothing = true
		fx.fakeKernel.takeNotifies()
		fx.Applied(createChange(5, otherSession, "a"))
		if acked := fx.Acked(); acked.Prefix != 5 || len(fx.acked) == 0 || fx.acked[len(fx.acked)-1].Prefix != 5 {
			t.Fatalf("acknowledged %+v, reported %+v: waited for a kernel that knows no inode", acked, fx.acked)
		}

		synctest.Wait()
		if len(fx.fakeKernel.takeNotifies()) > 0 {
			t.Fatal("the kernel got a notify about an inode that it does not know")
		}
		fx.requirePending(fx.startRead(Entry(dirD, "a"), 0), "the change is not released")
		fx.Released(lease.NewLogIndexSet(5, nil))
	})
}

// Renames by other mounts are reported even without a lease, and even if the kernel does not know the inode yet: a
// rename here may look it up next, under its old and its new name. Only a delegated inode cannot be found so.
func TestRemoteRenamesAreReported(t *testing.T) {
	runWithDriver(t, Options{}, true, func(fx *driverFixture) {
		rename := func(ino meta.Ino) meta.FileChangeEvent {
			return meta.FileChangeEvent{Kind: meta.EventRename, Ino: ino}
		}

		fx.Applied(meta.Change{Index: 5, Local: true, Events: []meta.FileChangeEvent{rename(7)}})
		fx.fakeKernel.knowsNothing = true
		fx.Applied(meta.Change{Index: 6, Local: true, Events: []meta.FileChangeEvent{rename(8)}})
		fx.Applied(meta.Change{Index: 7, Events: []meta.FileChangeEvent{rename(9), rename(10)}})

		if want := []meta.Ino{7, 9, 10}; !slices.Equal(fx.fakeKernel.renamed, want) {
			t.Errorf("reported %v, want %v", fx.fakeKernel.renamed, want)
		}
	})
}

func TestAnswerFromBeforeAChangeIsNotCached(t *testing.T) {
	runWithDriver(t, Options{}, true, func(fx *driverFixture) {
		fx.grantLease(2 * time.Second)
		fx.fakeKernel.stuck["name 10 a"] = make(chan struct{})
		fx.Applied(createChange(5, otherSession, "a"))
		synctest.Wait()
		if result := fx.requireAnswer(fx.startRead(Entry(dirD, "a"), 0)); result.index != 4 || result.valid != 0 {
			t.Fatalf("%+v", result)
		}
		if floor := fx.Floor(); floor != 4 {
			t.Fatalf("floor %d", floor)
		}

		close(fx.fakeKernel.stuck["name 10 a"])
		synctest.Wait()
		fx.Released(lease.NewLogIndexSet(5, nil))
		if floor := fx.Floor(); floor != 5 {
			t.Fatalf("floor %d", floor)
		}
	})
}

// A listing waits for the changes that were applied when it was asked, however many follow. Its remainder waits only
// for changes that its beginning contains.
func TestListingOfABusyDirectoryEnds(t *testing.T) {
	runWithDriver(t, Options{}, true, func(fx *driverFixture) {
		fx.grantLease(2 * time.Second)
		fx.Applied(createChange(5, otherSession, "a"))
		synctest.Wait()

		read := fx.startRead(List(dirD), 0)
		fx.requirePending(read, "a change is not released")
		if result := fx.requireAnswer(fx.startRead(ListRest(dirD, 4), 0)); result.index != 4 || result.valid != 0 {
			t.Fatalf("the rest of a listing: %+v", result)
		}

		restRead := fx.startRead(ListRest(dirD, 5), 0)
		fx.requirePending(restRead, "the beginning contains an unreleased change")
		fx.Applied(createChange(6, otherSession, "b"))
		synctest.Wait()
		fx.Released(lease.NewLogIndexSet(5, nil))
		for _, read := range []<-chan readResult{read, restRead} {
			if result := fx.requireAnswer(read); result.index != 5 || result.valid != 0 {
				t.Fatalf("%+v", result)
			}
		}

		fx.fakeKernel.stuck["name 10 c"] = make(chan struct{})
		fx.Applied(createChange(7, otherSession, "c"))
		synctest.Wait()
		read = fx.startRead(ListRest(dirD, 7), 0)
		fx.requirePending(read, "a change in the beginning is not acknowledged")

		close(fx.fakeKernel.stuck["name 10 c"])
		synctest.Wait()
		fx.Released(lease.NewLogIndexSet(7, nil))
		if result := fx.requireAnswer(read); result.index != 7 {
			t.Fatalf("%+v", result)
		}
	})
}

// Without a lease, other mounts are told of changes before this mount has them. So a request from that time waits for
// every change that is there when the lease begins.
func TestRequestWithoutLeaseWaitsForLaterChanges(t *testing.T) {
	for _, obj := range []CachedObject{List(dirD), Attr(dirD)} {
		runWithDriver(t, Options{}, true, func(fx *driverFixture) {
			read := fx.startRead(obj, 0)
			fx.Applied(createChange(5, otherSession, "a"))
			fx.grantLease(2 * time.Second)
			fx.requirePending(read, "the author may have got its result before the request")
			fx.Released(lease.NewLogIndexSet(5, nil))
			if result := fx.requireAnswer(read); result.index != 5 {
				t.Fatalf("%v: %+v", obj, result)
			}
		})
	}
}

// A change during the read sets the answer's validity to 0.
func TestChangeDuringReadEndsValidity(t *testing.T) {
	runWithDriver(t, Options{}, true, func(fx *driverFixture) {
		fx.grantLease(2 * time.Second)
		read := fx.startRead(Attr(fileF), 100*time.Millisecond)
		fx.Applied(meta.Change{Index: 5, Session: otherSession, Attrs: []meta.Ino{fileF}})
		time.Sleep(100 * time.Millisecond)
		if result := fx.requireAnswer(read); result.index != 4 || result.valid != 0 {
			t.Fatalf("%+v", result)
		}
	})
}

func TestValidityNeverOutlivesTheLease(t *testing.T) {
	runWithDriver(t, Options{}, true, func(fx *driverFixture) {
		fx.grantLease(2 * time.Second)
		for _, readMillis := range []time.Duration{0, 300, 700, 900} {
			read := fx.startRead(Attr(fileF), readMillis*time.Millisecond)
			time.Sleep(readMillis * time.Millisecond)
			if result, left := fx.requireAnswer(read), fx.leaseEnd-fx.now(); result.valid != left-DeliverySlack ||
				result.runs != 1 {
				t.Fatalf("%+v, the lease has %v left", result, left)
			}
		}

		// The lease ends during the read: the answer is dropped, and read again under the next lease.
		read := fx.startRead(Attr(fileF), 300*time.Millisecond)
		time.Sleep(time.Second)
		fx.requirePending(read, "answered without a lease")
		fx.grantLease(time.Second)
		time.Sleep(300 * time.Millisecond)
		if result := fx.requireAnswer(read); result.runs != 2 || result.valid != 700*time.Millisecond-DeliverySlack {
			t.Fatalf("%+v", result)
		}
	})
}

func TestNamesAreCachedBriefly(t *testing.T) {
	runWithDriver(t, Options{}, false, func(fx *driverFixture) {
		fx.grantLease(2 * time.Second)
		for _, c := range []struct {
			obj  CachedObject
			want time.Duration
		}{
			{Entry(dirD, "a"), NameValidity},
			{List(dirD), NameValidity},
			{Attr(fileF), 2*time.Second - DeliverySlack},
			{Bytes(fileF), 2 * time.Second},
		} {
			if result := fx.requireAnswer(fx.startRead(c.obj, 0)); result.valid != c.want {
				t.Errorf("%v: valid %v, want %v", c.obj, result.valid, c.want)
			}
		}
	})
}

// A locked directory with more changed names than there are sender goroutines delays neither other objects nor the
// tick that frees it.
func TestStuckNotifiesDelayNoOthers(t *testing.T) {
	runWithDriver(t, Options{}, false, func(fx *driverFixture) {
		fx.grantLease(2 * time.Second)
		stuck := make(chan struct{})
		index := uint64(4)
		for i := range notifyMax + 50 {
			fx.fakeKernel.stuck[fmt.Sprint("name 12 ", i)] = stuck
		}

		for i := range notifyMax + 50 {
			index++
			name := fmt.Sprint(i)
			fx.Applied(meta.Change{
				Index:   index,
				Session: otherSession,
				Names:   []meta.NameChange{{Dir: dirE, Name: name}},
			})
		}
		fx.startRead(Entry(dirE, "x"), 0) // the kernel must not cache names of this directory meanwhile
		index++
		fx.Applied(meta.Change{Index: index, Session: otherSession, Attrs: []meta.Ino{fileF}})
		synctest.Wait()
		if acked := fx.Acked(); !acked.Has(index) || acked.Has(5) {
			t.Fatalf("acknowledged %d and %d exceptions", acked.Prefix, len(acked.Above))
		}

		time.Sleep(NameValidity + DeliverySlack + 3*pollInterval) // all validities have passed
		synctest.Wait()
		if acked := fx.Acked(); acked.Prefix != index {
			t.Fatalf("acknowledged %d of %d", acked.Prefix, index)
		}

		close(stuck)
		fx.stop()
	})
}

// A failed notify is not acknowledged. The lease ends, and that drops everything.
func TestFailedNotifyIsNotAcknowledged(t *testing.T) {
	runWithDriver(t, Options{}, true, func(fx *driverFixture) {
		fx.grantLease(time.Second)
		fx.fakeKernel.failing["bytes 11"] = true
		fx.Applied(meta.Change{Index: 5, Session: otherSession, Data: []meta.DataChange{{Ino: fileF}}})
		synctest.Wait()
		if fx.Acked().Has(5) {
			t.Fatal("acknowledged after a failed notify")
		}

		time.Sleep(time.Second + DeliverySlack + 2*pollInterval)
		synctest.Wait()
		if fx.Acked().Prefix != 5 || fx.rejoins != 1 {
			t.Fatalf("acknowledged %+v, %d rejoins", fx.Acked(), fx.rejoins)
		}
	})
}

func TestRunReturnsAfterTheLastNotify(t *testing.T) {
	runWithDriver(t, Options{}, true, func(fx *driverFixture) {
		fx.grantLease(time.Second)
		fx.fakeKernel.stuck["bytes 11"] = make(chan struct{})
		fx.Applied(meta.Change{Index: 5, Session: otherSession, Data: []meta.DataChange{{Ino: fileF}}})
		synctest.Wait()

		stopped := make(chan struct{})
		go func() { fx.stop(); close(stopped) }()
		synctest.Wait()
		select {
		case <-stopped:
			t.Fatal("Run returned before a notify did")
		default:
		}

		close(fx.fakeKernel.stuck["bytes 11"])
		<-stopped
	})
}

// Without a kernel every change is acknowledged at once, and no answer may be cached.
func TestDriverWithoutKernelAcksAtOnceAndCachesNothing(t *testing.T) {
	runWithDriver(t, Options{}, true, func(fx *driverFixture) {
		fx.Driver.Attach(nil, true, nil)
		fx.grantLease(time.Second)
		fx.Applied(createChange(5, otherSession, "a"))
		fx.Released(lease.NewLogIndexSet(5, nil))
		synctest.Wait()
		if result := fx.requireAnswer(fx.startRead(Entry(dirD, "a"), 0)); fx.Acked().Prefix != 5 ||
			result.index != 5 || result.valid != 0 {
			t.Fatalf("acknowledged %+v, %+v", fx.Acked(), result)
		}
	})
}
