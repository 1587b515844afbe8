package coherence

import (
	"slices"
	"testing"
	"time"

	"dfs/cluster/lease"
	"dfs/fs/meta"
)

func acquireChange(index, session uint64) meta.Change {
	return meta.Change{
		Index:    index,
		Session:  session,
		Acquired: []meta.AcquiredInode{{Ino: dirD, Dir: true}, {Ino: fileF}},
	}
}

// completeDueNotifies completes the notifies that are due now, and returns them.
func completeDueNotifies(m *Core) (ns []Notify) {
	ns = m.TakeNotifies()
	for _, n := range ns {
		m.NotifyBegun(n.ID)
		m.NotifyDone(n.ID)
	}
	return ns
}

func hasNotify(ns []Notify, kind NotifyKind) bool {
	return slices.ContainsFunc(ns, func(n Notify) bool { return n.Kind == kind })
}

// Another mount acquires a directory. All its names time out before that counts as acknowledged. No answer read before
// that may be cached.
func TestAcquiredDirectoryLosesItsNames(t *testing.T) {
	m := newLeasedCore(ownSession, 1)
	m.RecordCachedName(dirD, NameValidity)

	m.Apply(acquireChange(2, otherSession))
	if m.IsClean(Entry(dirD, "a")) || m.IsClean(Attr(fileF)) || m.IsClean(Bytes(fileF)) {
		t.Error("answers from before may be cached")
	}
	if ns := completeDueNotifies(m); !hasNotify(ns, InvalNames) || !hasNotify(ns, InvalBytes) ||
		!hasNotify(ns, Moved) || m.Acked().Has(2) {
		t.Fatalf("%v; acknowledged: %v", ns, m.Acked())
	}

	m.Tick(0)
	m.Tick(NameValidity)
	if m.Acked().Has(2) {
		t.Fatal("acknowledged before the names have timed out")
	}

	m.Tick(NameValidity + DeliverySlack + 1)
	if !m.Acked().Has(2) || len(m.notifies) > 0 {
		t.Fatalf("acknowledged: %v, waiting: %v", m.Acked(), m.notifies)
	}

	m.Release(lease.NewLogIndexSet(2, nil))
	if !m.IsClean(Entry(dirD, "a")) {
		t.Error("answers may not be cached after the release")
	}
}

// The holder's change may follow its acquisition in the log before other kernels have dropped the directory's names.
// Then it is an ordinary change: it is neither acknowledged nor shown before they have.
func TestHolderChangeBeforeAcquireReleaseIsOrdinary(t *testing.T) {
	m := newLeasedCore(ownSession, 0)
	m.RecordCachedName(dirD, NameValidity)
	change := func(index uint64) {
		m.Apply(meta.Change{
			Index:   index,
			Session: otherSession,
			Local:   true,
			Attrs:   []meta.Ino{dirD},
			Names:   []meta.NameChange{{Dir: dirD, Name: "a"}},
		})
	}

	m.Apply(acquireChange(1, otherSession))
	change(2)
	if d := m.Read(Entry(dirD, "a")); m.Acked().Has(2) || d.At >= 2 {
		t.Fatalf("acknowledged: %v; the answer: %+v", m.Acked(), d)
	}

	completeDueNotifies(m)
	m.Tick(0)
	m.Tick(time.Second)
	if d := m.Read(Entry(dirD, "a")); !m.Acked().Has(2) || !d.Wait {
		t.Fatalf("acknowledged: %v; the answer: %+v", m.Acked(), d)
	}

	m.Release(lease.NewLogIndexSet(2, nil))
	change(3)
	if ns := m.TakeNotifies(); !m.Acked().Has(3) || len(ns) > 0 {
		t.Errorf("after the release, a change causes %v; acknowledged: %v", ns, m.Acked())
	}
}

// The cached names of the directory have expired long ago.
func TestQuietDirectoryIsAcquiredAtOnce(t *testing.T) {
	m := newLeasedCore(ownSession, 0)
	m.RecordCachedName(dirD, NameValidity)
	for now := range 4 {
		m.RecordCachedName(dirE, time.Duration(now+1)*11*time.Second)
		m.Sweep(time.Duration(now+1) * 11 * time.Second)
	}

	m.Apply(acquireChange(1, otherSession))
	if ns := completeDueNotifies(m); !m.Acked().Has(1) {
		t.Errorf("%v; acknowledged: %v", ns, m.Acked())
	}
}

// The session that acquires a directory sees the newest state from the release on. So earlier changes must be released.
func TestOwnAcquireComesAfterEarlierChanges(t *testing.T) {
	m := newLeasedCore(ownSession, 0)
	m.Apply(createChange(1, otherSession, "a"))
	m.Apply(acquireChange(2, ownSession))
	if m.Acked().Has(2) {
		t.Error("acknowledged before an earlier change")
	}
	if ns := completeDueNotifies(m); hasNotify(ns, InvalNames) || hasNotify(ns, InvalBytes) || !m.Acked().Has(2) {
		t.Errorf("%v; acknowledged: %v", ns, m.Acked())
	}
}
