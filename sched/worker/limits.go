package worker

import (
	"cmp"

	"dfs/sched/plane"
)

// Limits are the settings task-cpus and task-memory. The zero value gives tasks the whole machine.
type Limits struct {
	CPUs    int   // 0: all
	NoTasks bool  // take only this peer's confidential tasks
	Memory  int64 // bytes that tasks may reserve together; 0: all that is free
}

// MemoryUser is a Process that knows its use of memory.
type MemoryUser interface {
	// MemoryInUse returns the bytes that the kernel cannot take back while the attempt runs.
	MemoryInUse() int64
}

// SetLimits replaces Options.Limits. Running attempts go on, also if they exceed the new limits.
func (w *Worker) SetLimits(limits Limits) {
	w.limits.Store(&limits)
	w.slots.setSlots(w.slotCount())
	w.limitsChanged.Store(true)
	w.requestStep()
}

// slotCount returns the number of CPUs that tasks may use.
func (w *Worker) slotCount() int {
	return min(cmp.Or(w.limits.Load().CPUs, w.opts.Slots), w.opts.Slots)
}

// memoryStep is the unit of reported memory. A report that changes less often causes less gossip.
const memoryStep = 16 << 20

// memoryReport returns a report with only the fields about memory.
func (w *Worker) memoryReport() plane.Report {
	var reserving, others []MemoryUser
	w.mu.Lock()
	for _, a := range w.attempts {
		switch user, ok := a.proc.(MemoryUser); {
		case !ok || a.isDone():
		case a.Memory > 0:
			reserving = append(reserving, user)
		default:
			others = append(others, user)
		}
	}
	w.mu.Unlock()

	return plane.Report{Memory: w.opts.MemoryFree(), TaskMemory: plane.TaskMemory{
		Limit:        uint64(w.limits.Load().Memory),
		UsedReserved: memoryOf(reserving),
		UsedByOthers: memoryOf(others),
	}}
}

func memoryOf(users []MemoryUser) (bytes uint64) {
	for _, user := range users {
		bytes += uint64(user.MemoryInUse())
	}
	return bytes / memoryStep * memoryStep
}

// reserve gives a its memory, which it keeps even while it is frozen. It returns false if that does not fit beside the
// memory of earlier attempts. The plan has checked that too, but it cannot know of a Take op that timed out and still
// reaches the log.
func (w *Worker) reserve(a *localAttempt) bool {
	var none, reserved plane.Resources
	needs := a.Needs()
	needs.CPUs = 0
	needs.GPUs = 0 // see holdCards
	if needs == none {
		return true
	}
	report := w.memoryReport()

	w.mu.Lock()
	defer w.mu.Unlock()
	for _, other := range w.attempts {
		if !other.reportingFinish.Load() {
			reserved = reserved.Plus(other.reserved)
		}
	}
	if reserved != none && !report.Offer().Fits(needs, reserved) {
		return false
	}
	a.reserved = needs
	return true
}
