package coherence

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs/meta"
)

var nameA, nameB = meta.NameInDir{Dir: dirD, Name: "a"}, meta.NameInDir{Dir: dirD, Name: "b"}

// removalChange is the change that removes nameA of fileF.
func removalChange(session uint64) meta.Change {
	c := createChange(5, session, nameA.Name)
	c.Names[0].Child = fileF
	return c
}

func TestNameThatMayHaveChangedStaysShort(t *testing.T) {
	for what, meanwhile := range map[string]func(*Core){
		"a change":          func(m *Core) { m.Apply(removalChange(otherSession)) },
		"a running request": func(m *Core) { m.BeginNameChange(nameA) },
		"a request under a delegation": func(m *Core) {
			m.BeginNameChange(nameA)
			m.EndNameChange(nameA)
		},
	} {
		m := newLeasedCore(ownSession, 4)
		changes := m.NameChanges()
		meanwhile(m)
		if m.GrantLongName(fileF, nameA, changes, 0) || m.marks.Any() {
			t.Errorf("the name became long after %s", what)
		}
	}
}

func TestLongNameChangeUnknownToKernelNeedsNotify(t *testing.T) {
	for _, c := range []struct {
		what           string
		session        uint64
		local, batched bool
		requested      meta.NameInDir
		notified       bool
	}{
		{"another holder's change", otherSession, true, true, nameA, true},
		{"this holder's change", ownSession, true, true, nameB, false},
		{"the change that the kernel has asked for", ownSession, false, false, nameA, false},
		{"an own change beside a request", ownSession, false, false, nameB, true},
		{"the same under a delegation", ownSession, true, false, nameB, true},
	} {
		m := newLeasedCore(ownSession, 4)
		m.GrantLongName(fileF, nameA, 0, 0)
		m.Hold(dirD)
		m.RecordCachedName(dirD, NameValidity)
		m.BeginNameChange(c.requested)

		change := removalChange(c.session)
		change.Local = c.local
		change.Batched = c.batched
		m.Apply(change)
		if blocked := completeAllNotifies(m, dirD); (len(blocked) > 0) != c.notified || m.Acked().Has(5) == c.notified {
			t.Errorf("%s: notifies %v, acknowledged %v", c.what, blocked, m.Acked())
		}
	}
}

// This mount has removed a long name, but its kernel does not have the reply yet. Another mount creates that name.
func TestChangeEvictsTheFileOfAnUnansweredRequest(t *testing.T) {
	for _, delegated := range []bool{false, true} {
		m := newLeasedCore(ownSession, 4)
		m.GrantLongName(fileF, nameA, 0, 0)
		m.BeginNameChange(nameA)
		m.Hold(dirD)
		m.Apply(removalChange(ownSession))
		later := createChange(6, otherSession, nameA.Name)
		later.Local = delegated
		m.Apply(later)

		var evicts []Notify
		for _, n := range m.TakeNotifies() {
			if n.Kind == Evict {
				evicts = append(evicts, n)
			} else if !n.Kind.needsDirLock() {
				m.NotifyDone(n.ID)
			}
		}
		if len(evicts) != 1 || evicts[0].Ino != fileF || m.Acked().Has(6) {
			t.Fatalf("delegated %v: evicts %v, acknowledged %v", delegated, evicts, m.Acked())
		}

		m.NotifyDone(evicts[0].ID)
		if !m.Acked().Has(6) {
			t.Errorf("delegated %v: acknowledged only %v after the eviction", delegated, m.Acked())
		}
	}
}

// fakePruningKernel is a fake PruningKernel whose files are all in use.
type fakePruningKernel struct {
	*fakeKernel
	marks  LongTTLDentryTable
	locked atomic.Bool // Shorten fails
}

func (p *fakePruningKernel) UseLongNames(LongTTLDentryGranter) *LongTTLDentryTable { return &p.marks }
func (p *fakePruningKernel) Prune(meta.Ino)                                        {}
func (p *fakePruningKernel) ShortenName(meta.NameChange) bool                      { return !p.locked.Load() }

