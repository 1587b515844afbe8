package plane

import (
	"fmt"
	"slices"

	"dfs/net/fault"
	"dfs/net/wire"
)

const keySemaphore = 'w' // 03 'w' name

// Semaphore has permits, the sessions that hold some, and those that wait for some, first come first served. The number
// of free permits is Permits less the held ones, and never negative.
type Semaphore struct {
	Name    string
	Permits uint64
	Binary  bool // it always has one permit
	Holders []Claimant
	Waiters []Claimant
}

// Claimant holds permits of a semaphore, or waits for them.
type Claimant struct {
	Session uint64
	Ask     uint64 // the client's number for its wait: a Wait with the same number is a repetition
	Permits uint64
	Token   uint64 // of a holder: it grows with every grant in the cluster
}

func (c *Claimant) fields(f *wire.FieldCodec) {
	wire.Uints(f, &c.Session)
	wire.Uints(f, &c.Ask)
	wire.Uints(f, &c.Permits)
	wire.Uints(f, &c.Token)
}

func (s *Semaphore) fields(f *wire.FieldCodec) {
	wire.String(f, &s.Name, NameMax)
	wire.Uints(f, &s.Permits)
	wire.Bools(f, &s.Binary)
	for _, l := range []*[]Claimant{&s.Holders, &s.Waiters} {
		wire.List(f, l, HoldersMax, func(c *Claimant) { c.fields(f) })
	}
}

// Free returns the number of free permits.
func (s *Semaphore) Free() uint64 {
	free := s.Permits
	for _, h := range s.Holders {
		free -= h.Permits
	}
	return free
}

// CreateSemaphore makes a semaphore. If it exists with the same permits, the Outcome is Repeat.
type CreateSemaphore struct {
	Name    string
	Permits uint64
	Binary  bool
}

func (o *CreateSemaphore) fields(f *wire.FieldCodec) {
	wire.String(f, &o.Name, NameMax+1)
	wire.Uints(f, &o.Permits)
	wire.Bools(f, &o.Binary)
}

func (o *CreateSemaphore) check() error {
	if o.Permits > PermitsMax || (o.Binary && o.Permits > 1) {
		return fault.New("semaphore", fault.Invalid, "0 to %d permits, a binary one at most 1", PermitsMax)
	}
	return checkName("semaphore", o.Name)
}

func (o *CreateSemaphore) apply(m *stateMutator) (Result, error) {
	var s Semaphore
	if m.load(key(keySemaphore, o.Name), &s) {
		if s.Binary == o.Binary && s.Permits == o.Permits {
			return Result{Outcome: Repeat}, nil
		}
		return Result{}, fault.New("semaphore", fault.Exist, "%s, with %d permits", o.Name, s.Permits)
	}

	c := m.counters()
	if c.Semaphores >= SemaphoresMax {
		return Result{}, limitError("semaphore", SemaphoresMax, "semaphores")
	}
	c.Semaphores++
	m.saveSemaphore(&Semaphore{Name: o.Name, Permits: o.Permits, Binary: o.Binary})
	return Result{}, nil
}

// DeleteSemaphore removes a semaphore. fault.Conflict: it is held or waited for, and Force is not set.
type DeleteSemaphore struct {
	Name  string
	Force bool
}

func (o *DeleteSemaphore) fields(f *wire.FieldCodec) {
	wire.String(f, &o.Name, NameMax)
	wire.Bools(f, &o.Force)
}

func (o *DeleteSemaphore) check() error { return checkReference("semaphore", o.Name) }

func (o *DeleteSemaphore) apply(m *stateMutator) (Result, error) {
	sem, err := m.loadSemaphore(o.Name)
	if err != nil {
		return Result{}, err
	}
	if n := len(sem.Holders) + len(sem.Waiters); n > 0 && !o.Force {
		return Result{}, fault.New("semaphore", fault.Conflict, "%s is held by %d and waited for by %d", o.Name,
			len(sem.Holders), len(sem.Waiters))
	}

	for _, c := range slices.Concat(sem.Holders, sem.Waiters) {
		m.removeOwned(c.Session, keySemaphore, o.Name)
	}
	m.counters().Semaphores--
	m.delete(key(keySemaphore, o.Name))
	m.notifyTopic(TopicSemaphore(o.Name))
	return Result{}, nil
}

// Wait requests permits. Result: Outcome Done, and ID is the token; or Outcome Waits, and the topic of the semaphore
// reports changes. With Try, a request that would wait is fault.Refused. With Avoid, so is one that would close a cycle
// of waits.
type Wait struct {
	Name    string
	Session uint64
	Ask     uint64
	Permits uint64
	Try     bool
	Avoid   bool
}

