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
	runWithDriver(t, Options{}, true, func(b *driverFixture) {
		ch := b.startRead(Attr(fileF), 0)
		b.requirePending(ch, "answered without a lease")

		time.Sleep(time.Second)
		b.grantLease(2 * time.Second)
		if a := b.requireAnswer(ch); a != (readResult{index: 4, valid: 2*time.Second - DeliverySlack, runs: 1}) {
			t.Fatalf("%+v", a)
		}
	})
}

func TestReadWaitsForRelease(t *testing.T) {
	runWithDriver(t, Options{}, true, func(b *driverFixture) {
		b.grantLease(2 * time.Second)
		b.Applied(createChange(5, otherSession, "a"))
		synctest.Wait()
		if acked := b.Acked(); acked.Prefix != 5 || !slices.Contains(b.fakeKernel.takeNotifies(), "name 10 a") {
			t.Fatalf("acknowledged %+v", acked)
		}
		if len(b.acked) == 0 || b.acked[len(b.acked)-1].Prefix != 5 {
			t.Fatalf("reported to the leader: %+v", b.acked)
		}

		ch := b.startRead(Entry(dirD, "a"), 0)
		b.requirePending(ch, "the change is not released")
		if a := b.requireAnswer(b.startRead(Attr(fileF), 0)); a.index != 5 || a.valid == 0 {
			t.Fatalf("another object: %+v", a)
		}

		b.Released(lease.NewLogIndexSet(5, nil))
		if a := b.requireAnswer(ch); a.index != 5 || a.valid != NameValidity {
			t.Fatalf("%+v", a)
		}
	})
}

func TestUnknownInodesNeedNoNotify(t *testing.T) {
	runWithDriver(t, Options{}, true, func(b *driverFixture) {
		b.grantLease(2 * time.Second)
		b.fakeKernel.knowsNothing = true
		b.fakeKernel.takeNotifies()
		b.Applied(createChange(5, otherSession, "a"))
		if acked := b.Acked(); acked.Prefix != 5 || len(b.acked) == 0 || b.acked[len(b.acked)-1].Prefix != 5 {
			t.Fatalf("acknowledged %+v, reported %+v: waited for a kernel that knows no inode", acked, b.acked)
		}

		synctest.Wait()
		if len(b.fakeKernel.takeNotifies()) > 0 {
			t.Fatal("the kernel got a notify about an inode that it does not know")
		}
		b.requirePending(b.startRead(Entry(dirD, "a"), 0), "the change is not released")
		b.Released(lease.NewLogIndexSet(5, nil))
	})
}

// A rename by another mount is reported even if the kernel does not know the inode yet: a rename here may look it up
// next, under its old and its new name.
func TestRenamesOfUnknownInodesAreReported(t *testing.T) {
	runWithDriver(t, Options{}, true, func(b *driverFixture) {
		b.grantLease(time.Minute)
		b.fakeKernel.knowsNothing = true
		names := []meta.NameChange{{Dir: 7, Name: "a", Child: 9}, {Dir: 7, Name: "b", Child: 9}}
		b.Applied(meta.Change{Index: 5, Names: names})
		synctest.Wait()
		if !slices.Equal(b.fakeKernel.moved, []meta.Ino{9}) {
			t.Errorf("reported: %v", b.fakeKernel.moved)
		}
	})
}

func TestAnswerFromBeforeAChangeIsNotCached(t *testing.T) {
	runWithDriver(t, Options{}, true, func(b *driverFixture) {
		b.grantLease(2 * time.Second)
		b.fakeKernel.stuck["name 10 a"] = make(chan struct{})
		b.Applied(createChange(5, otherSession, "a"))
		synctest.Wait()
		if a := b.requireAnswer(b.startRead(Entry(dirD, "a"), 0)); a.index != 4 || a.valid != 0 {
			t.Fatalf("%+v", a)
		}
		if f := b.Floor(); f != 4 {
			t.Fatalf("floor %d", f)
		}

		close(b.fakeKernel.stuck["name 10 a"])
		synctest.Wait()
		b.Released(lease.NewLogIndexSet(5, nil))
		if f := b.Floor(); f != 5 {
			t.Fatalf("floor %d", f)
		}
	})
}

