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

// removal is the change that removes nameA of fileF.
func removal(session uint64) meta.Change {
	c := create(5, session, nameA.Name)
	c.Names[0].Child = fileF
	return c
}

func TestNameThatMayHaveChangedStaysShort(t *testing.T) {
	for what, meanwhile := range map[string]func(*Core){
		"a change":          func(m *Core) { m.Apply(removal(other)) },
		"a running request": func(m *Core) { m.BeginNameChange(nameA) },
		"a request under a delegation": func(m *Core) {
			m.BeginNameChange(nameA)
			m.EndNameChange(nameA)
		},
	} {
		m := leased(me, 4)
		changes := m.NameChanges()
		meanwhile(m)
		if m.GrantLongName(fileF, nameA, changes, 0) || m.marks.Any() {
			t.Errorf("the name became long after %s", what)
		}
	}
}

func TestWhichChangesOfALongNameNeedANotify(t *testing.T) {
	for _, c := range []struct {
		what           string
		session        uint64
		local, batched bool
		requested      meta.NameInDir
		notified       bool
	}{
		{"another holder's change", other, true, true, nameA, true},
		{"this holder's change", me, true, true, nameB, false},
		{"the change that the kernel has asked for", me, false, false, nameA, false},
		{"an own change beside a request", me, false, false, nameB, true},
		{"the same under a delegation", me, true, false, nameB, true},
	} {
		m := leased(me, 4)
		m.GrantLongName(fileF, nameA, 0, 0)
		m.Hold(dirD)
		m.RecordCachedName(dirD, NameValidity)
		m.BeginNameChange(c.requested)

		change := removal(c.session)
		change.Local = c.local
		change.Batched = c.batched
		m.Apply(change)
		if blocked := finish(m, dirD); (len(blocked) > 0) != c.notified || m.Acked().Has(5) == c.notified {
			t.Errorf("%s: notifies %v, acknowledged %v", c.what, blocked, m.Acked())
		}
	}
}

// This mount has removed a long name, but its kernel does not have the reply yet. Another mount creates that name.
func TestChangeEvictsTheFileOfAnUnansweredRequest(t *testing.T) {
	for _, delegated := range []bool{false, true} {
		m := leased(me, 4)
		m.GrantLongName(fileF, nameA, 0, 0)
		m.BeginNameChange(nameA)
		m.Hold(dirD)
		m.Apply(removal(me))
		later := create(6, other, nameA.Name)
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

// pruner is a fake PruningKernel whose files are all in use.
type pruner struct {
	*kernel
	marks  LongTTLDentryTable
	locked atomic.Bool // Shorten fails
}

func (p *pruner) UseLongNames(LongTTLDentryGranter) *LongTTLDentryTable { return &p.marks }
func (p *pruner) Prune(meta.Ino)                                        {}
func (p *pruner) ShortenName(meta.NameChange) bool                      { return !p.locked.Load() }

// withLongName runs test with a guarded driver whose kernel has the long name nameA of fileF.
func withLongName(t *testing.T, test func(*bench, *pruner, *guard)) {
	drive(t, Options{}, true, func(b *bench) {
		p := &pruner{kernel: b.k}
		g := &guard{}
		g.working.Store(true)
		b.Attach(p, true, g)
		b.lease(24 * time.Hour)
		if !b.GrantLongName(fileF, nameA, b.NameChanges()) {
			t.Fatal("the name stays short")
		}
		test(b, p, g)
	})
}

func idleFor(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestLongNamesNeedAGuardThatCanExpireThem(t *testing.T) {
	for what, spoil := range map[string]func(*bench, *guard){
		"without a guard":       func(_ *bench, g *guard) { g.working.Store(false) },
		"with an inner mount":   func(b *bench, _ *guard) { b.SetCanExpire(false) },
		"at the end of a lease": func(b *bench, _ *guard) { b.lease(time.Second + GuardMargin) },
	} {
		withLongName(t, func(b *bench, _ *pruner, g *guard) {
			spoil(b, g)
			idleFor(time.Second)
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
		withLongName(t, func(b *bench, p *pruner, _ *guard) {
			lock := make(chan struct{})
			defer close(lock)
			b.k.stuck["name 10 a"] = lock
			p.locked.Store(true)
			b.SetCanExpire(!c.nested)

			b.Hold(true, dirD)
			b.Applied(removal(other))
			idleFor(EvictTimeout / 2)
			if c.returns {
				lock <- struct{}{}
			}
			idleFor(time.Second)
			if told := b.k.heard(); slices.Contains(told, "expire") != c.expires || b.Acked().Has(5) != c.acked {
				t.Errorf("%+v: notifies %q, acknowledged %v", c, told, b.Acked())
			}
		})
	}
}

func TestNewLeaseWaitsForLongNamesThatCannotBeExpired(t *testing.T) {
	withLongName(t, func(b *bench, p *pruner, _ *guard) {
		p.locked.Store(true)
		b.SetCanExpire(false)
		b.SetLease(0)
		idleFor(time.Minute)
		if b.rejoins != 0 {
			t.Fatal("the mount asks for a lease although its kernel has a long name")
		}

		p.locked.Store(false)
		idleFor(3 * time.Second)
		if b.rejoins != 1 {
			t.Error("the long name was not ended")
		}
	})
}

func TestMarkOutlastsItsNameAndASuspension(t *testing.T) {
	withLongName(t, func(b *bench, p *pruner, _ *guard) {
		b.away.Add(int64(time.Hour))
		idleFor(LongValidity + IdleAfterMin)
		if !p.marks.Has(fileF) {
			t.Error("the mark has ended before its name")
		}
		idleFor(LongValidity)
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
