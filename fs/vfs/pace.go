package vfs

import (
	"math"
	"time"
)

const (
	paceMemory = 2 * time.Second // long enough to even out the bursts in which steps from several peers arrive
	aheadTime  = time.Second / 2
	aheadMin   = 2 << 20
)

// readPace measures the speed of a sequential reader. Every other read waits behind the bytes that are on their way to
// that reader, and aheadMax would occupy a slow link for seconds.
type readPace struct {
	bytes, seconds float64 // sums in which the past fades
	last           time.Time
}

// add records that the reader has advanced by n bytes.
func (p *readPace) add(now time.Time, n int64) {
	if !p.last.IsZero() {
		decay := math.Exp(-now.Sub(p.last).Seconds() / paceMemory.Seconds())
		p.bytes = p.bytes*decay + float64(n)
		p.seconds = p.seconds*decay + paceMemory.Seconds()*(1-decay)
	}
	p.last = now
}

// readAheadBytes returns how far to read ahead: as far as the reader gets in aheadTime.
func (p *readPace) readAheadBytes() int64 {
	if p.seconds <= 0 {
		return aheadMax
	}
	return int64(min(max(p.bytes/p.seconds*aheadTime.Seconds(), aheadMin), aheadMax))
}