func (o *Wait) fields(f *wire.FieldCodec) {
	wire.String(f, &o.Name, NameMax)
	wire.Uints(f, &o.Session)
	wire.Uints(f, &o.Ask)
	wire.Uints(f, &o.Permits)
	wire.Bools(f, &o.Try, &o.Avoid)
}

func (o *Wait) check() error {
	if o.Permits == 0 || o.Permits > PermitsMax {
		return fault.New("semaphore", fault.Invalid, "1 to %d permits", PermitsMax)
	}
	return checkReference("semaphore", o.Name)
}

func (o *Wait) apply(m *stateMutator) (Result, error) {
	sem, err := m.loadSemaphore(o.Name)
	if err != nil {
		return Result{}, err
	}

	// A repetition after a lost answer finds its own grant, or its place in the queue.
	if i := findClaimant(sem.Holders, o.Session, o.Ask); i >= 0 {
		return Result{ID: sem.Holders[i].Token}, nil
	}
	if findClaimant(sem.Waiters, o.Session, o.Ask) >= 0 {
		return Result{Outcome: Waits}, nil
	}

	session, err := m.loadSession(o.Session)
	if err != nil {
		return Result{}, err
	}
	if slices.Contains(session.CancelledWaits, o.Ask) {
		return Result{}, fault.New("semaphore", fault.Stale, "the wait for %s was taken back", o.Name)
	}

	if o.Permits > sem.Permits && sem.Binary {
		return Result{}, fault.New("semaphore", fault.Refused, "%s is binary: it never has %d permits", o.Name,
			o.Permits)
	}
	if len(sem.Holders) >= HoldersMax || len(sem.Waiters) >= HoldersMax {
		return Result{}, limitError("semaphore", HoldersMax, "who hold one semaphore, and as many who wait")
	}

	grantable := len(sem.Waiters) == 0 && o.Permits <= sem.Free()
	if !grantable && o.Try {
		return Result{}, fault.New("semaphore", fault.Refused, "%s has %d free permits, and %d wait", o.Name,
			sem.Free(), len(sem.Waiters))
	}

	if err := m.addOwned(o.Session, keySemaphore, o.Name); err != nil {
		return Result{}, err
	}

	// Every request joins the queue first, so it cannot overtake earlier waiters.
	sem.Waiters = append(sem.Waiters, Claimant{Session: o.Session, Ask: o.Ask, Permits: o.Permits})
	m.admitWaiters(&sem)
	m.saveSemaphore(&sem)
	if i := findClaimant(sem.Holders, o.Session, o.Ask); i >= 0 {
		return Result{ID: sem.Holders[i].Token}, nil
	}

	// The cycle is visible only once the wait is stored. The error then undoes the whole op.
	if o.Avoid {
		if cycle := m.cycleOf(o.Session); len(cycle) > 0 {
			return Result{}, deadlockError(cycle)
		}
	}
	return Result{Outcome: Waits}, nil
}

// CancelWait cancels a wait for good: if the Wait arrives later, it is refused (fault.Stale). Result: Outcome Done, and
// ID is the token, if it was granted before; otherwise Outcome Waits.
type CancelWait struct {
	Name         string
	Session, Ask uint64
}

func (o *CancelWait) fields(f *wire.FieldCodec) {
	wire.String(f, &o.Name, NameMax)
	wire.Uints(f, &o.Session)
	wire.Uints(f, &o.Ask)
}

func (o *CancelWait) check() error { return checkReference("semaphore", o.Name) }

func (o *CancelWait) apply(m *stateMutator) (Result, error) {
	sem, err := m.loadSemaphore(o.Name)
	if err != nil {
		return Result{}, err
	}
	if i := findClaimant(sem.Holders, o.Session, o.Ask); i >= 0 {
		return Result{ID: sem.Holders[i].Token}, nil
	}

	m.recordCancelledWait(o.Session, o.Ask)
	if i := findClaimant(sem.Waiters, o.Session, o.Ask); i >= 0 {
		sem.Waiters = slices.Delete(sem.Waiters, i, i+1)
		m.admitAndSave(&sem, o.Session)
	}
	return Result{Outcome: Waits}, nil
}

// Signal gives back a grant. fault.Stale: the grant with this token has ended or never existed. Without a token it adds
// new permits, like the V operation of a producer.
type Signal struct {
	Name    string
	Token   uint64
	Permits uint64 // number of permits to add without a token
}

func (o *Signal) fields(f *wire.FieldCodec) {
	wire.String(f, &o.Name, NameMax)
	wire.Uints(f, &o.Token)
	wire.Uints(f, &o.Permits)
}

func (o *Signal) check() error {
	if o.Permits > PermitsMax {
		return fault.New("semaphore", fault.Invalid, "at most %d permits", PermitsMax)
	}
	return checkReference("semaphore", o.Name)
}

