// Package banker avoids deadlocks by Dijkstra's banker's algorithm for several types of resources, and detects
// deadlocks in systems that do not avoid them.
//
// Every process registers a claim: the most that it will ever hold. A request beyond the claim is an error. A request
// for more than is available waits. Any other request is granted if the state stays safe, and denied otherwise. A state
// is safe if there is an order in which every process can get all it may still need and finish. Such safe sequences are
// not unique: verify them, never compare them. An unsafe state is not yet a deadlock.
//
// After every release the waiting requests are examined again, in the order of their arrival. A request may overtake
// earlier ones, because they may wait for the very units that its process holds. But new processes must not starve a
// waiting request. So once a request has been overtaken MaxOvertakes times by processes that held nothing, only
// processes that already hold something may overtake it.
//
// A Bank is deterministic and not safe for concurrent use.
package banker

import (
	"errors"
	"fmt"
	"slices"
)

// Limits of a Bank.
const (
	MaxTypes     = 64
	MaxProcesses = 10_000
	MaxUnits     = 1_000_000_000_000 // of one type
	MaxOvertakes = 16
)

// The errors of all operations.
var (
	ErrShape   = errors.New("banker: wrong number of resource types, or a number out of range")
	ErrKnown   = errors.New("banker: the process is registered already")
	ErrUnknown = errors.New("banker: the process is not registered")
	ErrClaim   = errors.New("banker: the claim exceeds what there is in all")
	ErrHeld    = errors.New("banker: more is allocated than claimed or available")
	ErrNeed    = errors.New("banker: the request exceeds the claim")
	ErrNotHeld = errors.New("banker: more is released than held")
	ErrWaiting = errors.New("banker: the process waits for an earlier request")
	ErrTooMany = errors.New("banker: too many processes")
)

// Outcome is the result of a request.
type Outcome uint8

// The outcomes of a request.
const (
	Granted Outcome = iota + 1
	Waits           // until enough is released
	Denied          // it would make the state unsafe; nothing has changed, and the process may ask again
)

func (o Outcome) String() string {
	switch o {
	case Granted:
		return "granted"
	case Waits:
		return "waits"
	case Denied:
		return "denied"
	}
	return fmt.Sprintf("outcome %d", uint8(o))
}

// Process is a registered process.
type Process struct {
	ID        string
	Max       []int64
	Allocated []int64
}

// Need returns the most that p may still request.
func (p Process) Need() []int64 { return minus(p.Max, p.Allocated) }

// Request is a waiting request.
type Request struct {
	ID        string
	Want      []int64
	Overtaken int // grants, while it waited, to processes that held nothing
}

// Bank holds the resources.
type Bank struct {
	total, available []int64
	processes        []Process // in order of registration
	waitingRequests  []Request // in order of arrival
}

// New makes a bank with total units of each type.
func New(total []int64) (*Bank, error) {
	if len(total) == 0 || len(total) > MaxTypes || !allSatisfy(total, func(n int64) bool {
		return n >= 0 && n <= MaxUnits
	}) {
		return nil, ErrShape
	}
	return &Bank{total: slices.Clone(total), available: slices.Clone(total)}, nil
}

// isValidVector reports whether v has a valid number for each type.
func (b *Bank) isValidVector(v []int64) bool {
	return len(v) == len(b.total) && allSatisfy(v, func(n int64) bool { return n >= 0 && n <= MaxUnits })
}

func (b *Bank) processIndex(id string) int {
	return slices.IndexFunc(b.processes, func(p Process) bool { return p.ID == id })
}

func (b *Bank) waitingIndex(id string) int {
	return slices.IndexFunc(b.waitingRequests, func(r Request) bool { return r.ID == id })
}

// Register admits a process with its claim and its first allocation. ErrClaim means that the claim exceeds the total. A
// first allocation may make the state unsafe: then nothing is granted until it is safe again.
func (b *Bank) Register(id string, claim, allocated []int64) error {
	switch {
	case !b.isValidVector(claim) || !b.isValidVector(allocated):
		return ErrShape
	case b.processIndex(id) >= 0:
		return ErrKnown
	case len(b.processes) == MaxProcesses:
		return ErrTooMany
	case !allAtMost(claim, b.total):
		return ErrClaim
	case !allAtMost(allocated, claim) || !allAtMost(allocated, b.available):
		return ErrHeld
	}
	b.processes = append(b.processes, Process{id, slices.Clone(claim), slices.Clone(allocated)})
	b.available = minus(b.available, allocated)
	return nil
}

