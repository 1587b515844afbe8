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
	m := NewCore(session, applied)
	m.LeaseGranted()
	return m
}

// completeAllNotifies completes every notify of m, except name notifies in the stuck directories. Those are returned.
func completeAllNotifies(m *Core, stuck ...meta.Ino) (held []Notify) {
	for {
		ns := m.TakeNotifies()
		if len(ns) == 0 {
			return held
		}
		for _, n := range ns {
			m.NotifyBegun(n.ID)
			if n.Kind == InvalEntry && len(stuck) > 0 && n.Ino == stuck[0] {
				held = append(held, n)
				continue
			}
			m.NotifyDone(n.ID)
		}
	}
}

func TestReadShowsChangeOnlyAfterRelease(t *testing.T) {
	m := newLeasedCore(ownSession, 4)
	m.Release(lease.NewLogIndexSet(4, nil))
	obj := Entry(dirD, "a")
	if d := m.Read(obj); d != (ReadDecision{At: 4, Cache: true}) {
		t.Fatalf("quiet: %+v", d)
	}

	m.Apply(createChange(5, otherSession, "a"))
	if d := m.Read(obj); d != (ReadDecision{At: 4}) {
		t.Fatalf("applied, not acknowledged: %+v, want the old state, not to be cached", d)
	}

	completeAllNotifies(m)
	if d := m.Read(obj); d != (ReadDecision{Wait: true}) {
		t.Fatalf("acknowledged, not released: %+v, want a wait", d)
	}
	if d := m.Read(Entry(dirD, "b")); d != (ReadDecision{At: 5, Cache: true}) {
		t.Fatalf("another name: %+v", d)
	}

	m.Release(lease.NewLogIndexSet(5, nil))
	if d := m.Read(obj); d != (ReadDecision{At: 5, Cache: true}) {
		t.Fatalf("released: %+v", d)
	}
}

func TestLockedDirectoryWithoutNamesDelaysNothing(t *testing.T) {
	for _, holdFirst := range []bool{true, false} {
		m := newLeasedCore(ownSession, 0)
		if holdFirst {
			m.Hold(dirD)
		}

		m.Apply(createChange(1, otherSession, "a"))
		stuck := completeAllNotifies(m, dirD)
		if !holdFirst {
			if m.Acked().Has(1) {
				t.Fatal("acknowledged before its notify was done")
			}
			m.Hold(dirD)
			completeAllNotifies(m, dirD)
		}
		if !m.Acked().Has(1) {
			t.Fatalf("holdFirst=%v: the change waits for the directory", holdFirst)
		}

		for _, n := range stuck {
			m.NotifyDone(n.ID)
		}
		m.Unhold(dirD)
	}
}

func TestConflictWaitsUntilCachedNamesExpire(t *testing.T) {
	m := newLeasedCore(ownSession, 0)
	m.RecordCachedName(dirD, 250*time.Millisecond)
	m.Hold(dirD)
	m.Apply(createChange(1, otherSession, "a"))
	completeAllNotifies(m, dirD)

	m.Tick(100 * time.Millisecond)
	m.Tick(250 * time.Millisecond)
	if m.Acked().Has(1) {
		t.Fatalf("acknowledged %v before the validity was over", m.Acked())
	}
	m.Tick(250*time.Millisecond + DeliverySlack + 1)
	if !m.Acked().Has(1) {
		t.Fatal("the validity is over and the change still waits")
	}
}

func TestRenameMovesTheValidity(t *testing.T) {
	m := newLeasedCore(ownSession, 0)
	m.RecordCachedName(dirD, 250*time.Millisecond)
	m.Hold(dirD, dirE)
	m.Apply(meta.Change{
		Index:   1,
		Session: ownSession,
		Names:   []meta.NameChange{{Dir: dirD, Name: "a"}, {Dir: dirE, Name: "a"}},
	})
	m.Apply(meta.Change{Index: 2, Session: otherSession, Names: []meta.NameChange{{Dir: dirE, Name: "a"}}})
	completeAllNotifies(m, dirE)

	m.Tick(0)
	m.Tick(250 * time.Millisecond)
	if m.Acked().Has(2) {
		t.Fatal("acknowledged while the renamed entry is valid")
	}
}

