package job

import (
	"sync"
	"time"
)

const meterWindow = 30 // measurements for the speed

// ProgressMeter measures the progress of work from the amount that is left. It is safe for concurrent use.
type ProgressMeter struct {
	mu      sync.Mutex
	total   int64 // since nothing was last left
	samples []progressSample
}

type progressSample struct {
	at        time.Time
	remaining int64
}

// Observe takes a measurement.
func (m *ProgressMeter) Observe(now time.Time, remaining int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if remaining == 0 {
		m.total = 0
		m.samples = nil
		return
	}
	// more work has come: measure the speed again
	if n := len(m.samples); n > 0 && remaining > m.samples[n-1].remaining {
		m.total = m.total + remaining - m.samples[n-1].remaining
		m.samples = nil
	}
	m.total = max(m.total, remaining)
	m.samples = append(m.samples, progressSample{now, remaining})
	if len(m.samples) > meterWindow {
		m.samples = m.samples[1:]
	}
}

// Estimate returns how much is done, and how long the rest will take if it goes on like that; nil: unknown.
func (m *ProgressMeter) Estimate() (done int64, secondsLeft *float64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.samples) == 0 {
		return 0, nil
	}
	first, last := m.samples[0], m.samples[len(m.samples)-1]
	if progress := first.remaining - last.remaining; progress > 0 {
		left := last.at.Sub(first.at).Seconds() / float64(progress) * float64(last.remaining)
		secondsLeft = &left
	}
	return m.total - last.remaining, secondsLeft
}

// Reporter returns a function that a step calls after each piece of work. It calls record if the interval has passed
// since the last time. A failure is not handled, because the next record replaces a lost one.
func Reporter(interval time.Duration, record func() error) func() {
	last := time.Now()
	return func() {
		if time.Since(last) >= interval {
			last = time.Now()
			_ = record()
		}
	}
}