// Request asks for more units. ErrNeed means that they exceed the claim. A process whose request waits cannot request
// more until it is granted or cancelled.
func (b *Bank) Request(id string, want []int64) (Outcome, error) {
	i := b.processIndex(id)
	switch {
	case i < 0:
		return 0, ErrUnknown
	case !b.isValidVector(want):
		return 0, ErrShape
	case b.waitingIndex(id) >= 0:
		return 0, ErrWaiting
	case !allAtMost(want, b.processes[i].Need()):
		return 0, ErrNeed
	case !allAtMost(want, b.available):
		b.waitingRequests = append(b.waitingRequests, Request{ID: id, Want: slices.Clone(want)})
		return Waits, nil
	case b.mustQueue(i, len(b.waitingRequests)):
		b.waitingRequests = append(b.waitingRequests, Request{ID: id, Want: slices.Clone(want)})
		return Waits, nil
	case !b.grantIfSafe(i, want):
		return Denied, nil
	}

	b.countOvertake(i, want, len(b.waitingRequests))
	return Granted, nil
}

// mustQueue reports whether process i may not overtake the first n waiting requests.
func (b *Bank) mustQueue(i, n int) bool {
	return isZero(b.processes[i].Allocated) && slices.ContainsFunc(b.waitingRequests[:n], func(r Request) bool {
		return r.Overtaken >= MaxOvertakes
	})
}

// countOvertake counts a grant to a process that held nothing, against the first n waiting requests.
func (b *Bank) countOvertake(i int, want []int64, n int) {
	// The grant is already in Allocated, so the two are equal only if the process held nothing before.
	if slices.Equal(b.processes[i].Allocated, want) {
		for k := range n {
			b.waitingRequests[k].Overtaken++
		}
	}
}

// grantIfSafe grants want to process i if the state stays safe.
func (b *Bank) grantIfSafe(i int, want []int64) bool {
	p := &b.processes[i]
	available := b.available
	allocated := p.Allocated
	b.available = minus(available, want)
	p.Allocated = plus(allocated, want)
	if _, safe := b.Safe(); safe {
		return true
	}
	b.available = available
	p.Allocated = allocated
	return false
}

// Release gives back units. It returns the waiting requests that this grants, in order.
func (b *Bank) Release(id string, units []int64) ([]Request, error) {
	i := b.processIndex(id)
	switch {
	case i < 0:
		return nil, ErrUnknown
	case !b.isValidVector(units):
		return nil, ErrShape
	case !allAtMost(units, b.processes[i].Allocated):
		return nil, ErrNotHeld
	}
	b.processes[i].Allocated = minus(b.processes[i].Allocated, units)
	b.available = plus(b.available, units)
	return b.grantWaiting(), nil
}

// Exit releases everything that a process holds, and removes the process and its waiting request. It returns the
// waiting requests that this grants.
func (b *Bank) Exit(id string) ([]Request, error) {
	i := b.processIndex(id)
	if i < 0 {
		return nil, ErrUnknown
	}
	b.available = plus(b.available, b.processes[i].Allocated)
	b.processes = slices.Delete(b.processes, i, i+1)
	if w := b.waitingIndex(id); w >= 0 {
		b.waitingRequests = slices.Delete(b.waitingRequests, w, w+1)
	}
	return b.grantWaiting(), nil
}

// Cancel removes a waiting request. It returns the waiting requests that this grants: the cancelled one may have held
// them up.
func (b *Bank) Cancel(id string) ([]Request, error) {
	w := b.waitingIndex(id)
	if w < 0 {
		return nil, ErrUnknown
	}
	b.waitingRequests = slices.Delete(b.waitingRequests, w, w+1)
	return b.grantWaiting(), nil
}

// grantWaiting examines the waiting requests in order, and starts again after each grant.
func (b *Bank) grantWaiting() (granted []Request) {
	for k := 0; k < len(b.waitingRequests); k++ {
		r := b.waitingRequests[k]
		i := b.processIndex(r.ID)
		if !allAtMost(r.Want, b.available) || b.mustQueue(i, k) || !b.grantIfSafe(i, r.Want) {
			continue
		}
		b.countOvertake(i, r.Want, k)
		b.waitingRequests = slices.Delete(b.waitingRequests, k, k+1)
		granted = append(granted, r)
		k = -1
	}
	return granted
}