// runWithLongName runs test with a guarded driver whose kernel has the long name nameA of fileF.
func runWithLongName(t *testing.T, test func(*driverFixture, *fakePruningKernel, *fakeGuard)) {
	runWithDriver(t, Options{}, true, func(b *driverFixture) {
		p := &fakePruningKernel{fakeKernel: b.fakeKernel}
		g := &fakeGuard{}
		g.working.Store(true)
		b.Attach(p, true, g)
		b.grantLease(24 * time.Hour)
		if !b.GrantLongName(fileF, nameA, b.NameChanges()) {
			t.Fatal("the name stays short")
		}
		test(b, p, g)
	})
}

func advanceClock(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestLongNamesNeedAGuardThatCanExpireThem(t *testing.T) {
	for what, spoil := range map[string]func(*driverFixture, *fakeGuard){
		"without a guard":       func(_ *driverFixture, g *fakeGuard) { g.working.Store(false) },
		"with an inner mount":   func(b *driverFixture, _ *fakeGuard) { b.SetCanExpire(false) },
		"at the end of a lease": func(b *driverFixture, _ *fakeGuard) { b.grantLease(time.Second + GuardMargin) },
	} {
		runWithLongName(t, func(b *driverFixture, _ *fakePruningKernel, g *fakeGuard) {
			spoil(b, g)
			advanceClock(time.Second)
			if b.GrantLongName(fileF, nameA, b.NameChanges()) {
				t.Errorf("a name became long %s", what)
			}
		})
	}
}

func TestExpiryIsTheLastResortOfAConflict(t *testing.T) {
	for _, c := range []struct{ returns, nested, expires, acked bool }{
		{expires: true, acked: true},
		{returns: true, acked: true},
		{nested: true},
	} {
		runWithLongName(t, func(b *driverFixture, p *fakePruningKernel, _ *fakeGuard) {
			lock := make(chan struct{})
			defer close(lock)
			b.fakeKernel.stuck["name 10 a"] = lock
			p.locked.Store(true)
			b.SetCanExpire(!c.nested)

			b.Hold(true, dirD)
			b.Applied(removalChange(otherSession))
			advanceClock(EvictTimeout / 2)

			if c.returns {
				lock <- struct{}{}
			}
			advanceClock(time.Second)
			if notifies := b.fakeKernel.takeNotifies(); slices.Contains(notifies, "expire") != c.expires ||
				b.Acked().Has(5) != c.acked {
				t.Errorf("%+v: notifies %q, acknowledged %v", c, notifies, b.Acked())
			}
		})
	}
}

func TestNewLeaseWaitsForLongNamesThatCannotBeExpired(t *testing.T) {
	runWithLongName(t, func(b *driverFixture, p *fakePruningKernel, _ *fakeGuard) {
		p.locked.Store(true)
		b.SetCanExpire(false)
		b.SetLease(0)
		advanceClock(time.Minute)
		if b.rejoins != 0 {
			t.Fatal("the mount asks for a lease although its kernel has a long name")
		}

		p.locked.Store(false)
		advanceClock(3 * time.Second)
		if b.rejoins != 1 {
			t.Error("the long name was not ended")
		}
	})
}

func TestMarkOutlastsItsNameAndASuspension(t *testing.T) {
	runWithLongName(t, func(b *driverFixture, p *fakePruningKernel, _ *fakeGuard) {
		b.stoppedFor.Add(int64(time.Hour))
		advanceClock(LongValidity + IdleAfterMin)
		if !p.marks.Has(fileF) {
			t.Error("the mark has ended before its name")
		}

		advanceClock(LongValidity)
		if p.marks.Any() || len(p.marks.names) > 0 {
			t.Error("the mark has not ended")
		}
	})
}

func TestMarkStaysIfItsNameEscapesTheExpiry(t *testing.T) {
	for what, escape := range map[string]func(*LongTTLDentryTable){
		"a rename":    func(m *LongTTLDentryTable) { m.Renamed(nameA, nameB, false) },
		"an exchange": func(m *LongTTLDentryTable) { m.Renamed(nameB, nameA, true) },
		"a new grant": func(m *LongTTLDentryTable) { m.set(fileF, nameB, 0) },
	} {
		var m LongTTLDentryTable
		m.set(fileF, nameA, 0)
		m.beginEnding(m.All())
		escape(&m)
		m.finishEnding(fileF)
		if left := m.beginEnding(m.All()); len(left) != 1 || left[0].Name != nameB.Name {
			t.Errorf("after %s the long names are %v", what, left)
		}
	}
}
