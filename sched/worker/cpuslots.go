package worker

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"dfs/net/clock"
	"dfs/osmodel/cpu/discipline"
	"dfs/sched/plane"
	"dfs/sched/runqueue"
)

// cpuSlotScheduler shares the CPU slots of this peer among its attempts. The cluster's scheduling discipline decides
// which attempt gets a slot next. A turn is the time for which an attempt has a slot. With a discipline such as round
// robin, a turn lasts one time slice, and the attempt is frozen between its turns. Without time slices, an attempt
// keeps its slot until it ends. Safe for concurrent use.
type cpuSlotScheduler struct {
	queue *runqueue.Queue

	mu       sync.Mutex
	schedule plane.Schedule
	byJobID  map[string]*attemptCPUSlotState
	halted   bool
	changed  clock.ChangeBroadcaster // an attempt joins or the discipline changes

	slotCount, slotsInUse int
	nextWaits             bool // the next attempt has left the queue, and waits for further slots
	slotsChanged          clock.ChangeBroadcaster
}

// attemptCPUSlotState is the scheduling state of one attempt.
type attemptCPUSlotState struct {
	firstSlot chan struct{} // closed when the attempt first gets a slot
	done      chan struct{} // closed when the attempt has ended
	width     int           // slots that it needs at once

	mu            sync.Mutex
	proc          Process // nil until the program has started
	cpuCharged    time.Duration
	stoppedByUser bool // it stays frozen even during its turn
	halted        bool // frozen by halt, because the session may expire
	condemned     bool // it is being killed, and stays halted
	hasSlot       bool // the attempt has a slot now
	terminating   bool // the program got TERM, and may use the CPU until it ends
	gaveUpWaiting bool // the attempt has stopped waiting for its first turn
}

func newCPUSlotScheduler() *cpuSlotScheduler {
	q, err := runqueue.New(runqueue.Options{})
	if err != nil {
		panic(err) // the zero value is valid
	}
	return &cpuSlotScheduler{queue: q, byJobID: map[string]*attemptCPUSlotState{}}
}

// setDiscipline changes the discipline.
func (c *cpuSlotScheduler) setDiscipline(s plane.Schedule) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.schedule.Discipline == s.Discipline && c.schedule.Quantum == s.Quantum && c.schedule.Aging == s.Aging {
		return nil
	}

	ms := int64(time.Millisecond) // a tick of the queue
	opts := discipline.Options{Name: discipline.Name(s.Discipline), Aging: s.Aging / ms}
	if s.TimeSliced() { // other disciplines get no quantum, or tasks of equal priority would take turns
		opts.Quantum = max(1, s.Quantum/ms)
		opts.Boost = boostQuanta * s.Quantum / ms
	}
	if err := c.queue.Switch(opts); err != nil {
		return err
	}

	c.schedule = s
	c.notifyLocked()
	return nil
}

const boostQuanta = 100 // mlfq: quanta between moves of all tasks to the top

func (c *cpuSlotScheduler) notifyLocked() {
	c.changed.Send()
}

// awaitSlot queues an attempt for a slot. It returns when the attempt may start, or when ctx has ended.
//
// This peer may have taken the task in advance, and the task before it may turn out to be long. Without time slices,
// the new attempt would wait for that task's end, although another peer may be idle. So in that case awaitSlot waits at
// most giveBackAfter. Then it sets attemptCPUSlotState.gaveUpWaiting, and the caller gives the task back to the
// cluster.
func (c *cpuSlotScheduler) awaitSlot(ctx context.Context, id string, task plane.Task) (*attemptCPUSlotState, error) {
	state := &attemptCPUSlotState{
		firstSlot: make(chan struct{}),
		done:      make(chan struct{}),
		width:     int(task.Needs().CPUs),
	}
	c.mu.Lock()
	state.halted = c.halted

	if state.width == 0 { // a task with a terminal needs no slot, and runs at once
		c.byJobID[id] = state
		c.mu.Unlock()
		state.resume()
		return state, nil
	}

	if err := c.queue.Push(runqueue.Task{
		ID:       id,
		Priority: int(task.Priority),
		Estimate: time.Duration(cmp.Or(task.Estimate, task.Expected)),
	}); err != nil {
		c.mu.Unlock()
		return nil, err
	}
	c.byJobID[id] = state
	timeSliced := c.schedule.TimeSliced()
	c.notifyLocked()
	c.mu.Unlock()

	giveUpTimer := time.NewTimer(giveBackAfter)
	defer giveUpTimer.Stop()
	select {
	case <-state.firstSlot:
		return state, nil
	case <-ctx.Done():
		return state, nil
	case <-giveUpTimer.C:
	}

	// With time slices every attempt gets a turn, however long the others run, so it keeps waiting.
	if !timeSliced && state.giveUp() {
		return state, nil
	}
	select {
	case <-state.firstSlot:
	case <-ctx.Done():
	}
	return state, nil
}

// giveUp stops waiting for the first turn. It returns false if that turn has already begun.
func (s *attemptCPUSlotState) giveUp() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.firstSlot:
	default:
		s.gaveUpWaiting = true
	}
	return s.gaveUpWaiting
}

