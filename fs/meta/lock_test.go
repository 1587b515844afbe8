package meta

import (
	"errors"
	"slices"
	"testing"

	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/fs/lock"
	"dfs/net/fault"
)

// sessionProposer is a session that proposes ops.
type sessionProposer struct {
	*driveFixture
	session, seq uint64
}

// openSession opens a session for a peer.
func (d *driveFixture) openSession(session uint64, peer int) *sessionProposer {
	p := &sessionProposer{driveFixture: d, session: session}
	p.proposeBody(state.Encode(state.OpenSession{Peer: d.peers[peer], Incarnation: session}))
	return p
}

func (p *sessionProposer) proposeBody(body []byte) []byte {
	p.t.Helper()
	p.seq++
	return p.applyEntry(raft.Proposal{Session: p.session, Seq: p.seq, Low: p.seq, Body: body})[0]
}

func (p *sessionProposer) apply(op Op) (Result, error) {
	p.t.Helper()
	return DecodeResult(p.proposeBody(Encode(op)))
}

// lock requests the bytes [from, end) exclusively, as request from+1 of owner. queued says that the request waits.
func (p *sessionProposer) lock(ino Ino, owner, from, end uint64, wait bool) (queued bool, err error) {
	p.t.Helper()
	l := lock.Lock{Owner: lock.Owner{Session: 4711, ID: owner}, Write: true, From: from, End: end}
	r, err := p.apply(Lock{Ino: ino, Lock: l, Wait: wait, ID: from + 1})
	return r.More, err
}

func (p *sessionProposer) requireQueued(want bool) func(bool, error) {
	return func(got bool, err error) {
		p.t.Helper()
		if err != nil || got != want {
			p.t.Fatal(got, err)
		}
	}
}

func (p *sessionProposer) unlock(ino Ino, owner, from, end uint64) {
	p.t.Helper()
	if _, err := p.apply(Unlock{Ino: ino, Owner: owner, From: from, End: end}); err != nil {
		p.t.Fatal(err)
	}
}

func (d *driveFixture) locks(ino Ino) lock.Table {
	d.t.Helper()
	v := d.view()
	defer v.Close()
	t, err := v.Locks(ino)
	if err != nil {
		d.t.Fatal(err)
	}
	return t
}

// requireNoLocks fails the test if any key about locks is left.
func (d *driveFixture) requireNoLocks() {
	d.t.Helper()
	for k := range d.dumpKeys() {
		if k[1] == 'k' || k[1] == 'l' {
			d.t.Fatalf("%x is left", k)
		}
	}
}

func TestLocksConflictAndQueueAcrossSessions(t *testing.T) {
	d := newDrive(t, 3)
	f := d.createFile("f")
	a, b := d.openSession(10, 1), d.openSession(20, 2)
	a.requireQueued(false)(a.lock(f, 1, 0, 10, false))
	if c := d.lastChange(); !slices.Equal(c.Locked, []Ino{f}) || len(c.Attrs) > 0 {
		t.Fatalf("%+v", c)
	}

	if _, err := b.lock(f, 1, 5, 6, false); !errors.Is(err, fault.Locked) { // the same owner number in another session
		t.Fatal(err)
	}
	b.requireQueued(true)(b.lock(f, 1, 5, 6, true))
	a.unlock(f, 1, 0, 5)
	if table := d.locks(f); len(table.Held) != 1 ||
		table.Held[0].Owner != (lock.Owner{Session: 10, ID: 1}) || len(table.Waits) != 1 {
		t.Fatalf("%+v", table)
	}

	a.unlock(f, 1, 5, 10)
	if c := d.lastChange(); !slices.Equal(c.Woken, []GrantedLockWait{{20, 6}}) {
		t.Fatalf("%+v", c)
	}
	b.unlock(f, 1, 0, lock.EndOfAll)
	d.requireNoLocks()

	if _, err := a.lock(999, 1, 0, 1, false); !errors.Is(err, fault.Stale) {
		t.Fatal(err)
	}
	if _, err := a.lock(f, 1, 3, 3, false); !errors.Is(err, fault.Invalid) {
		t.Fatal(err)
	}
}

func TestCancelRemovesQueuedLockRequest(t *testing.T) {
	d := newDrive(t, 2)
	f := d.createFile("f")
	a := d.openSession(10, 1)
	a.requireQueued(false)(a.lock(f, 1, 0, 10, false))
	a.requireQueued(true)(a.lock(f, 2, 5, 6, true))
	for _, wasQueued := range []bool{true, false} {
		if r, err := a.apply(Unlock{Ino: f, Owner: 2, Cancel: 6}); err != nil || r.More != wasQueued {
			t.Fatal(r, err)
		}
	}
	a.unlock(f, 1, 0, lock.EndOfAll)
	d.requireNoLocks()
}

