package plane

import (
	"cmp"
	"math"
	"strings"
)

// slotsTaken returns the number of slots of a task. A terminal mostly waits for keystrokes, so it has none by default.
func slotsTaken(cpus uint64, hasTerminal bool) uint64 {
	if hasTerminal {
		return cpus
	}
	return max(cpus, 1)
}

// Slots returns the number of slots that the task takes.
func (s *Spec) Slots() uint64 { return slotsTaken(s.CPUs, s.HasTerminal()) }

// Slots returns the number of slots that the task takes.
func (r *Ready) Slots() uint64 { return slotsTaken(r.CPUs, r.Terminal) }

// Slots returns the number of slots that the attempt takes.
func (a *Attempt) Slots() uint64 { return slotsTaken(a.CPUs, a.Terminal) }

// IsLarge reports whether the task may find no room on a peer that has room for a task without a size.
func (r *Ready) IsLarge() bool { return r.CPUs > 1 || r.Reserves }

// IsConfidential reports whether the task's details, and so its runtime, are not in the log.
func (r *Ready) IsConfidential() bool {
	return r.OnlyPeer != "" && (r.Runtime == "" || strings.HasPrefix(r.Runtime, memberPrefix))
}

// TaskMemory is the part of a Report from which reservations are decided. All fields are bytes.
type TaskMemory struct {
	Limit        uint64 // the setting task-memory; 0: none
	UsedReserved uint64 // in use by tasks that have reserved it
	UsedByOthers uint64 // in use by tasks that have reserved nothing
}

func (w *Report) withinMemoryLimit(bytes uint64) uint64 {
	return min(bytes, cmp.Or(w.TaskMemory.Limit, math.MaxUint64))
}

// Reservable returns the bytes that the peer's tasks may reserve together. Memory that a task has reserved and uses is
// no longer free, and must not count twice.
func (w *Report) Reservable() uint64 {
	return w.withinMemoryLimit(w.Memory + w.TaskMemory.UsedReserved)
}

// ReservableWhenEmpty returns what Reservable will be when all of the peer's tasks have ended.
func (w *Report) ReservableWhenEmpty() uint64 {
	return w.withinMemoryLimit(w.Memory + w.TaskMemory.UsedReserved + w.TaskMemory.UsedByOthers)
}

// OnlyConfidential is a bit of Report.Runtimes: the peer has the setting task-cpus 0.
const OnlyConfidential = 1 << 25

// runtimeBits are the bits of Report.Runtimes that RuntimesOf can set.
const runtimeBits = 1<<(2*trustingShift) - 1

// ForEarlierVersions returns w with the peer's limits also expressed in the fields that every version reads. A peer
// without runtimes gets only its confidential tasks, because these name none.
func (w Report) ForEarlierVersions() Report {
	w.Memory = w.withinMemoryLimit(w.Memory)
	if w.Runtimes&OnlyConfidential != 0 {
		w.Runtimes &^= runtimeBits
	}
	return w
}
