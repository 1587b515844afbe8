package vfs

import (
	"math"
	"time"
)

const (
	paceDecayTime = 2 * time.Second // long enough to even out the bursts in which steps from several peers arrive
	readAheadTime = time.Second / 2
	readAheadMin  = 2 << 20
)

// readPace measures the speed of a sequential reader. Every other read waits behind the bytes that are on their way to
// that reader, and readAheadMax would occupy a slow link for seconds.
type readPace struct {
	bytes, seconds float64 // sums in which the past fades
	lastReadAt     time.Time
}

// add records that the reader has advanced by n bytes.
func (p *readPace) add(now time.Time, n int64) {
	if !p.lastReadAt.IsZero() {
		decay := math.Exp(-now.Sub(p.lastReadAt).Seconds() / paceDecayTime.Seconds())
		p.bytes = p.bytes*decay + float64(n)
		p.seconds = p.seconds*decay + paceDecayTime.Seconds()*(1-decay)
	}
	p.lastReadAt = now
}

// readAheadBytes returns how far to read ahead: as far as the reader gets in readAheadTime.
func (p *readPace) readAheadBytes() int64 {
	if p.seconds <= 0 {
		return readAheadMax
	}
	return int64(min(max(p.bytes/p.seconds*readAheadTime.Seconds(), readAheadMin), readAheadMax))
}
