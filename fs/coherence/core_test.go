package coherence

import (
	"testing"
	"time"

	"dfs/cluster/lease"
	"dfs/fs/meta"
)

const (
	ownSession   = 1
	otherSession = 2
	dirD         = meta.Ino(10)
	fileF        = meta.Ino(11)
	dirE         = meta.Ino(12)
)

func createChange(index, session uint64, name string) meta.Change {
	return meta.Change{
		Index:   index,
		Session: session,
		Attrs:   []meta.Ino{dirD},
		Names:   []meta.NameChange{{Dir: dirD, Name: name}},
	}
}

// newLeasedCore returns a mount that has a lease.
func newLeasedCore(session, applied uint64) *Core {
	core := NewCore(session, applied)
	core.LeaseGranted()
	return core
}

// completeAllNotifies completes every notify of the core, except name notifies in the stuck directories. Those are
// returned.
func completeAllNotifies(core *Core, stuck ...meta.Ino) (blocked []Notify) {
	for {
		notifies := core.TakeNotifies()
		if len(notifies) == 0 {
			return blocked
		}
		for _, n := range notifies {
			core.NotifyBegun(n.ID)
			if n.Kind == InvalEntry && len(stuck) > 0 && n.Ino == stuck[0] {
				blocked = append(blocked, n)
				continue
			}
			core.NotifyDone(n.ID)
		}
	}
}

func TestReadShowsChangeOnlyAfterRelease(t *testing.T) {
	core := newLeasedCore(ownSession, 4)
	core.Release(lease.NewLogIndexSet(4, nil))
	obj := Entry(dirD, "a")
	if decision := core.Read(obj); decision != (ReadDecision{At: 4, Cache: true}) {
		t.Fatalf("quiet: %+v", decision)
	}

	core.Apply(createChange(5, otherSession, "a"))
	if decision := core.Read(obj); decision != (ReadDecision{At: 4}) {
		t.Fatalf("applied, not acknowledged: %+v, want the old state, not to be cached", decision)
	}

	completeAllNotifies(core)
	if decision := core.Read(obj); decision != (ReadDecision{Wait: true}) {
		t.Fatalf("acknowledged, not released: %+v, want a wait", decision)
	}
	if decision := core.Read(Entry(dirD, "b")); decision != (ReadDecision{At: 5, Cache: true}) {
		t.Fatalf("another name: %+v", decision)
	}

	core.Release(lease.NewLogIndexSet(5, nil))
	if decision := core.Read(obj); decision != (ReadDecision{At: 5, Cache: true}) {
		t.Fatalf("released: %+v", decision)
	}
}

func TestLockedDirectoryWithoutNamesDelaysNothing(t *testing.T) {
	for _, holdFirst := range []bool{true, false} {
		core := newLeasedCore(ownSession, 0)
		if holdFirst {
			core.Hold(dirD)
		}

		core.Apply(createChange(1, otherSession, "a"))
		stuck := completeAllNotifies(core, dirD)
		if !holdFirst {
			if core.Acked().Has(1) {
				t.Fatal("acknowledged before its notify was done")
			}
			core.Hold(dirD)
			completeAllNotifies(core, dirD)
		}
		if !core.Acked().Has(1) {
			t.Fatalf("holdFirst=%v: the change waits for the directory", holdFirst)
		}

		for _, n := range stuck {
			core.NotifyDone(n.ID)
		}
		core.Unhold(dirD)
	}
}

func TestConflictWaitsUntilCachedNamesExpire(t *testing.T) {
	core := newLeasedCore(ownSession, 0)
	core.RecordCachedName(dirD, 250*time.Millisecond)
	core.Hold(dirD)
	core.Apply(createChange(1, otherSession, "a"))
	completeAllNotifies(core, dirD)

	core.Tick(100 * time.Millisecond)
	core.Tick(250 * time.Millisecond)
	if core.Acked().Has(1) {
		t.Fatalf("acknowledged %v before the validity was over", core.Acked())
	}
	core.Tick(250*time.Millisecond + DeliverySlack + 1)
	if !core.Acked().Has(1) {
		t.Fatal("the validity is over and the change still waits")
	}
}

