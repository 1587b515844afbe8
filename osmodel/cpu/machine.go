package cpu

import (
	"container/heap"
	"fmt"
	"slices"

	"dfs/osmodel/cpu/discipline"
)

// simulator is a schedule in progress. It jumps from event to event; between two events each CPU keeps its process.
type simulator struct {
	opts            Options
	queue           *discipline.Queue
	processes       []simProcess
	events          eventHeap // arrivals and ends of I/O
	now             int64
	unfinishedCount int // processes that have not completed
	decisionCount   int

	cores []core

	outcome Result
	observe func(Moment) bool // of Watch
}

// core is one CPU.
type core struct {
	runningIndex  int   // index in processes, or -1
	sliceEnd      int64 // when the slice ends; 0: with the burst
	previousIndex int   // the process that ran before, or -1
	number        int
	lastSpan      int // index in the chart of its last span, or -1
	lastDecision  int // the last decision that looked at this CPU
}

// simProcess is a process and its progress.
type simProcess struct {
	Process
	burstIndex     int   // index in Bursts of the current or next burst
	ticksLeft      int64 // ticks left of that burst
	started        bool
	done           bool
	predictedBurst float64 // prediction for the next CPU burst
	arrived        bool    // it was pushed at least once
}

// readyEvent makes a process ready at a time. Events at one time are in the order of the trace.
type readyEvent struct {
	at           int64
	processIndex int
}

type eventHeap []readyEvent

func (h eventHeap) Len() int { return len(h) }
func (h eventHeap) Less(i, j int) bool {
	if h[i].at != h[j].at {
		return h[i].at < h[j].at
	}
	return h[i].processIndex < h[j].processIndex
}
func (h eventHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *eventHeap) Push(x any)   { *h = append(*h, x.(readyEvent)) }
func (h *eventHeap) Pop() any {
	old := *h
	e := old[len(old)-1]
	*h = old[:len(old)-1]
	return e
}

func newSimulator(processes []Process, opts Options, q *discipline.Queue) *simulator {
	m := &simulator{
		opts:            opts,
		queue:           q,
		unfinishedCount: len(processes),
		cores: slices.Repeat([]core{{runningIndex: -1, previousIndex: -1, lastSpan: -1}},
			max(opts.CPUs, 1)),
	}
	m.processes = make([]simProcess, len(processes))
	m.outcome.Processes = make([]Times, len(processes))
	for i, p := range processes {
		m.processes[i] = simProcess{
			Process:        p,
			ticksLeft:      p.Bursts[0],
			predictedBurst: firstGuess * opts.Decimals.Unit(),
		}
		m.outcome.Processes[i].ID = p.ID
		m.events = append(m.events, readyEvent{p.Arrival, i})
	}

	for i := range m.cores {
		m.cores[i].number = i
	}
	heap.Init(&m.events)
	if len(m.events) > 0 {
		m.now = m.events[0].at
	}
	return m
}

// step handles the events of this instant, makes the decisions, and moves to the next event.
func (m *simulator) step() {
	for len(m.events) > 0 && m.events[0].at <= m.now {
		m.makeReady(heap.Pop(&m.events).(readyEvent).processIndex)
	}

	for _, idle := range []bool{true, false} { // idle CPUs first: no process is preempted while a CPU is free
		for i := range m.cores {
			c := &m.cores[i]
			if (c.runningIndex < 0) != idle || c.lastDecision == m.decisionCount {
				continue
			}
			c.lastDecision = m.decisionCount
			m.releaseCPU(c)
			if c.runningIndex < 0 {
				m.dispatch(c)
			}
		}
	}

	m.advanceTime()
}

func (m *simulator) makeReady(i int) {
	t := &m.processes[i]
	burst := t.ticksLeft
	if m.opts.Predict {
		burst = max(1, int64(t.predictedBurst+0.5))
	}
	m.queue.Push(m.now, discipline.Item{ID: t.ID, Seq: i, Arrival: t.Arrival, Burst: burst, Priority: t.Priority})
	if t.arrived {
		m.traceEvent("%s is back from I/O", t.ID)
	} else {
		m.traceEvent("%s arrives", t.ID)
	}
	t.arrived = true
}

// releaseCPU takes the CPU from the running process if its burst or slice is over, or if a better process waits.
func (m *simulator) releaseCPU(c *core) {
	if c.runningIndex < 0 {
		return
	}

	i := c.runningIndex
	t := &m.processes[i]
	switch {
	case t.ticksLeft == 0 && t.burstIndex == len(t.Bursts)-1:
		c.runningIndex = -1
		m.queue.Leave(m.now, t.ID, false)
		p := &m.outcome.Processes[i]
		p.Completion = m.now
		p.Turnaround = m.now - t.Arrival
		p.Waiting = p.Turnaround
		for _, b := range t.Bursts {
			p.Waiting -= b
		}
		m.unfinishedCount--
		t.done = true
		m.traceEvent("%s is done", t.ID)

	case t.ticksLeft == 0:
		c.runningIndex = -1
		m.queue.Leave(m.now, t.ID, true)
		t.predictedBurst = exponentialAverage(0.5, t.predictedBurst, float64(t.Bursts[t.burstIndex]))
		ioEnd := m.now + t.Bursts[t.burstIndex+1]
		m.outcome.Away = append(m.outcome.Away, Span{ID: t.ID, Kind: IO, Start: m.now, End: ioEnd})
		heap.Push(&m.events, readyEvent{ioEnd, i})
		t.burstIndex += 2
		t.ticksLeft = t.Bursts[t.burstIndex]
		m.traceEvent("%s waits for I/O", t.ID)

	case c.sliceEnd > 0 && m.now >= c.sliceEnd:
		c.runningIndex = -1
		m.queue.Return(m.now, t.ID)
		if m.queue.Len() > 1 {
			m.traceEvent("the slice of %s is over", t.ID)
		}

	case m.queue.Preempts(m.now, t.ID):
		c.runningIndex = -1
		m.queue.Return(m.now, t.ID)
		m.traceEvent("%s is preempted", t.ID)
	}
}

