package plane

import (
	"encoding/binary"
	"fmt"
	"time"

	"dfs/cluster/level"
	"dfs/net/fault"
	"dfs/net/wire"
	"dfs/osmodel/cpu/discipline"
)

// Schedule is the scheduling discipline, with the numbers of tasks.
type Schedule struct {
	Discipline string // a name of osmodel/cpu/discipline
	Quantum    int64  // nanoseconds of a turn, if the discipline has turns
	Aging      int64  // priority: nanoseconds of waiting that count like one step of priority; 0: never

	orderVersion       uint64 // version of the sort order of ready tasks; SetDiscipline increments it
	oldestOrderVersion uint64 // the lowest version under which ready tasks are still indexed
	Pending            uint64
	Running            uint64
	Remembered         uint64 // ended tasks that are remembered
	Done               uint64 // since the cluster was created
	Failed             uint64
	Canceled           uint64
	Hits               uint64 // tasks that got the result of an earlier one
	Misses             uint64 // tasks for which there was no such result

	Results       uint64 // how many results can be used again
	Fresh         int64  // nanoseconds for which a result can be reused
	cachedResults uint64
}

func (s *Schedule) fields(f *wire.FieldCodec) {
	wire.String(f, &s.Discipline, NameMax)
	wire.Ints(f, &s.Quantum)
	wire.Ints(f, &s.Aging)
	for _, v := range []*uint64{&s.orderVersion, &s.oldestOrderVersion, &s.Pending, &s.Running, &s.Remembered, &s.Done,
		&s.Failed, &s.Canceled, &s.Hits, &s.Misses, &s.Results, &s.cachedResults} {
		wire.Uints(f, v)
	}
	wire.Ints(f, &s.Fresh)
}

// The schedule of a new cluster: by priority, with aging so that no task starves.
const (
	defaultDiscipline = string(discipline.Priority)
	defaultQuantum    = 50 * time.Millisecond
	defaultAging      = 10 * time.Second
)

func defaultSchedule() Schedule {
	return Schedule{
		Discipline: defaultDiscipline,
		Quantum:    int64(defaultQuantum),
		Aging:      int64(defaultAging),
		Results:    defaultResults,
		Fresh:      int64(defaultResultTTL),
	}
}

// TimeSliced reports whether running tasks take turns.
func (s *Schedule) TimeSliced() bool {
	switch discipline.Name(s.Discipline) {
	case discipline.FCFS, discipline.SJF, discipline.Priority:
		return false
	}
	return true
}

// disciplines has the disciplines that are useful for real tasks.
var disciplines = []discipline.Name{discipline.FCFS, discipline.SJF, discipline.Priority, discipline.RR,
	discipline.MLFQ}

// rankOf returns the sort key of a waiting task. Lower ranks run first, and equal ranks in the order of submission. The
// rank is constant even with aging, because all tasks age at the same rate.
func (s *Schedule) rankOf(t *Task) uint64 {
	rank := int64(0)
	switch discipline.Name(s.Discipline) {
	case discipline.SJF:
		if rank = t.Expected; rank == 0 {
			rank = 1 << 62 // an unknown time counts as long
		}
	case discipline.Priority:
		rank = -t.Priority
		if s.Aging > 0 {
			rank = t.Submitted - t.Priority*s.Aging
		}
	}
	return uint64(rank) ^ 1<<63 // so that negative numbers come first as bytes too
}

// Ready returns the fields of t that sched/assign needs.
func (t *Task) Ready() Ready {
	ready := Ready{
		ID:       t.ID,
		Runtime:  t.requiredRuntime(),
		Memory:   t.Memory,
		Estimate: t.Expected,
		OnlyPeer: t.onlyPeer(),
		Claims:   t.Claims,
		Input:    t.Input,
		Near:     t.Near,
		Terminal: t.HasTerminal(),
		CPUs:     t.CPUs,
		Parent:   t.Parent,
		Reserves: t.Memory > 0,

		NoSandbox: t.NoSandbox,
		GPUs:      t.GPUs,
		GPUType:   t.GPUType,
		Applicant: t.Applicant(),
	}
	ready.OnDrive = ready.Needs().IsLarge() && t.OnDrive()
	return ready
}

// readyListNames returns the name of the list in which t waits while it is ready, and that name below level.Everyday.
func (t *Task) readyListNames() (list, legacyList string) {
	requirements := t.requiredRuntime() + t.admissionClass()
	if peer := t.onlyPeer(); peer != "" {
		return "@" + peer + " " + requirements, "@" + peer
	}
	if t.needsRoot() {
		return requirements, t.Runtime
	}
	return requirements, requirements
}

// readyListOffset is the position of the list's name in a readyKey.
const readyListOffset = 10

