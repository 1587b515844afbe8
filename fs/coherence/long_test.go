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
	for name, changeName := range map[string]func(*Core){
		"a change":          func(core *Core) { core.Apply(removalChange(otherSession)) },
		"a running request": func(core *Core) { core.BeginNameChange(nameA) },
		"a request under a delegation": func(core *Core) {
			core.BeginNameChange(nameA)
			core.EndNameChange(nameA)
		},
	} {
		core := newLeasedCore(ownSession, 4)
		changes := core.NameChanges()
		changeName(core)
		if core.GrantLongName(fileF, nameA, changes, 0) || core.marks.Any() {
			t.Errorf("the name became long after %s", name)
		}
	}
}

func TestLongNameChangeUnknownToKernelNeedsNotify(t *testing.T) {
	for _, c := range []struct {
		name           string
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
		core := newLeasedCore(ownSession, 4)
		core.GrantLongName(fileF, nameA, 0, 0)
		core.Hold(dirD)
		core.RecordCachedName(dirD, NameValidity)
		core.BeginNameChange(c.requested)

		change := removalChange(c.session)
		change.Local = c.local
		change.Batched = c.batched
		core.Apply(change)
		if blocked := completeAllNotifies(core, dirD); (len(blocked) > 0) != c.notified ||
			core.Acked().Has(5) == c.notified {
			t.Errorf("%s: notifies %v, acknowledged %v", c.name, blocked, core.Acked())
		}
	}
}

// This mount has removed a long name, but its kernel does not have the reply yet. Another mount creates that name.
func TestChangeEvictsTheFileOfAnUnansweredRequest(t *testing.T) {
	for _, delegated := range []bool{false, true} {
		core := newLeasedCore(ownSession, 4)
		core.GrantLongName(fileF, nameA, 0, 0)
		core.BeginNameChange(nameA)
		core.Hold(dirD)
		core.Apply(removalChange(ownSession))
		later := createChange(6, otherSession, nameA.Name)
		later.Local = delegated
		core.Apply(later)

		var evicts []Notify
		for _, n := range core.TakeNotifies() {
			if n.Kind == Evict {
				evicts = append(evicts, n)
			} else if !n.Kind.needsDirLock() {
				core.NotifyDone(n.ID)
			}
		}
		if len(evicts) != 1 || evicts[0].Ino != fileF || core.Acked().Has(6) {
			t.Fatalf("delegated %v: evicts %v, acknowledged %v", delegated, evicts, core.Acked())
		}

		core.NotifyDone(evicts[0].ID)
		if !core.Acked().Has(6) {
			t.Errorf("delegated %v: acknowledged only %v after the eviction", delegated, core.Acked())
		}
	}
}

// fakePruningKernel is a fake PruningKernel whose files are all in use.
type fakePruningKernel struct {
	*fakeKernel
	marks  LongTTLDentryTable
	locked atomic.Bool // ShortenName fails
}

func (p *fakePruningKernel) UseLongNames(LongTTLDentryGranter) *LongTTLDentryTable { return &p.marks }
func (p *fakePruningKernel) Prune(meta.Ino)                                        {}
func (p *fakePruningKernel) ShortenName(meta.NameChange) bool                      { return !p.locked.Load() }

// runWithLongName runs test with a guarded driver whose kernel has the long name nameA of fileF.
func runWithLongName(t *testing.T, test func(*driverFixture, *fakePruningKernel, *fakeGuard)) {
	runWithDriver(t, Options{}, true, func(fx *driverFixture) {
		kernel := &fakePruningKernel{fakeKernel: fx.fakeKernel}
		guard := &fakeGuard{}
		guard.working.Store(true)
		fx.Attach(kernel, true, guard)
		fx.grantLease(24 * time.Hour)
		if !fx.GrantLongName(fileF, nameA, fx.NameChanges()) {
			t.Fatal("the name stays short")
		}
		test(fx, kernel, guard)
	})
}