// dispatch gives the CPU to the process that the queue picks, after a context switch if that costs time.
func (m *simulator) dispatch(c *core) {
	item, slice, ok := m.queue.Pop(m.now)
	if !ok {
		return
	}

	i := item.Seq
	if c.previousIndex >= 0 && c.previousIndex != i {
		m.outcome.Switches++
		if m.opts.SwitchCost > 0 {
			m.appendSpan(c, Switch, "", m.opts.SwitchCost)
			m.now += m.opts.SwitchCost
		}
	}
	if c.previousIndex != i || m.wasIdle(c) {
		m.traceRun(i)
	}

	c.runningIndex = i
	c.previousIndex = i
	c.sliceEnd = 0
	if slice > 0 {
		c.sliceEnd = m.now + slice
	}
}

func (m *simulator) wasIdle(c *core) bool {
	return c.lastSpan < 0 || m.outcome.Gantt[c.lastSpan].Kind != Run
}

// advanceTime moves the time to the next event.
func (m *simulator) advanceTime() {
	next := int64(-1)
	consider := func(at int64) {
		if next < 0 || at < next {
			next = at
		}
	}

	if len(m.events) > 0 {
		consider(max(m.events[0].at, m.now)) // an event may have come during a context switch
	}
	busy := false
	for _, c := range m.cores {
		if c.runningIndex < 0 {
			continue
		}
		busy = true
		consider(m.now + m.processes[c.runningIndex].ticksLeft)
		if c.sliceEnd > 0 {
			consider(c.sliceEnd)
		}
	}
	if at := m.queue.Next(m.now); busy && at > m.now {
		consider(at)
	}

	ticks := next - m.now
	if ticks <= 0 {
		return
	}
	for i := range m.cores {
		m.runCore(&m.cores[i], ticks)
	}

	m.now = next
	for _, c := range m.cores {
		if c.runningIndex >= 0 {
			m.queue.Charge(m.now, m.processes[c.runningIndex].ID, ticks)
		}
	}
}

// runCore lets c continue its activity for some ticks.
func (m *simulator) runCore(c *core, ticks int64) {
	if c.runningIndex < 0 {
		m.appendSpan(c, Idle, "", ticks)
		return
	}
	t := &m.processes[c.runningIndex]

	// The response time ends with the first tick on a CPU, which is later than the dispatch if a switch costs time.
	if !t.started {
		t.started = true
		m.outcome.Processes[c.runningIndex].Response = m.now - t.Arrival
	}
	m.appendSpan(c, Run, t.ID, ticks)
	t.ticksLeft -= ticks
}

// appendSpan appends an activity to the chart. It joins a neighbour with the same activity.
func (m *simulator) appendSpan(c *core, k Kind, id string, ticks int64) {
	if k == Run {
		m.outcome.Busy += ticks
	}
	if c.lastSpan >= 0 {
		if s := &m.outcome.Gantt[c.lastSpan]; s.Kind == k && s.ID == id && k != Switch {
			s.End += ticks
			return
		}
	}
	c.lastSpan = len(m.outcome.Gantt)
	m.outcome.Gantt = append(m.outcome.Gantt, Span{id, k, m.now, m.now + ticks, c.number})
}

func (m *simulator) traceEvent(format string, args ...any) {
	if m.opts.Trace || m.observe != nil {
		m.recordStep(fmt.Sprintf(format, args...), m.cores[0].runningIndex)
	}
}

func (m *simulator) traceRun(i int) {
	if m.opts.Trace || m.observe != nil {
		m.recordStep(m.processes[i].ID+" runs", i)
	}
}

func (m *simulator) recordStep(event string, running int) {
	s := Step{Time: m.now, Event: event}
	if running >= 0 {
		s.Running = m.processes[running].ID
	}
	for _, it := range m.queue.Waiting() {
		s.Ready = append(s.Ready, it.ID)
	}

	if m.opts.Trace {
		m.outcome.Steps = append(m.outcome.Steps, s)
	}
	if m.observe != nil && !m.observe(m.snapshot(s)) {
		m.observe = nil
	}
}

func (m *simulator) result() Result {
	r := m.outcome
	r.Decimals = m.opts.Decimals
	if len(r.Processes) == 0 {
		return r
	}

	firstArrival := m.processes[0].Arrival
	for i, p := range r.Processes {
		firstArrival = min(firstArrival, m.processes[i].Arrival)
		r.Mean.Waiting += float64(p.Waiting)
		r.Mean.Turnaround += float64(p.Turnaround)
		r.Mean.Response += float64(p.Response)
	}

	n := float64(len(r.Processes))
	unit := r.Decimals.Unit()
	r.Mean.Waiting /= n * unit
	r.Mean.Turnaround /= n * unit
	r.Mean.Response /= n * unit
	r.Makespan = m.now - firstArrival
	r.Throughput = n * unit / float64(r.Makespan)
	r.Utilisation = float64(r.Busy) / float64(r.Makespan*int64(len(m.cores)))
	return r
}