// A listing waits for the changes that were applied when it was asked, however many follow. Its remainder waits only
// for changes that its beginning contains.
func TestListingOfABusyDirectoryEnds(t *testing.T) {
	runWithDriver(t, Options{}, true, func(b *driverFixture) {
		b.grantLease(2 * time.Second)
		b.Applied(createChange(5, otherSession, "a"))
		synctest.Wait()

		ch := b.startRead(List(dirD), 0)
		b.requirePending(ch, "a change is not released")
		if a := b.requireAnswer(b.startRead(ListRest(dirD, 4), 0)); a.index != 4 || a.valid != 0 {
			t.Fatalf("the rest of a listing: %+v", a)
		}

		later := b.startRead(ListRest(dirD, 5), 0)
		b.requirePending(later, "the beginning contains an unreleased change")
		b.Applied(createChange(6, otherSession, "b"))
		synctest.Wait()
		b.Released(lease.NewLogIndexSet(5, nil))
		for _, ch := range []<-chan readResult{ch, later} {
			if a := b.requireAnswer(ch); a.index != 5 || a.valid != 0 {
				t.Fatalf("%+v", a)
			}
		}

		b.fakeKernel.stuck["name 10 c"] = make(chan struct{})
		b.Applied(createChange(7, otherSession, "c"))
		synctest.Wait()
		ch = b.startRead(ListRest(dirD, 7), 0)
		b.requirePending(ch, "a change in the beginning is not acknowledged")

		close(b.fakeKernel.stuck["name 10 c"])
		synctest.Wait()
		b.Released(lease.NewLogIndexSet(7, nil))
		if a := b.requireAnswer(ch); a.index != 7 {
			t.Fatalf("%+v", a)
		}
	})
}

// Without a lease, other mounts are told of changes before this mount has them. So a request from that time waits for
// every change that is there when the lease begins.
func TestRequestWithoutLeaseWaitsForLaterChanges(t *testing.T) {
	for _, obj := range []CachedObject{List(dirD), Attr(dirD)} {
		runWithDriver(t, Options{}, true, func(b *driverFixture) {
			ch := b.startRead(obj, 0)
			b.Applied(createChange(5, otherSession, "a"))
			b.grantLease(2 * time.Second)
			b.requirePending(ch, "the author may have got its result before the request")
			b.Released(lease.NewLogIndexSet(5, nil))
			if a := b.requireAnswer(ch); a.index != 5 {
				t.Fatalf("%v: %+v", obj, a)
			}
		})
	}
}

// A change during the read sets the answer's validity to 0.
func TestChangeDuringReadEndsValidity(t *testing.T) {
	runWithDriver(t, Options{}, true, func(b *driverFixture) {
		b.grantLease(2 * time.Second)
		ch := b.startRead(Attr(fileF), 100*time.Millisecond)
		b.Applied(meta.Change{Index: 5, Session: otherSession, Attrs: []meta.Ino{fileF}})
		time.Sleep(100 * time.Millisecond)
		if a := b.requireAnswer(ch); a.index != 4 || a.valid != 0 {
			t.Fatalf("%+v", a)
		}
	})
}

func TestValidityNeverOutlivesTheLease(t *testing.T) {
	runWithDriver(t, Options{}, true, func(b *driverFixture) {
		b.grantLease(2 * time.Second)
		for _, takes := range []time.Duration{0, 300, 700, 900} {
			ch := b.startRead(Attr(fileF), takes*time.Millisecond)
			time.Sleep(takes * time.Millisecond)
			if a, left := b.requireAnswer(ch), b.leaseEnd-b.now(); a.valid != left-DeliverySlack || a.runs != 1 {
				t.Fatalf("%+v, the lease has %v left", a, left)
			}
		}

		// The lease ends during the read: the answer is dropped, and read again under the next lease.
		ch := b.startRead(Attr(fileF), 300*time.Millisecond)
		time.Sleep(time.Second)
		b.requirePending(ch, "answered without a lease")
		b.grantLease(time.Second)
		time.Sleep(300 * time.Millisecond)
		if a := b.requireAnswer(ch); a.runs != 2 || a.valid != 700*time.Millisecond-DeliverySlack {
			t.Fatalf("%+v", a)
		}
	})
}