func TestRenameMovesTheValidity(t *testing.T) {
	core := newLeasedCore(ownSession, 0)
	core.RecordCachedName(dirD, 250*time.Millisecond)
	core.Hold(dirD, dirE)
	core.Apply(meta.Change{
		Index:   1,
		Session: ownSession,
		Names:   []meta.NameChange{{Dir: dirD, Name: "a"}, {Dir: dirE, Name: "a"}},
	})
	core.Apply(meta.Change{Index: 2, Session: otherSession, Names: []meta.NameChange{{Dir: dirE, Name: "a"}}})
	completeAllNotifies(core, dirE)

	core.Tick(0)
	core.Tick(250 * time.Millisecond)
	if core.Acked().Has(2) {
		t.Fatal("acknowledged while the renamed entry is valid")
	}
}

func TestNotifyThatDoesNotReturnIsGivenUp(t *testing.T) {
	core := newLeasedCore(ownSession, 0)
	core.Apply(createChange(1, otherSession, "a"))
	completeAllNotifies(core, dirD)

	core.Tick(0)
	core.Tick(DeliverySlack)
	if core.Acked().Has(1) {
		t.Fatal("acknowledged while the reply to a listing may be in flight")
	}

	core.Tick(DeliverySlack + 1)
	completeAllNotifies(core, dirD)
	if !core.Acked().Has(1) {
		t.Fatal("the change waits for a lock that may never be released")
	}
}

func TestChangesOfOneObjectAreAckedInOrder(t *testing.T) {
	core := newLeasedCore(ownSession, 0)
	core.Apply(createChange(1, otherSession, "a"))
	first := core.TakeNotifies()
	core.Apply(createChange(2, otherSession, "b"))
	completeAllNotifies(core)
	if core.Acked().Has(2) {
		t.Fatal("the second change of a directory overtook the first")
	}

	core.Apply(meta.Change{Index: 3, Session: otherSession, Attrs: []meta.Ino{fileF}})
	completeAllNotifies(core)
	if got := core.Acked(); !got.Has(3) || got.Prefix != 0 {
		t.Fatalf("acknowledged %+v: a change elsewhere must not wait", got)
	}

	for _, n := range first {
		core.NotifyDone(n.ID)
	}
	if core.Acked().Prefix != 3 {
		t.Fatalf("acknowledged %+v", core.Acked())
	}
}

func TestOldBytesReadDuringInvalidationAreDroppedAgain(t *testing.T) {
	core := newLeasedCore(ownSession, 0)
	core.Apply(meta.Change{
		Index:   1,
		Session: otherSession,
		Data:    []meta.DataChange{{Ino: fileF}},
		Attrs:   []meta.Ino{fileF},
	})
	n := core.TakeNotifies()[0]
	core.NotifyBegun(n.ID)
	if decision := core.Read(Bytes(fileF)); decision.At != 0 || decision.Wait {
		t.Fatalf("%+v", decision)
	}

	core.NotifyDone(n.ID)
	if core.Acked().Has(1) {
		t.Fatal("acknowledged although old bytes were read meanwhile")
	}

	completeAllNotifies(core)
	if !core.Acked().Has(1) {
		t.Fatal("never acknowledged")
	}
}

func TestOldBytesReadAfterInvalidationAreDroppedAgain(t *testing.T) {
	core := newLeasedCore(ownSession, 0)
	core.Apply(createChange(1, otherSession, "a"))
	pending := core.TakeNotifies()
	core.Apply(meta.Change{
		Index:   2,
		Session: otherSession,
		Data:    []meta.DataChange{{Ino: fileF}},
		Attrs:   []meta.Ino{fileF, dirD},
	})
	completeAllNotifies(core)
	if decision := core.Read(Bytes(fileF)); decision.At != 1 || decision.Wait {
		t.Fatalf("%+v", decision)
	}

	for _, n := range pending {
		core.NotifyDone(n.ID)
	}
	if core.Acked().Has(2) {
		t.Fatal("acknowledged although old bytes were read after their invalidation")
	}

	completeAllNotifies(core)
	if !core.Acked().Has(2) {
		t.Fatal("never acknowledged")
	}
}

