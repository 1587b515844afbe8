package worker

import "time"

// ResidentMemoryReporter is a Process that can measure its memory for people.
type ResidentMemoryReporter interface {
	// ResidentMemory returns bytes, or 0 if they are unknown.
	ResidentMemory() int64
}

// Usage is a measurement of a running program with all its processes.
type Usage struct {
	CPU    time.Duration
	Memory int64 // bytes; 0: unknown
}

// Measure returns the usage of the attempt with this fencing token. It returns false unless its program has started.
func (w *Worker) Measure(token uint64) (usage Usage, ok bool) {
	var proc Process
	w.mu.Lock()
	if a := w.attempts[token]; a != nil {
		proc = a.proc
	}
	w.mu.Unlock()
	if proc == nil {
		return usage, false
	}

	usage.CPU = proc.CPU()
	if reporter, ok := proc.(ResidentMemoryReporter); ok {
		usage.Memory = reporter.ResidentMemory()
	}
	return usage, true
}
