package lease

import "time"

// The time between two reports of an idle peer, and of one on standby.
const (
	IdleReportInterval    = time.Second
	StandbyReportInterval = 18 * time.Second
)

// EnterIdle gives up a held lease until Rejoin. The mount must have stopped its answers and dropped every cache. Its
// reports are then those of a peer without a mount, so no change waits for it.
func (h *Holder) EnterIdle() {
	if h.state != Held {
		return
	}
	h.state = Idle
	h.expiry = 0
	h.mustReport = true
	clear(h.renewalSentAt)
}

// AbortIdle ends an idle period like the loss of a lease. Call it when this peer could not get a lease at once.
func (h *Holder) AbortIdle() {
	if h.state == Idle {
		h.loseLease()
	}
}

// IsWaking reports whether an idle period has ended, and the first grant has not arrived yet.
func (h *Holder) IsWaking() bool { return h.wakingFromIdle && h.state == Joining }

// WantBatches sets HolderReport.Batches. A change is reported at once.
func (h *Holder) WantBatches(on bool) {
	h.mustReport = h.mustReport || on != h.wantsBatches
	h.wantsBatches = on
}

// SetStandby sets HolderReport.Standby and HolderReport.Eager. A change is reported at once.
func (h *Holder) SetStandby(on, eager bool) {
	h.mustReport = h.mustReport || on != h.standby || eager != h.wantsEagerLog
	h.standby = on
	h.wantsEagerLog = eager
}

// IsUnused reports whether no mount has a lease or asks for one.
func (t *HolderTable) IsUnused() bool {
	return t.holdOffOver && len(t.holders) == 0 && len(t.renewals) == 0
}

// reportInterval returns the time between two regular reports.
func (h *Holder) reportInterval() time.Duration {
	if h.standby {
		return StandbyReportInterval
	}
	if h.state == Idle || h.wantsBatches {
		return IdleReportInterval
	}
	return RenewInterval
}
