package readahead

import (
	"math"
	"time"
)

const (
	paceDecayTime = 2 * time.Second // long enough to even out the bursts in which steps from several peers arrive
	leadTime      = time.Second / 2 // the bytes that are read ahead last the reader this long

	// Bounds of the distance between a reader and the end of its read-ahead, in bytes.
	distanceMin = 2 << 20
	distanceMax = 12 << 20
)

// pace measures the speed of a sequential reader, so that a slow one gets a short read-ahead. All other reads wait
// behind the bytes that are being fetched, and distanceMax would occupy a slow link for seconds.
type pace struct {
	bytes, seconds float64 // sums over its reads, which decay with paceDecayTime
	lastReadAt     time.Time
}

// add records that the reader has advanced by n bytes.
func (p *pace) add(now time.Time, n int64) {
	if !p.lastReadAt.IsZero() {
		decay := math.Exp(-now.Sub(p.lastReadAt).Seconds() / paceDecayTime.Seconds())
		p.bytes = p.bytes*decay + float64(n)
		p.seconds = p.seconds*decay + paceDecayTime.Seconds()*(1-decay)
	}
	p.lastReadAt = now
}

// distance returns how far to read ahead: as far as the reader gets in leadTime.
func (p *pace) distance() int64 {
	if p.seconds <= 0 {
		return distanceMax
	}
	return int64(min(max(p.bytes/p.seconds*leadTime.Seconds(), distanceMin), distanceMax))
}
