package mount

import (
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"dfs/net/latency"
)

// RequestMeter counts what programs ask of a mount. Its methods cost some nanoseconds.
type RequestMeter struct {
	Names [64]string // of the kinds of requests, by number; kinds without a name are not counted

	kinds  [64]latency.Histogram
	read   atomic.Uint64
	wrote  atomic.Uint64
	failed [len(Failures)]atomic.Uint64
}

// Failures are the errors that tell of trouble with the drive. Others, such as "no such file", are answers.
var Failures = [...]syscall.Errno{syscall.EIO, syscall.ENOSPC, syscall.EROFS, syscall.ESTALE}

// RecordLatency counts one request of the kind with this number.
func (m *RequestMeter) RecordLatency(number uint32, d time.Duration) {
	if int(number) < len(m.kinds) {
		m.kinds[number].Observe(d)
	}
}

// AddRead counts bytes that programs read.
func (m *RequestMeter) AddRead(n int) { m.read.Add(uint64(n)) }

// AddWritten counts bytes that programs wrote.
func (m *RequestMeter) AddWritten(n int) { m.wrote.Add(uint64(n)) }

// RecordFailure counts a request that ended with this error, if it is one of Failures.
func (m *RequestMeter) RecordFailure(no syscall.Errno) {
	if i := slices.Index(Failures[:], no); i >= 0 {
		m.failed[i].Add(1)
	}
}

// Stats are the counts of a RequestMeter.
type Stats struct {
	Kinds       []RequestKindStats // by name
	Read, Wrote uint64             // bytes
	Failed      [len(Failures)]uint64
}

// RequestKindStats is one kind of request.
type RequestKindStats struct {
	Name string
	latency.Stats
}

// Stats returns the counts until now. Kinds that never came are left out, and those of one name are added up.
func (m *RequestMeter) Stats() Stats {
	f := Stats{Read: m.read.Load(), Wrote: m.wrote.Load()}
	for i := range m.failed {
		f.Failed[i] = m.failed[i].Load()
	}

	for i := range m.kinds {
		one := RequestKindStats{m.Names[i], m.kinds[i].Stats()}
		if one.Name == "" || one.Count() == 0 {
			continue
		}
		same := slices.IndexFunc(f.Kinds, func(k RequestKindStats) bool { return k.Name == one.Name })
		if same < 0 {
			f.Kinds = append(f.Kinds, one)
			continue
		}

		f.Kinds[same].Spent += one.Spent
		for slot, n := range one.Slots {
			f.Kinds[same].Slots[slot] += n
		}
	}
	slices.SortFunc(f.Kinds, func(a, b RequestKindStats) int { return strings.Compare(a.Name, b.Name) })
	return f
}