func TestNotifyThatDoesNotReturnIsGivenUp(t *testing.T) {
	m := newLeasedCore(ownSession, 0)
	m.Apply(createChange(1, otherSession, "a"))
	completeAllNotifies(m, dirD)

	m.Tick(0)
	m.Tick(DeliverySlack)
	if m.Acked().Has(1) {
		t.Fatal("acknowledged while the reply to a listing may be in flight")
	}

	m.Tick(DeliverySlack + 1)
	completeAllNotifies(m, dirD)
	if !m.Acked().Has(1) {
		t.Fatal("the change waits for a lock that may never be released")
	}
}

func TestChangesOfOneObjectAreAckedInOrder(t *testing.T) {
	m := newLeasedCore(ownSession, 0)
	m.Apply(createChange(1, otherSession, "a"))
	first := m.TakeNotifies()
	m.Apply(createChange(2, otherSession, "b"))
	completeAllNotifies(m)
	if m.Acked().Has(2) {
		t.Fatal("the second change of a directory overtook the first")
	}

	m.Apply(meta.Change{Index: 3, Session: otherSession, Attrs: []meta.Ino{fileF}})
	completeAllNotifies(m)
	if got := m.Acked(); !got.Has(3) || got.Prefix != 0 {
		t.Fatalf("acknowledged %+v: a change elsewhere must not wait", got)
	}

	for _, n := range first {
		m.NotifyDone(n.ID)
	}
	if m.Acked().Prefix != 3 {
		t.Fatalf("acknowledged %+v", m.Acked())
	}
}

func TestOldBytesReadDuringInvalidationAreDroppedAgain(t *testing.T) {
	m := newLeasedCore(ownSession, 0)
	m.Apply(meta.Change{
		Index:   1,
		Session: otherSession,
		Data:    []meta.DataChange{{Ino: fileF}},
		Attrs:   []meta.Ino{fileF},
	})
	n := m.TakeNotifies()[0]
	m.NotifyBegun(n.ID)
	if d := m.Read(Bytes(fileF)); d.At != 0 || d.Wait {
		t.Fatalf("%+v", d)
	}

	m.NotifyDone(n.ID)
	if m.Acked().Has(1) {
		t.Fatal("acknowledged although old bytes were read meanwhile")
	}

	completeAllNotifies(m)
	if !m.Acked().Has(1) {
		t.Fatal("never acknowledged")
	}
}

func TestOldBytesReadAfterInvalidationAreDroppedAgain(t *testing.T) {
	m := newLeasedCore(ownSession, 0)
	m.Apply(createChange(1, otherSession, "a"))
	held := m.TakeNotifies()
	m.Apply(meta.Change{
		Index:   2,
		Session: otherSession,
		Data:    []meta.DataChange{{Ino: fileF}},
		Attrs:   []meta.Ino{fileF, dirD},
	})
	completeAllNotifies(m)
	if d := m.Read(Bytes(fileF)); d.At != 1 || d.Wait {
		t.Fatalf("%+v", d)
	}

	for _, n := range held {
		m.NotifyDone(n.ID)
	}
	if m.Acked().Has(2) {
		t.Fatal("acknowledged although old bytes were read after their invalidation")
	}

	completeAllNotifies(m)
	if !m.Acked().Has(2) {
		t.Fatal("never acknowledged")
	}
}

// An answer is older than every change from the first one on that is not acknowledged.
func TestOldBytesBehindAnOwnChangeAreDroppedAgain(t *testing.T) {
	m := newLeasedCore(ownSession, 0)
	m.Apply(meta.Change{Index: 1, Session: ownSession, Data: []meta.DataChange{{Ino: fileF}}, Attrs: []meta.Ino{fileF}})
	own := m.TakeNotifies()[0]
	m.Apply(meta.Change{
		Index:   2,
		Session: otherSession,
		Data:    []meta.DataChange{{Ino: fileF, Merged: true}},
		Attrs:   []meta.Ino{fileF},
	})
	completeAllNotifies(m)
	if d := m.Read(Bytes(fileF)); d.At != 0 || d.Wait {
		t.Fatalf("%+v", d)
	}

	m.NotifyDone(own.ID)
	if m.Acked().Has(2) {
		t.Fatal("acknowledged although old bytes were read after their invalidation")
	}

	completeAllNotifies(m)
	if !m.Acked().Has(2) {
		t.Fatal("never acknowledged")
	}
}