// Safe returns a safe sequence and true, or nil and false if the state is unsafe.
func (b *Bank) Safe() ([]string, bool) {
	order := []string{}
	if !b.Check(func(id string, _ []int64) { order = append(order, id) }) {
		return nil, false
	}
	return order, true
}

// Check runs the safety algorithm and reports whether the state is safe. It calls finish for each process that can
// finish, in order, with the units that are free after that. work is valid during the call only.
func (b *Bank) Check(finish func(id string, work []int64)) bool {
	work := slices.Clone(b.available)
	done := make([]bool, len(b.processes))
	for progress := true; progress; {
		progress = false
		for i, p := range b.processes {
			if !done[i] && canFinish(p, work) {
				addInto(work, p.Allocated)
				done[i] = true
				progress = true
				finish(p.ID, work)
			}
		}
	}
	return !slices.Contains(done, false)
}

// Pretend returns a copy of the bank in which a process has got want, safe or not: the state that Request checks. It
// returns nil if the process is unknown, or if want exceeds its need or the available units.
func (b *Bank) Pretend(id string, want []int64) *Bank {
	i := b.processIndex(id)
	if i < 0 || !b.isValidVector(want) || !allAtMost(want, b.processes[i].Need()) || !allAtMost(want, b.available) {
		return nil
	}
	c := b.Clone()
	c.available = minus(c.available, want)
	c.processes[i].Allocated = plus(c.processes[i].Allocated, want)
	return c
}

// Verify returns an error unless order is a safe sequence: it has every process once, and each can get all it needs
// when its turn comes.
func (b *Bank) Verify(order []string) error {
	work := slices.Clone(b.available)
	seen := map[string]bool{}
	for _, id := range order {
		i := b.processIndex(id)
		switch {
		case i < 0:
			return fmt.Errorf("%w: %s", ErrUnknown, id)
		case seen[id]:
			return fmt.Errorf("banker: %s is in the sequence twice", id)
		case !canFinish(b.processes[i], work):
			return fmt.Errorf("banker: %s needs %v, and %v is available by then", id, b.processes[i].Need(), work)
		}
		seen[id] = true
		addInto(work, b.processes[i].Allocated)
	}

	if len(order) != len(b.processes) {
		return fmt.Errorf("banker: %d of %d processes are in the sequence", len(order), len(b.processes))
	}
	return nil
}

// Total returns the units of each type.
func (b *Bank) Total() []int64 { return slices.Clone(b.total) }

// Available returns the units of each type that no process holds.
func (b *Bank) Available() []int64 { return slices.Clone(b.available) }

// Waiting returns the waiting requests in order of arrival.
func (b *Bank) Waiting() []Request { return slices.Clone(b.waitingRequests) }

// Processes returns the processes in order of registration.
func (b *Bank) Processes() []Process {
	ps := make([]Process, len(b.processes))
	for i, p := range b.processes {
		ps[i] = Process{p.ID, slices.Clone(p.Max), slices.Clone(p.Allocated)}
	}
	return ps
}

// canFinish reports whether work covers the need of p.
func canFinish(p Process, work []int64) bool {
	for k := range work {
		if p.Max[k]-p.Allocated[k] > work[k] {
			return false
		}
	}
	return true
}

func allAtMost(a, b []int64) bool {
	for k := range a {
		if a[k] > b[k] {
			return false
		}
	}
	return true
}

func allSatisfy(v []int64, pred func(int64) bool) bool {
	return !slices.ContainsFunc(v, func(n int64) bool { return !pred(n) })
}

func isZero(v []int64) bool { return allSatisfy(v, func(n int64) bool { return n == 0 }) }

func addInto(to, v []int64) {
	for k := range v {
		to[k] += v[k]
	}
}

func plus(a, b []int64) []int64 {
	sum := slices.Clone(a)
	addInto(sum, b)
	return sum
}

func minus(a, b []int64) []int64 {
	difference := slices.Clone(a)
	for k := range b {
		difference[k] -= b[k]
	}
	return difference
}