// An answer is older than every change from the first one on that is not acknowledged.
func TestOldBytesBehindAnOwnChangeAreDroppedAgain(t *testing.T) {
	core := newLeasedCore(ownSession, 0)
	core.Apply(meta.Change{
		Index:   1,
		Session: ownSession,
		Data:    []meta.DataChange{{Ino: fileF}},
		Attrs:   []meta.Ino{fileF},
	})
	own := core.TakeNotifies()[0]
	core.Apply(meta.Change{
		Index:   2,
		Session: otherSession,
		Data:    []meta.DataChange{{Ino: fileF, Merged: true}},
		Attrs:   []meta.Ino{fileF},
	})
	completeAllNotifies(core)
	if decision := core.Read(Bytes(fileF)); decision.At != 0 || decision.Wait {
		t.Fatalf("%+v", decision)
	}

	core.NotifyDone(own.ID)
	if core.Acked().Has(2) {
		t.Fatal("acknowledged although old bytes were read after their invalidation")
	}

	completeAllNotifies(core)
	if !core.Acked().Has(2) {
		t.Fatal("never acknowledged")
	}
}

func TestOwnChangesDropNoNamesOrPages(t *testing.T) {
	core := newLeasedCore(ownSession, 0)
	core.Hold(dirD)
	core.Apply(createChange(1, ownSession, "a"))
	core.Apply(meta.Change{
		Index:   2,
		Session: ownSession,
		Data:    []meta.DataChange{{Ino: fileF}},
		Attrs:   []meta.Ino{fileF},
	})
	for _, n := range core.TakeNotifies() {
		if n.Kind != InvalAttr {
			t.Fatalf("notify %+v for our own change", n)
		}
	}
}

func TestNoAnswerUntilAResetIsReleased(t *testing.T) {
	core := newLeasedCore(ownSession, 0)
	core.Reset(9)
	if decision := core.Read(Attr(fileF)); !decision.Wait {
		t.Fatalf("%+v", decision)
	}

	core.Release(lease.NewLogIndexSet(9, nil))
	if decision := core.Read(Attr(fileF)); decision.Wait || decision.At != 9 {
		t.Fatalf("%+v", decision)
	}
}

func TestFloorIsTheLowestReadableIndex(t *testing.T) {
	core := newLeasedCore(ownSession, 3)
	core.Apply(createChange(4, otherSession, "a"))
	core.Apply(createChange(5, otherSession, "b"))
	if floor := core.Floor(); floor != 3 {
		t.Fatalf("floor %d", floor)
	}

	completeAllNotifies(core)
	if floor := core.Floor(); floor != 3 {
		t.Fatalf("floor %d before anything is released: an earlier request may still read that state", floor)
	}
	core.Release(lease.NewLogIndexSet(5, nil))
	if floor := core.Floor(); floor != 5 {
		t.Fatalf("floor %d after all is acknowledged and released", floor)
	}
}

func TestNoNotifiesWithoutALease(t *testing.T) {
	core := NewCore(ownSession, 0)
	core.Apply(createChange(1, otherSession, "a"))
	if notifies := core.TakeNotifies(); len(notifies) > 0 || !core.Acked().Has(1) {
		t.Fatalf("notifies %v before there is a lease; acknowledged %v", notifies, core.Acked())
	}

	core.LeaseGranted()
	core.Apply(createChange(2, otherSession, "b"))
	core.CachesDropped()
	core.Apply(createChange(3, otherSession, "c"))
	if notifies := core.TakeNotifies(); len(notifies) > 0 || core.Acked().Prefix != 3 {
		t.Fatalf("notifies %v after the caches were dropped; acknowledged %v", notifies, core.Acked())
	}
}

