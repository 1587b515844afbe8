package remote

import "time"

const (
	windowLeast = 128 << 10
	windowMost  = 1 << 20
	queueTime   = 8 * time.Millisecond // parts may wait for so long, plus one round trip
)

// window limits the unanswered bytes of one transfer, so that they fill the link but not its queue (see DESIGN.md of
// package pool).
type window struct {
	extra   int           // bytes above windowLeast
	fastest time.Duration // of the answers so far; it includes the queues that other traffic causes
}

func (w *window) parts() int { return (windowLeast + w.extra) / partBytes }

// answered adapts the window to the time of one part. full says whether the part had filled the window.
func (w *window) answered(took time.Duration, full bool) {
	if w.fastest == 0 || took < w.fastest {
		w.fastest = took
	}
	if took > 2*w.fastest+queueTime {
		w.extra = max(w.extra-partBytes/2, 0)
	} else if full {
		w.extra = min(w.extra+partBytes, windowMost-windowLeast)
	}
}