func (t *Task) readyKey(list string) []byte {
	return key(keyReady, t.orderVersion, list, nameTerminator, t.rank, t.ID)
}

// makeReady makes t ready to be taken.
func (m *stateMutator) makeReady(schedule *Schedule, t *Task) {
	t.Waits = ForPeer
	t.Expected = m.expectedRunTime(t)
	t.orderVersion = schedule.orderVersion
	t.rank = schedule.rankOf(t)
	ready := t.Ready()
	if (ready.Parent != 0 || ready.Reserves) && !m.hasLevel(level.WayBack) {
		ready.Parent = 0
		ready.Reserves = false
		ready.OnDrive = false
	}

	list, legacyList := t.readyListNames()
	if list != legacyList && !m.hasLevel(level.Everyday) {
		list = legacyList
		if t.needsRoot() {
			ready.Runtime = t.Runtime
		}
	}

	if m.runLimits() != nil {
		list = t.ownerList(list)
	}

	m.save(t.readyKey(list), &ready)
	m.notifyTopic(TopicTasks)
}

// removeReady removes t from the index of ready tasks, which it may have entered at an earlier level.
func (m *stateMutator) removeReady(t *Task) {
	m.releaseKeptRoom(t)
	list, legacyList := t.readyListNames()
	m.delete(t.readyKey(legacyList))
	if list != legacyList && m.hasLevel(level.Everyday) {
		m.delete(t.readyKey(list))
	}
	if m.runLimits() != nil {
		m.delete(t.readyKey(t.ownerList(list)))
	}
}

func (m *stateMutator) loadSchedule() *Schedule {
	s := defaultSchedule()
	m.load(key(keySchedule), &s)
	return &s
}

func (m *stateMutator) saveSchedule(s *Schedule) { m.save(key(keySchedule), s) }

// SetDiscipline changes the order of waiting tasks, and how running ones share a peer. Zero fields mean the default.
// Outcome More: some tasks still wait in the old order; repeat the op.
type SetDiscipline struct {
	Discipline string
	Quantum    int64
	Aging      int64 // below 0: never
}

func (o *SetDiscipline) fields(f *wire.FieldCodec) {
	wire.String(f, &o.Discipline, NameMax)
	wire.Ints(f, &o.Quantum)
	wire.Ints(f, &o.Aging)
}

func (o *SetDiscipline) check() error {
	for _, n := range disciplines {
		if string(n) == o.Discipline && o.Quantum >= 0 && o.Quantum <= int64(time.Minute) &&
			o.Aging <= int64(24*time.Hour) {
			return nil
		}
	}
	return fault.New("discipline", fault.Invalid, "one of %v, with a quantum up to a minute and an aging up to a day",
		disciplines)
}

func (o *SetDiscipline) apply(m *stateMutator) (Result, error) {
	schedule := m.loadSchedule()
	next := defaultSchedule()
	next.Discipline = o.Discipline
	if o.Quantum > 0 {
		next.Quantum = o.Quantum
	}
	if o.Aging != 0 {
		next.Aging = max(o.Aging, 0)
	}

	// Ready tasks can be indexed under two orders at most, so an unfinished reordering ends before the next begins.
	changePending := next.Discipline != schedule.Discipline || next.Quantum != schedule.Quantum ||
		next.Aging != schedule.Aging
	if changePending && schedule.oldestOrderVersion == schedule.orderVersion {
		schedule.Discipline = next.Discipline
		schedule.Quantum = next.Quantum
		schedule.Aging = next.Aging
		schedule.orderVersion++
		changePending = false
	}

	if schedule.oldestOrderVersion < schedule.orderVersion && m.reorderReady(schedule) {
		schedule.oldestOrderVersion = schedule.orderVersion
	}

	m.saveSchedule(schedule)
	m.notifyTopic(TopicTasks)
	if changePending || schedule.oldestOrderVersion < schedule.orderVersion {
		return Result{Outcome: More}, nil
	}
	return Result{}, nil
}

const reorderBatchMax = 1_000

// reorderReady moves some ready tasks to the new order. It reports whether they were the last.
func (m *stateMutator) reorderReady(schedule *Schedule) bool {
	keys, _ := m.scanKeys(key(keyReady, schedule.oldestOrderVersion), nil, reorderBatchMax)
	size := 0
	for _, k := range keys {
		if size > answerBytesMax {
			return false
		}
		var t Task
		if !m.load(key(keyTask, binary.BigEndian.Uint64(k[len(k)-8:])), &t) {
			panic(fmt.Sprintf("%x is ready and no task", k))
		}

		m.removeReady(&t)
		m.makeReady(schedule, &t)
		b := encode(&t)
		m.putRaw(key(keyTask, t.ID), b)
		size += len(b)
	}
	return len(keys) < reorderBatchMax
}