// removeAttempt removes an attempt that has ended.
func (c *cpuSlotScheduler) removeAttempt(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queue.Done(id)
	close(c.byJobID[id].done)
	delete(c.byJobID, id)
}

// setStopped freezes an attempt even during its turns, or lets it continue.
func (c *cpuSlotScheduler) setStopped(id string, frozen bool) {
	c.mu.Lock()
	state := c.byJobID[id]
	c.mu.Unlock()
	if state != nil {
		state.setFrozenBy(&state.stoppedByUser, frozen)
	}
}

// letFinish lets an attempt that got TERM run until it ends, even without a slot. Only halt can still freeze it.
func (c *cpuSlotScheduler) letFinish(id string) {
	c.mu.Lock()
	state := c.byJobID[id]
	c.mu.Unlock()
	if state == nil {
		return
	}

	state.mu.Lock()
	defer state.mu.Unlock()
	state.terminating = true
	state.stoppedByUser = false
	if state.proc != nil && !state.halted {
		_ = state.proc.Thaw() // fails only if the program has ended
	}
}

// halt freezes all attempts and waits until they are frozen. New attempts are frozen too, until resumeAll or resetHalt.
func (c *cpuSlotScheduler) halt() { c.setHalted(true) }

// resumeAll undoes halt.
func (c *cpuSlotScheduler) resumeAll() { c.setHalted(false) }

// neverThaw exempts an attempt from resumeAll.
func (c *cpuSlotScheduler) neverThaw(id string) {
	c.mu.Lock()
	state := c.byJobID[id]
	c.mu.Unlock()
	if state == nil {
		return
	}

	state.mu.Lock()
	defer state.mu.Unlock()
	state.condemned = true
}

// resetHalt is called when the session is lost. New attempts may run again. The attempts that halt has frozen stay
// frozen, because they are being killed.
func (c *cpuSlotScheduler) resetHalt() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.halted = false
}

func (c *cpuSlotScheduler) setHalted(halted bool) {
	c.mu.Lock()
	if c.halted == halted {
		c.mu.Unlock()
		return
	}

	c.halted = halted
	states := slices.Collect(maps.Values(c.byJobID))
	c.mu.Unlock()

	var wg sync.WaitGroup
	for _, state := range states {
		// In parallel, because a process inside a system call is slow to freeze.
		wg.Go(func() { state.setFrozenBy(&state.halted, halted) })
	}
	wg.Wait()
}

// awaitTurnEnd waits for the end of a turn. It returns true if the attempt has not ended, and needs another turn.
func (c *cpuSlotScheduler) awaitTurnEnd(
	ctx context.Context, id string, state *attemptCPUSlotState, slice time.Duration,
) bool {
	var sliceOver <-chan time.Time
	if slice > 0 {
		timer := time.NewTimer(slice)
		defer timer.Stop()
		sliceOver = timer.C
	}

	for {
		// The channel is taken before the check, so that an arrival between the two is not missed.
		c.mu.Lock()
		changed := c.changed.C()
		c.mu.Unlock()
		if c.queue.Preempts(id) {
			return true
		}
		select {
		case <-state.done:
			return false
		case <-ctx.Done():
			return false
		case <-changed:
		case <-sliceOver:
			if c.anyWaits() {
				return true
			}
			sliceOver = time.After(slice) // no other attempt waits for the slot
		}
	}
}

// setFrozenBy sets or clears reason, which points to s.stoppedByUser or s.halted. The attempt is frozen while either is
// set.
func (s *attemptCPUSlotState) setFrozenBy(reason *bool, set bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if *reason == set || (s.condemned && !set) {
		return
	}
	*reason = set
	switch {
	case s.proc == nil:
	case s.stoppedByUser || s.halted:
		_ = s.proc.Freeze() // fails only if the program has ended
	case s.hasSlot || s.terminating:
		_ = s.proc.Thaw()
	}
}

// setProcess sets the process of an attempt.
func (s *attemptCPUSlotState) setProcess(p Process) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.proc = p
	if s.stoppedByUser || s.halted {
		_ = p.Freeze() // fails only if the program has ended
	}
}

func (s *attemptCPUSlotState) resume() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.gaveUpWaiting {
		return
	}
	s.hasSlot = true
	select {
	case <-s.firstSlot:
		if s.proc != nil && !s.stoppedByUser && !s.halted {
			_ = s.proc.Thaw() // fails only if the program has ended
		}
	default:
		close(s.firstSlot)
	}
}

// suspend freezes the attempt and returns the CPU time that it has used in this turn. An attempt whose program is still
// starting is not frozen; its CPU time is charged to its next turn.
func (s *attemptCPUSlotState) suspend() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.proc == nil {
		return 0
	}

	s.hasSlot = false
	if !s.terminating {
		_ = s.proc.Freeze() // an attempt that cannot be frozen gets more than its share
	}

	used := s.proc.CPU()
	d := used - s.cpuCharged
	s.cpuCharged = used
	return d
}
