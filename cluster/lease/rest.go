package lease

import "time"

// The time between two reports of a peer that rests, and of one on standby.
const (
	RestReport    = time.Second
	StandbyReport = 18 * time.Second
)

// Rest gives up a held lease until Rejoin. The mount must have stopped its answers and dropped every cache. Its reports
// are then those of a peer without a mount, so no change waits for it.
func (h *Holder) Rest() {
	if h.state != Held {
		return
	}
	h.state = Resting
	h.until = 0
	h.mustReport = true
	clear(h.sent)
}

// Disturb ends a rest like the loss of a lease. Call it when this peer could not get a lease at once.
func (h *Holder) Disturb() {
	if h.state == Resting {
		h.lose()
	}
}

// Waking reports whether a rest has ended, and the first grant has not arrived yet.
func (h *Holder) Waking() bool { return h.waking && h.state == Joining }

// WantBatches sets HolderReport.Batches. A change is reported at once.
func (h *Holder) WantBatches(on bool) {
	h.mustReport = h.mustReport || on != h.batches
	h.batches = on
}

// SetStandby sets HolderReport.Standby and HolderReport.Eager. A change is reported at once.
func (h *Holder) SetStandby(on, eager bool) {
	h.mustReport = h.mustReport || on != h.standby || eager != h.eager
	h.standby = on
	h.eager = eager
}

// Unused reports whether no mount has a lease or asks for one.
func (t *HolderTable) Unused() bool { return t.ready && len(t.holders) == 0 && len(t.renewals) == 0 }

// period returns the time between two regular reports.
func (h *Holder) period() time.Duration {
	if h.standby {
		return StandbyReport
	}
	if h.state == Resting || h.batches {
		return RestReport
	}
	return Renew
}