func TestNamesAreCachedBriefly(t *testing.T) {
	runWithDriver(t, Options{}, false, func(b *driverFixture) {
		b.grantLease(2 * time.Second)
		for _, c := range []struct {
			obj  CachedObject
			want time.Duration
		}{
			{Entry(dirD, "a"), NameValidity},
			{List(dirD), NameValidity},
			{Attr(fileF), 2*time.Second - DeliverySlack},
			{Bytes(fileF), 2*time.Second - DeliverySlack},
		} {
			if a := b.requireAnswer(b.startRead(c.obj, 0)); a.valid != c.want {
				t.Errorf("%v: valid %v, want %v", c.obj, a.valid, c.want)
			}
		}
	})
}

// A locked directory with more changed names than there are sender goroutines delays neither other objects nor the
// tick that frees it.
func TestStuckNotifiesDelayNoOthers(t *testing.T) {
	runWithDriver(t, Options{}, false, func(b *driverFixture) {
		b.grantLease(2 * time.Second)
		stuck := make(chan struct{})
		index := uint64(4)
		for i := range notifyMax + 50 {
			b.fakeKernel.stuck[fmt.Sprint("name 12 ", i)] = stuck
		}

		for i := range notifyMax + 50 {
			index++
			name := fmt.Sprint(i)
			b.Applied(meta.Change{
				Index:   index,
				Session: otherSession,
				Names:   []meta.NameChange{{Dir: dirE, Name: name}},
			})
		}
		b.startRead(Entry(dirE, "x"), 0) // the kernel must not cache names of this directory meanwhile
		index++
		b.Applied(meta.Change{Index: index, Session: otherSession, Attrs: []meta.Ino{fileF}})
		synctest.Wait()
		if acked := b.Acked(); !acked.Has(index) || acked.Has(5) {
			t.Fatalf("acknowledged %d and %d exceptions", acked.Prefix, len(acked.Above))
		}

		time.Sleep(NameValidity + DeliverySlack + 3*pollInterval) // all validities have passed
		synctest.Wait()
		if acked := b.Acked(); acked.Prefix != index {
			t.Fatalf("acknowledged %d of %d", acked.Prefix, index)
		}

		close(stuck)
		b.stop()
	})
}

// A failed notify is not acknowledged. The lease ends, and that drops everything.
func TestFailedNotifyIsNotAcknowledged(t *testing.T) {
	runWithDriver(t, Options{}, true, func(b *driverFixture) {
		b.grantLease(time.Second)
		b.fakeKernel.fails["bytes 11"] = true
		b.Applied(meta.Change{Index: 5, Session: otherSession, Data: []meta.DataChange{{Ino: fileF}}})
		synctest.Wait()
		if b.Acked().Has(5) {
			t.Fatal("acknowledged after a failed notify")
		}

		time.Sleep(time.Second + DeliverySlack + 2*pollInterval)
		synctest.Wait()
		if b.Acked().Prefix != 5 || b.rejoins != 1 {
			t.Fatalf("acknowledged %+v, %d rejoins", b.Acked(), b.rejoins)
		}
	})
}

func TestRunReturnsAfterTheLastNotify(t *testing.T) {
	runWithDriver(t, Options{}, true, func(b *driverFixture) {
		b.grantLease(time.Second)
		b.fakeKernel.stuck["bytes 11"] = make(chan struct{})
		b.Applied(meta.Change{Index: 5, Session: otherSession, Data: []meta.DataChange{{Ino: fileF}}})
		synctest.Wait()

		ended := make(chan struct{})
		go func() { b.stop(); close(ended) }()
		synctest.Wait()
		select {
		case <-ended:
			t.Fatal("Run returned before a notify did")
		default:
		}

		close(b.fakeKernel.stuck["bytes 11"])
		<-ended
	})
}

// Without a kernel every change is acknowledged at once, and no answer may be cached.
func TestDriverWithoutKernelAcksAtOnceAndCachesNothing(t *testing.T) {
	runWithDriver(t, Options{}, true, func(b *driverFixture) {
		b.Driver.Attach(nil, true, nil)
		b.grantLease(time.Second)
		b.Applied(createChange(5, otherSession, "a"))
		b.Released(lease.NewLogIndexSet(5, nil))
		synctest.Wait()
		if a := b.requireAnswer(b.startRead(Entry(dirD, "a"), 0)); b.Acked().Prefix != 5 ||
			a.index != 5 || a.valid != 0 {
			t.Fatalf("acknowledged %+v, %+v", b.Acked(), a)
		}
	})
}