func TestOwnChangesDropNoNamesOrPages(t *testing.T) {
	m := newLeasedCore(ownSession, 0)
	m.Hold(dirD)
	m.Apply(createChange(1, ownSession, "a"))
	m.Apply(meta.Change{Index: 2, Session: ownSession, Data: []meta.DataChange{{Ino: fileF}}, Attrs: []meta.Ino{fileF}})
	for _, n := range m.TakeNotifies() {
		if n.Kind != InvalAttr {
			t.Fatalf("notify %+v for our own change", n)
		}
	}
}

func TestNoAnswerUntilAResetIsReleased(t *testing.T) {
	m := newLeasedCore(ownSession, 0)
	m.Reset(9)
	if d := m.Read(Attr(fileF)); !d.Wait {
		t.Fatalf("%+v", d)
	}

	m.Release(lease.NewLogIndexSet(9, nil))
	if d := m.Read(Attr(fileF)); d.Wait || d.At != 9 {
		t.Fatalf("%+v", d)
	}
}

func TestFloorIsTheLowestReadableIndex(t *testing.T) {
	m := newLeasedCore(ownSession, 3)
	m.Apply(createChange(4, otherSession, "a"))
	m.Apply(createChange(5, otherSession, "b"))
	if f := m.Floor(); f != 3 {
		t.Fatalf("floor %d", f)
	}

	completeAllNotifies(m)
	if f := m.Floor(); f != 3 {
		t.Fatalf("floor %d before anything is released: an earlier request may still read that state", f)
	}
	m.Release(lease.NewLogIndexSet(5, nil))
	if f := m.Floor(); f != 5 {
		t.Fatalf("floor %d after all is acknowledged and released", f)
	}
}

func TestNoNotifiesWithoutALease(t *testing.T) {
	m := NewCore(ownSession, 0)
	m.Apply(createChange(1, otherSession, "a"))
	if ns := m.TakeNotifies(); len(ns) > 0 || !m.Acked().Has(1) {
		t.Fatalf("notifies %v before there is a lease; acknowledged %v", ns, m.Acked())
	}

	m.LeaseGranted()
	m.Apply(createChange(2, otherSession, "b"))
	m.CachesDropped()
	m.Apply(createChange(3, otherSession, "c"))
	if ns := m.TakeNotifies(); len(ns) > 0 || m.Acked().Prefix != 3 {
		t.Fatalf("notifies %v after the caches were dropped; acknowledged %v", ns, m.Acked())
	}
}

// A prepared entry is acknowledged like a change. Nothing is answered about its objects until its fate is known.
func TestPreparedEntryIsAckedEarly(t *testing.T) {
	m := newLeasedCore(ownSession, 4)
	m.Release(lease.NewLogIndexSet(4, nil))
	obj := Entry(dirD, "a")
	m.Prepare(createChange(5, otherSession, "a"))
	if d := m.Read(obj); d != (ReadDecision{At: 4}) || m.AckedPrepared() {
		t.Fatalf("prepared, not acknowledged: %+v, want the old state, not to be cached", d)
	}

	completeAllNotifies(m)
	if !m.AckedPrepared() || m.Acked().Prefix != 4 || m.Applied() != 4 {
		t.Fatalf("acknowledged early: %v, %+v, applied %d", m.AckedPrepared(), m.Acked(), m.Applied())
	}
	if d := m.Read(obj); !d.Wait {
		t.Fatalf("acknowledged, fate unknown: %+v", d)
	}
	if d := m.Read(Attr(fileF)); d != (ReadDecision{At: 4, Cache: true}) {
		t.Fatalf("another object: %+v", d)
	}

	m.Release(lease.NewLogIndexSet(5, nil)) // the leader's report comes before the entry is applied here
	if d := m.Read(obj); !d.Wait {
		t.Fatalf("released, not applied: %+v", d)
	}

	m.Apply(createChange(5, otherSession, "a"))
	if d := m.Read(obj); d != (ReadDecision{At: 5, Cache: true}) ||
		m.Acked().Prefix != 5 || m.AckedPrepared() || len(m.TakeNotifies()) > 0 {
		t.Fatalf("applied: %+v, acknowledged %+v", d, m.Acked())
	}
	if !m.IsClean(obj) || len(m.changes) > 0 {
		t.Fatal("the op was not removed")
	}
}