// A prepared entry is acknowledged like a change. Nothing is answered about its objects until its outcome is known.
func TestPreparedEntryIsAckedEarly(t *testing.T) {
	core := newLeasedCore(ownSession, 4)
	core.Release(lease.NewLogIndexSet(4, nil))
	obj := Entry(dirD, "a")
	core.Prepare(createChange(5, otherSession, "a"))
	if decision := core.Read(obj); decision != (ReadDecision{At: 4}) || core.AckedPrepared() {
		t.Fatalf("prepared, not acknowledged: %+v, want the old state, not to be cached", decision)
	}

	completeAllNotifies(core)
	if !core.AckedPrepared() || core.Acked().Prefix != 4 || core.Applied() != 4 {
		t.Fatalf("acknowledged early: %v, %+v, applied %d", core.AckedPrepared(), core.Acked(), core.Applied())
	}
	if decision := core.Read(obj); !decision.Wait {
		t.Fatalf("acknowledged, fate unknown: %+v", decision)
	}
	if decision := core.Read(Attr(fileF)); decision != (ReadDecision{At: 4, Cache: true}) {
		t.Fatalf("another object: %+v", decision)
	}

	core.Release(lease.NewLogIndexSet(5, nil)) // the leader's report comes before the entry is applied here
	if decision := core.Read(obj); !decision.Wait {
		t.Fatalf("released, not applied: %+v", decision)
	}

	core.Apply(createChange(5, otherSession, "a"))
	if decision := core.Read(obj); decision != (ReadDecision{At: 5, Cache: true}) ||
		core.Acked().Prefix != 5 || core.AckedPrepared() || len(core.TakeNotifies()) > 0 {
		t.Fatalf("applied: %+v, acknowledged %+v", decision, core.Acked())
	}
	if !core.IsClean(obj) || len(core.changes) > 0 {
		t.Fatal("the op was not removed")
	}
}

func TestUnprepareRemovesTheEntry(t *testing.T) {
	core := newLeasedCore(ownSession, 4)
	core.Release(lease.NewLogIndexSet(4, nil))
	core.Prepare(meta.Change{
		Index:   5,
		Session: otherSession,
		Attrs:   []meta.Ino{fileF},
		Names:   []meta.NameChange{{Dir: dirD, Name: "a"}},
	}, meta.Change{Index: 5, ShowsEarlier: true})
	blocked := completeAllNotifies(core, dirD)

	core.Unprepare()
	for _, n := range blocked {
		core.NotifyDone(n.ID)
	}
	for _, obj := range []CachedObject{Entry(dirD, "a"), Attr(fileF), List(dirD)} {
		if decision := core.Read(obj); decision != (ReadDecision{At: 4, Cache: true}) || !core.IsClean(obj) {
			t.Fatalf("%v: %+v", obj, decision)
		}
	}
	if len(core.changes)+len(core.order)+len(core.revealingChanges)+len(core.dirs) > 0 {
		t.Fatalf("left: %+v", core)
	}

	core.Prepare(createChange(9, otherSession, "c"))
	if core.prepared != nil {
		t.Fatal("prepared an entry that is not the next one")
	}

	core.Apply(createChange(5, otherSession, "b"))
	completeAllNotifies(core)
	if core.Acked().Prefix != 5 {
		t.Fatalf("acknowledged %+v", core.Acked())
	}
}

// If another entry takes the place of the prepared one, the prepared one is forgotten.
func TestAppliedEntryReplacesThePreparedOne(t *testing.T) {
	core := newLeasedCore(ownSession, 4)
	core.Release(lease.NewLogIndexSet(4, nil))
	core.Prepare(createChange(5, otherSession, "a"))
	completeAllNotifies(core)

	core.Unprepare()
	core.Prepare(createChange(5, ownSession, "b"))
	if core.AckedPrepared() {
		t.Fatal("the notifies of the replaced entry count for the new one")
	}

	completeAllNotifies(core)
	core.Apply(createChange(5, ownSession, "b"))
	core.Release(lease.NewLogIndexSet(5, nil))
	if decision := core.Read(Entry(dirD, "a")); decision != (ReadDecision{At: 5, Cache: true}) {
		t.Fatalf("%+v", decision)
	}
}
