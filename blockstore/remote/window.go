package remote

import "time"

const (
	windowMin = 128 << 10
	windowMax = 1 << 20
	queueTime = 8 * time.Millisecond // parts may wait for this long, plus half a round trip
)

// sendWindow limits the unanswered bytes of one transfer, so that they fill the link but not its queue (see DESIGN.md
// of package pool).
type sendWindow struct {
	extra   int           // bytes above windowMin
	fastest time.Duration // of the answers so far; it includes the queues that other traffic causes
}

func (w *sendWindow) parts() int { return (windowMin + w.extra) / partBytes }

// partRoundTrip describes an answered part.
type partRoundTrip struct {
	took  time.Duration
	parts int  // the window when it was sent
	full  bool // it filled that window
}

// adjust moves the window one step towards the size at which the part would have been just in time.
func (w *sendWindow) adjust(trip partRoundTrip) {
	took := max(trip.took, 1)
	if w.fastest == 0 || took < w.fastest {
		w.fastest = took
	}
	limit := w.fastest*3/2 + queueTime
	fit := int64(trip.parts) * int64(limit) / int64(took)
	if current := int64(w.parts()); took > limit && fit < current {
		w.extra = max(w.extra-partBytes/2, 0)
	} else if trip.full && fit >= current && took <= limit {
		w.extra = min(w.extra+partBytes, windowMax-windowMin)
	}
}