// A request that would finally wait for itself fails at once, across files and sessions.
func TestDeadlockIsDetectedAcrossFilesAndSessions(t *testing.T) {
	d := newDrive(t, 3)
	f, g, h := d.createFile("f"), d.createFile("g"), d.createFile("h")
	a, b := d.openSession(10, 1), d.openSession(20, 2)

	a.requireQueued(false)(a.lock(f, 1, 0, 10, false))
	b.requireQueued(false)(b.lock(g, 1, 0, 10, false))
	a.requireQueued(false)(a.lock(h, 3, 0, 10, false))

	a.requireQueued(true)(a.lock(g, 1, 5, 6, true))                          // a.1 waits for b.1
	b.requireQueued(true)(b.lock(h, 1, 5, 6, true))                          // b.1 waits for a.3
	if _, err := a.lock(f, 3, 2, 3, true); !errors.Is(err, fault.Deadlock) { // a.3 would wait for a.1
		t.Fatal(err)
	}
	if table := d.locks(f); len(table.Waits) != 0 {
		t.Fatalf("%+v", table)
	}

	a.requireQueued(true)(a.lock(f, 4, 2, 3, true)) // a.4 holds nothing, so there is no circle
	flock := Lock{Ino: f, Lock: lock.Lock{
		Owner: lock.Owner{ID: 5},
		Whole: true,
		Write: true,
		End:   lock.EndOfAll,
	}, Wait: true, ID: 9}
	a.requireQueued(false)(func() (bool, error) { r, err := a.apply(flock); return r.More, err }())
}

// The end of a session frees its locks for waiting requests, in as many ops as necessary.
func TestLocksEndWithTheirSession(t *testing.T) {
	d := newDrive(t, 3)
	a, b := d.openSession(10, 1), d.openSession(20, 2)
	var files []Ino
	for i := range 3 {
		f := d.createFile(string(rune('a' + i)))
		files = append(files, f)
		a.requireQueued(false)(a.lock(f, 1, 0, 10, false))
		a.requireQueued(true)(a.lock(f, 2, 0, 10, true))
		b.requireQueued(true)(b.lock(f, 1, 0, 1, true))
	}

	v := d.view()
	for session, want := range map[uint64][]uint64{10: {20, 20, 20}, 20: nil, 30: nil} {
		if waiters, err := v.WaitersFor(session); err != nil || !slices.Equal(waiters, want) {
			t.Errorf("%v wait for session %d, want %v, %v", waiters, session, want, err)
		}
	}
	v.Close()

	nextSession := d.openSession(11, 1) // the next incarnation of a
	if c := d.lastChange(); !slices.Equal(c.Woken, []GrantedLockWait{{20, 1}, {20, 1}, {20, 1}}) {
		t.Fatalf("%+v", c)
	}

	v = d.view()
	lockers, err := v.Lockers()
	inos, lockedErr := v.Locked(0, 10)
	v.Close()
	if err := errors.Join(err, lockedErr); err != nil || !slices.Equal(lockers, []uint64{20}) ||
		!slices.Equal(inos, files) {
		t.Fatal(lockers, inos, err)
	}

	if r, err := nextSession.apply(ReleaseEndedSessionLocks{Session: 20}); err != nil || r.More {
		t.Fatal(r, err)
	}
	d.requireNoLocks()
}

func TestManyLocksOfASessionEndInSteps(t *testing.T) {
	d := newDrive(t, 2)
	a := d.openSession(10, 1)
	for i := range 2000 {
		a.requireQueued(false)(a.lock(d.createFile(string(rune('a'+i%26))+string(rune('a'+i/26))), 1, 0, 1, false))
	}

	nextSession := d.openSession(11, 1)
	steps := 0
	for more := true; more; steps++ {
		r, err := nextSession.apply(ReleaseEndedSessionLocks{Session: 10})
		more = r.More
		if err != nil {
			t.Fatal(err)
		}
	}
	if steps < 2 {
		t.Errorf("%d steps are too few for this test", steps)
	}
	d.requireNoLocks()
}

func TestLocksAreBounded(t *testing.T) {
	d := newDrive(t, 2)
	f := d.createFile("f")
	a := d.openSession(10, 1)
	for i := range uint64(FileLocksMax) {
		a.requireQueued(false)(a.lock(f, 1, 3*i, 3*i+2, false))
	}

	before := d.dumpKeys()
	if _, err := a.lock(f, 1, 9000, 9001, false); !errors.Is(err, fault.TooManyLocks) {
		t.Fatal(err)
	}
	if _, err := a.apply(Unlock{Ino: f, Owner: 1, From: 0, End: 1}); err != nil {
		t.Fatal(err)
	}
	a.requireQueued(false)(a.lock(f, 1, 0, 1, false))
	if after := d.dumpKeys(); len(after) != len(before) {
		t.Fatal("a refused lock changed the table")
	}

	a.unlock(f, 1, 0, lock.EndOfAll)
	d.requireNoLocks()
}

// Reaping a file removes its locks.
func TestReapingFileRemovesItsLocks(t *testing.T) {
	d := newDrive(t, 2)
	f := d.createFile("f")
	a := d.openSession(10, 1)
	a.requireQueued(false)(a.lock(f, 1, 0, 10, false))
	d.mustApply(Unlink{Dir: Root, Name: "f"})
	a.requireQueued(false)(a.lock(f, 1, 10, 20, false)) // the file is still open
	d.mustApply(ReapOrphans{Inos: []Ino{f}})
	d.requireNoLocks()
	a.unlock(f, 1, 0, lock.EndOfAll)
	d.requireNoLocks()
}
