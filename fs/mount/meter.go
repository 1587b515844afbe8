package mount

import (
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"dfs/net/fault/oserr"
	"dfs/net/latency"
)

// RequestMeter counts what programs ask of a mount. Its methods cost some nanoseconds.
type RequestMeter struct {
	Names [64]string // of the kinds of requests, by number; kinds without a name are not counted

	latencyByKind [64]latency.Histogram
	bytesRead     atomic.Uint64
	bytesWritten  atomic.Uint64
	failedLocks   atomic.Uint64
	taskFailures  atomic.Uint64
	failureCounts [len(FailureErrnos)]atomic.Uint64
}

// FailureErrnos are the errors that tell of trouble with the drive. Others, such as "no such file", are answers.
var FailureErrnos = [...]syscall.Errno{syscall.EIO, syscall.ENOSPC, syscall.EROFS, syscall.ESTALE}

// RecordLatency counts one request of the kind with this number.
func (m *RequestMeter) RecordLatency(number uint32, d time.Duration) {
	if int(number) < len(m.latencyByKind) {
		m.latencyByKind[number].Observe(d)
	}
}

// AddRead counts bytes that programs read.
func (m *RequestMeter) AddRead(n int) { m.bytesRead.Add(uint64(n)) }

// AddWritten counts bytes that programs wrote.
func (m *RequestMeter) AddWritten(n int) { m.bytesWritten.Add(uint64(n)) }

// RecordFailure is RecordFailureOf for a request of an unknown program.
func (m *RequestMeter) RecordFailure(errno syscall.Errno) {
	m.RecordFailureOf(errno, func() bool { return true })
}

// RecordFailureOf counts a request that ended with this error, if it is one of FailureErrnos or ENOLCK. Only then it
// asks whether a task's program may have made the request.
func (m *RequestMeter) RecordFailureOf(errno syscall.Errno, mayBeTask func() bool) {
	switch i := slices.Index(FailureErrnos[:], errno); {
	case i >= 0:
		m.failureCounts[i].Add(1)
	case oserr.Is(errno, syscall.ENOLCK):
		m.failedLocks.Add(1)
	default:
		return
	}

	if mayBeTask() {
		m.taskFailures.Add(1)
	}
}

// Stats are the counts of a RequestMeter.
type Stats struct {
	Kinds       []RequestKindStats // by name
	Read, Wrote uint64             // bytes
	Failed      [len(FailureErrnos)]uint64
	FailedLocks uint64

	FailedForTasks uint64 // those of Failed and FailedLocks that a task's program may have made
}

// RequestKindStats is one kind of request.
type RequestKindStats struct {
	Name string
	latency.Stats
}

// Stats returns the counts until now. Kinds that never came are left out, and those of one name are added up.
func (m *RequestMeter) Stats() Stats {
	stats := Stats{Read: m.bytesRead.Load(), Wrote: m.bytesWritten.Load(), FailedLocks: m.failedLocks.Load()}
	stats.FailedForTasks = m.taskFailures.Load()
	for i := range m.failureCounts {
		stats.Failed[i] = m.failureCounts[i].Load()
	}

	for i := range m.latencyByKind {
		kind := RequestKindStats{m.Names[i], m.latencyByKind[i].Stats()}
		if kind.Name == "" || kind.Count() == 0 {
			continue
		}
		index := slices.IndexFunc(stats.Kinds, func(k RequestKindStats) bool { return k.Name == kind.Name })
		if index < 0 {
			stats.Kinds = append(stats.Kinds, kind)
			continue
		}

		stats.Kinds[index].Spent += kind.Spent
		for slot, n := range kind.Slots {
			stats.Kinds[index].Slots[slot] += n
		}
	}
	slices.SortFunc(stats.Kinds, func(a, b RequestKindStats) int { return strings.Compare(a.Name, b.Name) })
	return stats
}
