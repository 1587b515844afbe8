package plane

import (
	"cmp"
	"math"
	"strings"
)

// needsOf returns the needs of a task. A terminal mostly waits for keystrokes, so it has no slot by default.
func needsOf(cpus uint64, reserved int64, gpus uint64, hasTerminal bool) Resources {
	if !hasTerminal {
		cpus = max(cpus, 1)
	}
	return Resources{CPUs: cpus, Memory: uint64(reserved), GPUs: gpus}
}

// Needs returns the resources that the task takes while it runs.
func (s *Spec) Needs() Resources { return needsOf(s.CPUs, s.Memory, s.GPUs, s.HasTerminal()) }

// Needs returns the resources that the attempt takes.
func (a *Attempt) Needs() Resources {
	return needsOf(a.CPUs, a.Memory, uint64(a.Cards.Len()), a.Terminal)
}

// Needs returns the resources that the task takes while it runs.
func (r *Ready) Needs() Resources {
	if !r.Reserves {
		return needsOf(r.CPUs, 0, r.GPUs, r.Terminal)
	}
	return needsOf(r.CPUs, r.Memory, r.GPUs, r.Terminal)
}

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

// Offer returns the resources that the peer's tasks may take together. Memory that a task has reserved and uses is no
// longer free, and must not count twice.
func (w *Report) Offer() Resources { return w.offer(w.TaskMemory.UsedReserved) }

// OfferWhenEmpty returns what Offer will be when all of the peer's tasks have ended.
func (w *Report) OfferWhenEmpty() Resources {
	return w.offer(w.TaskMemory.UsedReserved + w.TaskMemory.UsedByOthers)
}

func (w *Report) offer(usedMemory uint64) Resources {
	return Resources{
		CPUs:   w.Slots,
		Memory: w.withinMemoryLimit(w.Memory + usedMemory),
		GPUs:   uint64(len(w.Record.Cards)),
	}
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
