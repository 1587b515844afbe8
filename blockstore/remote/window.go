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
	extraBytes   int           // bytes above windowMin
	minRoundTrip time.Duration // of the answers so far; it includes the queues that other traffic causes
}

func (w *sendWindow) parts() int { return (windowMin + w.extraBytes) / partBytes }

// partRoundTrip describes an answered part.
type partRoundTrip struct {
	duration    time.Duration
	windowParts int  // the window when it was sent
	windowFull  bool // it filled that window
}

// adjust moves the window one step towards the size at which the part would have been just in time.
func (w *sendWindow) adjust(trip partRoundTrip) {
	took := max(trip.duration, 1)
	if w.minRoundTrip == 0 || took < w.minRoundTrip {
		w.minRoundTrip = took
	}
	limit := w.minRoundTrip*3/2 + queueTime
	fittingParts := int64(trip.windowParts) * int64(limit) / int64(took)
	if current := int64(w.parts()); took > limit && fittingParts < current {
		w.extraBytes = max(w.extraBytes-partBytes/2, 0)
	} else if trip.windowFull && fittingParts >= current && took <= limit {
		w.extraBytes = min(w.extraBytes+partBytes, windowMax-windowMin)
	}
}