func (o *Signal) apply(m *stateMutator) (Result, error) {
	sem, err := m.loadSemaphore(o.Name)
	if err != nil {
		return Result{}, err
	}

	if o.Token == 0 {
		if (sem.Binary && sem.Permits+o.Permits > 1) || sem.Permits+o.Permits > PermitsMax {
			return Result{}, fault.New("semaphore", fault.Quota, "%s has %d permits, and takes no more", o.Name,
				sem.Permits)
		}
		sem.Permits += o.Permits
		m.admitAndSave(&sem, 0)
		return Result{Count: int64(sem.Free())}, nil
	}
	i := slices.IndexFunc(sem.Holders, func(c Claimant) bool { return c.Token == o.Token })
	if i < 0 {
		return Result{}, fault.New("semaphore", fault.Stale, "the grant %d of %s is over", o.Token, o.Name)
	}

	session := sem.Holders[i].Session
	sem.Holders = slices.Delete(sem.Holders, i, i+1)
	m.admitAndSave(&sem, session)
	return Result{Count: int64(sem.Free())}, nil
}

// UseUp ends a grant and removes its permits, as a consumer does: only a Signal brings them back. fault.Stale: the
// grant is over.
type UseUp struct {
	Name  string
	Token uint64
}

func (o *UseUp) fields(f *wire.FieldCodec) {
	wire.String(f, &o.Name, NameMax)
	wire.Uints(f, &o.Token)
}

func (o *UseUp) check() error { return checkReference("semaphore", o.Name) }

func (o *UseUp) apply(m *stateMutator) (Result, error) {
	sem, err := m.loadSemaphore(o.Name)
	if err != nil {
		return Result{}, err
	}
	i := slices.IndexFunc(sem.Holders, func(c Claimant) bool { return c.Token == o.Token })
	if i < 0 {
		return Result{}, fault.New("semaphore", fault.Stale, "the grant %d of %s is over", o.Token, o.Name)
	}

	holder := sem.Holders[i]
	sem.Permits -= holder.Permits
	sem.Holders = slices.Delete(sem.Holders, i, i+1)
	m.admitAndSave(&sem, holder.Session)
	return Result{Count: int64(sem.Free())}, nil
}

func (m *stateMutator) loadSemaphore(name string) (s Semaphore, err error) {
	if !m.load(key(keySemaphore, name), &s) {
		return s, fault.New("semaphore", fault.NotExist, "%s", name)
	}
	return s, nil
}

func (m *stateMutator) saveSemaphore(s *Semaphore) {
	s.assertValid()
	m.save(key(keySemaphore, s.Name), s)
}

// admitAndSave updates the semaphore after a change of holders or waiters. The session may have nothing left there.
func (m *stateMutator) admitAndSave(s *Semaphore, session uint64) {
	m.admitWaiters(s)
	if !slices.ContainsFunc(slices.Concat(s.Holders, s.Waiters), func(c Claimant) bool {
		return c.Session == session
	}) {
		m.removeOwned(session, keySemaphore, s.Name)
	}
	m.saveSemaphore(s)
}

// admitWaiters grants free permits to waiting sessions in order.
func (m *stateMutator) admitWaiters(s *Semaphore) {
	for len(s.Waiters) > 0 && s.Waiters[0].Permits <= s.Free() && len(s.Holders) < HoldersMax {
		waiter := s.Waiters[0]
		waiter.Token = m.nextToken()
		s.Waiters = slices.Delete(s.Waiters, 0, 1)
		s.Holders = append(s.Holders, waiter)
	}
	m.notifyTopic(TopicSemaphore(s.Name))
}

// leaveSemaphore removes a session from a semaphore.
func (m *stateMutator) leaveSemaphore(name string, session uint64) {
	s, err := m.loadSemaphore(name)
	if err != nil {
		return
	}
	ofSession := func(c Claimant) bool { return c.Session == session }
	s.Holders = slices.DeleteFunc(s.Holders, ofSession)
	s.Waiters = slices.DeleteFunc(s.Waiters, ofSession)
	m.admitAndSave(&s, session)
}

// isGrantValid reports whether the grant with a token is still valid.
func (m *stateMutator) isGrantValid(name string, token uint64) bool {
	s, err := m.loadSemaphore(name)
	return err == nil && token != 0 && slices.ContainsFunc(s.Holders, func(c Claimant) bool { return c.Token == token })
}

// assertValid panics if more permits are held than exist. That would be a bug in this package.
func (s *Semaphore) assertValid() {
	held := uint64(0)
	for _, h := range s.Holders {
		held += h.Permits
	}
	if held > s.Permits {
		panic(fmt.Sprintf("semaphore %s: %d of %d permits are held", s.Name, held, s.Permits))
	}
}

func findClaimant(claimants []Claimant, session, waitID uint64) int {
	return slices.IndexFunc(claimants, func(c Claimant) bool { return c.Session == session && c.Ask == waitID })
}