func TestUnprepareRemovesTheEntry(t *testing.T) {
	m := newLeasedCore(ownSession, 4)
	m.Release(lease.NewLogIndexSet(4, nil))
	m.Prepare(meta.Change{
		Index:   5,
		Session: otherSession,
		Attrs:   []meta.Ino{fileF},
		Names:   []meta.NameChange{{Dir: dirD, Name: "a"}},
	}, meta.Change{Index: 5, ShowsEarlier: true})
	late := completeAllNotifies(m, dirD)

	m.Unprepare()
	for _, n := range late {
		m.NotifyDone(n.ID)
	}
	for _, obj := range []CachedObject{Entry(dirD, "a"), Attr(fileF), List(dirD)} {
		if d := m.Read(obj); d != (ReadDecision{At: 4, Cache: true}) || !m.IsClean(obj) {
			t.Fatalf("%v: %+v", obj, d)
		}
	}
	if len(m.changes)+len(m.order)+len(m.revealingChanges)+len(m.dirs) > 0 {
		t.Fatalf("left: %+v", m)
	}

	m.Prepare(createChange(9, otherSession, "c"))
	if m.prepared != nil {
		t.Fatal("prepared an entry that is not the next one")
	}

	m.Apply(createChange(5, otherSession, "b"))
	completeAllNotifies(m)
	if m.Acked().Prefix != 5 {
		t.Fatalf("acknowledged %+v", m.Acked())
	}
}

// If another entry takes the place of the prepared one, the prepared one is forgotten.
func TestAppliedEntryReplacesThePreparedOne(t *testing.T) {
	m := newLeasedCore(ownSession, 4)
	m.Release(lease.NewLogIndexSet(4, nil))
	m.Prepare(createChange(5, otherSession, "a"))
	completeAllNotifies(m)

	m.Unprepare()
	m.Prepare(createChange(5, ownSession, "b"))
	if m.AckedPrepared() {
		t.Fatal("the notifies of the replaced entry count for the new one")
	}

	completeAllNotifies(m)
	m.Apply(createChange(5, ownSession, "b"))
	m.Release(lease.NewLogIndexSet(5, nil))
	if d := m.Read(Entry(dirD, "a")); d != (ReadDecision{At: 5, Cache: true}) {
		t.Fatalf("%+v", d)
	}
}

func TestMoveNotifySurvivesCacheDrop(t *testing.T) {
	m := newLeasedCore(ownSession, 4)
	m.Apply(meta.Change{
		Index:   5,
		Session: otherSession,
		Attrs:   []meta.Ino{dirD},
		Names:   []meta.NameChange{{Dir: dirD, Name: "job", Child: fileF}, {Dir: dirD, Name: "taken", Child: fileF}},
	})
	m.CachesDropped()
	ns := m.TakeNotifies()
	if len(ns) != 1 || ns[0].Kind != Moved || ns[0].Ino != fileF || m.Acked().Has(5) {
		t.Fatalf("notifies %v, acknowledged %v; want the rename to wait for its move alone", ns, m.Acked())
	}

	m.NotifyBegun(ns[0].ID)
	m.NotifyDone(ns[0].ID)
	if !m.Acked().Has(5) {
		t.Error("the rename is not acknowledged")
	}
}