func advanceClock(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestLongNamesNeedAGuardThatCanExpireThem(t *testing.T) {
	for name, disableExpiry := range map[string]func(*driverFixture, *fakeGuard){
		"without a guard":       func(_ *driverFixture, guard *fakeGuard) { guard.working.Store(false) },
		"with an inner mount":   func(fx *driverFixture, _ *fakeGuard) { fx.SetCanExpire(false) },
		"at the end of a lease": func(fx *driverFixture, _ *fakeGuard) { fx.grantLease(time.Second + GuardMargin) },
	} {
		runWithLongName(t, func(fx *driverFixture, _ *fakePruningKernel, guard *fakeGuard) {
			disableExpiry(fx, guard)
			advanceClock(time.Second)
			if fx.GrantLongName(fileF, nameA, fx.NameChanges()) {
				t.Errorf("a name became long %s", name)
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
		runWithLongName(t, func(fx *driverFixture, kernel *fakePruningKernel, _ *fakeGuard) {
			lock := make(chan struct{})
			defer close(lock)
			fx.fakeKernel.stuck["name 10 a"] = lock
			kernel.locked.Store(true)
			fx.SetCanExpire(!c.nested)

			fx.Hold(true, dirD)
			fx.Applied(removalChange(otherSession))
			advanceClock(EvictTimeout / 2)
			if c.returns {
				lock <- struct{}{}
			}
			advanceClock(time.Second)
			if notifies := fx.fakeKernel.takeNotifies(); slices.Contains(notifies, "expire") != c.expires ||
				fx.Acked().Has(5) != c.acked {
				t.Errorf("%+v: notifies %q, acknowledged %v", c, notifies, fx.Acked())
			}
		})
	}
}

func TestNewLeaseWaitsForLongNamesThatCannotBeExpired(t *testing.T) {
	runWithLongName(t, func(fx *driverFixture, kernel *fakePruningKernel, _ *fakeGuard) {
		kernel.locked.Store(true)
		fx.SetCanExpire(false)
		fx.SetLease(0)
		advanceClock(time.Minute)
		if fx.rejoins != 0 {
			t.Fatal("the mount asks for a lease although its kernel has a long name")
		}

		kernel.locked.Store(false)
		advanceClock(3 * time.Second)
		if fx.rejoins != 1 {
			t.Error("the long name was not ended")
		}
	})
}

func TestMarkOutlastsItsNameAndASuspension(t *testing.T) {
	runWithLongName(t, func(fx *driverFixture, kernel *fakePruningKernel, _ *fakeGuard) {
		fx.stoppedFor.Add(int64(time.Hour))
		advanceClock(LongValidity + IdleAfterMin)
		if !kernel.marks.Has(fileF) {
			t.Error("the mark has ended before its name")
		}

		advanceClock(LongValidity)
		if kernel.marks.Any() || len(kernel.marks.names) > 0 {
			t.Error("the mark has not ended")
		}
	})
}

func TestMarkStaysIfItsNameEscapesTheExpiry(t *testing.T) {
	for name, escapeExpiry := range map[string]func(*LongTTLDentryTable){
		"a rename":    func(marks *LongTTLDentryTable) { marks.Renamed(nameA, nameB, false) },
		"an exchange": func(marks *LongTTLDentryTable) { marks.Renamed(nameB, nameA, true) },
		"a new grant": func(marks *LongTTLDentryTable) { marks.set(fileF, nameB, 0) },
	} {
		var marks LongTTLDentryTable
		marks.set(fileF, nameA, 0)
		marks.beginEnding(marks.All())
		escapeExpiry(&marks)
		marks.finishEnding(fileF)
		if remaining := marks.beginEnding(marks.All()); len(remaining) != 1 || remaining[0].Name != nameB.Name {
			t.Errorf("after %s the long names are %v", name, remaining)
		}
	}
}
