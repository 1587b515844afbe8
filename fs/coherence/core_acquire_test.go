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
func completeDueNotifies(core *Core) (notifies []Notify) {
	notifies = core.TakeNotifies()
	for _, n := range notifies {
		core.NotifyBegun(n.ID)
		core.NotifyDone(n.ID)
	}
	return notifies
}

func hasNotify(notifies []Notify, kind NotifyKind) bool {
	return slices.ContainsFunc(notifies, func(n Notify) bool { return n.Kind == kind })
}

// Another mount acquires a directory. All its names time out before that counts as acknowledged. No answer read before
// that may be cached.
func TestAcquiredDirectoryLosesItsNames(t *testing.T) {
	core := newLeasedCore(ownSession, 1)
	core.RecordCachedName(dirD, NameValidity)

	core.Apply(acquireChange(2, otherSession))
	if core.IsClean(Entry(dirD, "a")) || core.IsClean(Attr(fileF)) || core.IsClean(Bytes(fileF)) {
		t.Error("answers from before may be cached")
	}
	if notifies := completeDueNotifies(core); !hasNotify(notifies, InvalNames) || !hasNotify(notifies, InvalBytes) ||
		core.Acked().Has(2) {
		t.Fatalf("%v; acknowledged: %v", notifies, core.Acked())
	}

	core.Tick(0)
	core.Tick(NameValidity)
	if core.Acked().Has(2) {
		t.Fatal("acknowledged before the names have timed out")
	}

	core.Tick(NameValidity + DeliverySlack + 1)
	if !core.Acked().Has(2) || len(core.notifies) > 0 {
		t.Fatalf("acknowledged: %v, waiting: %v", core.Acked(), core.notifies)
	}

	core.Release(lease.NewLogIndexSet(2, nil))
	if !core.IsClean(Entry(dirD, "a")) {
		t.Error("answers may not be cached after the release")
	}
}

// The holder's change may follow its acquisition in the log before other kernels have dropped the directory's names.
// Then it is an ordinary change: it is neither acknowledged nor shown before they have.
func TestHolderChangeBeforeAcquireReleaseIsOrdinary(t *testing.T) {
	core := newLeasedCore(ownSession, 0)
	core.RecordCachedName(dirD, NameValidity)
	applyHolderChange := func(index uint64) {
		core.Apply(meta.Change{
			Index:   index,
			Session: otherSession,
			Local:   true,
			Attrs:   []meta.Ino{dirD},
			Names:   []meta.NameChange{{Dir: dirD, Name: "a"}},
		})
	}

	core.Apply(acquireChange(1, otherSession))
	applyHolderChange(2)
	if decision := core.Read(Entry(dirD, "a")); core.Acked().Has(2) || decision.At >= 2 {
		t.Fatalf("acknowledged: %v; the answer: %+v", core.Acked(), decision)
	}

	completeDueNotifies(core)
	core.Tick(0)
	core.Tick(time.Second)
	if decision := core.Read(Entry(dirD, "a")); !core.Acked().Has(2) || !decision.Wait {
		t.Fatalf("acknowledged: %v; the answer: %+v", core.Acked(), decision)
	}

	core.Release(lease.NewLogIndexSet(2, nil))
	applyHolderChange(3)
	if notifies := core.TakeNotifies(); !core.Acked().Has(3) || len(notifies) > 0 {
		t.Errorf("after the release, a change causes %v; acknowledged: %v", notifies, core.Acked())
	}
}

// The cached names of the directory have expired long ago.
func TestQuietDirectoryIsAcquiredAtOnce(t *testing.T) {
	core := newLeasedCore(ownSession, 0)
	core.RecordCachedName(dirD, NameValidity)
	for now := range 4 {
		core.RecordCachedName(dirE, time.Duration(now+1)*11*time.Second)
		core.Sweep(time.Duration(now+1) * 11 * time.Second)
	}

	core.Apply(acquireChange(1, otherSession))
	if notifies := completeDueNotifies(core); !core.Acked().Has(1) {
		t.Errorf("%v; acknowledged: %v", notifies, core.Acked())
	}
}

// The session that acquires a directory sees the newest state from the release on. So earlier changes must be released.
func TestOwnAcquireComesAfterEarlierChanges(t *testing.T) {
	core := newLeasedCore(ownSession, 0)
	core.Apply(createChange(1, otherSession, "a"))
	core.Apply(acquireChange(2, ownSession))
	if core.Acked().Has(2) {
		t.Error("acknowledged before an earlier change")
	}
	if notifies := completeDueNotifies(core); hasNotify(notifies, InvalNames) ||
		hasNotify(notifies, InvalBytes) || !core.Acked().Has(2) {
		t.Errorf("%v; acknowledged: %v", notifies, core.Acked())
	}
}
