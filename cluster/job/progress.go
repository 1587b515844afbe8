package job

import (
	"sync"
	"time"
)

const meterWindow = 30 // measurements for the speed

// ProgressMeter measures the progress of work from the amount that is left. It is safe for concurrent use.
type ProgressMeter struct {
	mu   sync.Mutex
	most int64 // since nothing was last left
	seen []progressSample
}

type progressSample struct {
	at   time.Time
	left int64
}

// Observe takes a measurement.
func (m *ProgressMeter) Observe(now time.Time, left int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if left == 0 {
		m.most = 0
		m.seen = nil
		return
	}
	if n := len(m.seen); n > 0 && left > m.seen[n-1].left { // more work has come: measure the speed again
		m.most = m.most + left - m.seen[n-1].left
		m.seen = nil
	}
	m.most = max(m.most, left)
	m.seen = append(m.seen, progressSample{now, left})
	if len(m.seen) > meterWindow {
		m.seen = m.seen[1:]
	}
}

// Estimate returns how much is done, and how long the rest will take if it goes on like that; nil: unknown.
func (m *ProgressMeter) Estimate() (done int64, secondsLeft *float64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.seen) == 0 {
		return 0, nil
	}
	first, last := m.seen[0], m.seen[len(m.seen)-1]
	if did := first.left - last.left; did > 0 {
		left := last.at.Sub(first.at).Seconds() / float64(did) * float64(last.left)
		secondsLeft = &left
	}
	return m.most - last.left, secondsLeft
}

// Reporter returns a function that a step calls after each piece of work. It calls record if the interval has passed
// since the last time. A failure is not handled, because the next record replaces a lost one.
func Reporter(every time.Duration, record func() error) func() {
	last := time.Now()
	return func() {
		if time.Since(last) >= every {
			last = time.Now()
			_ = record()
		}
	}
}
