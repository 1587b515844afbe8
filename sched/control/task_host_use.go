package control

import (
	"context"
	"sync/atomic"

	"dfs/net/fault"
)

// hostUse follows the calls of a program, because they decide whether it may continue after an outage.
type hostUse struct {
	receipts map[uint64]bool // of the unacknowledged messages; only calls use it
	holds    atomic.Bool
	lostCall atomic.Bool

	holdsMessages atomic.Bool
	permitSession atomic.Uint64 // of the oldest grant; 0: the program has none

	gateHoldsBefore uint64 // Service.gateHolds when the attempt began
}

func (u *hostUse) begin(call string) {
	u.lostCall.Store(false)
	if call == "sem.wait" || call == "queue.receive" {
		u.holds.Store(true)
	}
}

func (u *hostUse) end(err error, grantTokens map[string][]uint64) {
	switch fault.KindOf(err) {
	case fault.Unreachable, fault.Timeout, fault.CutOff, fault.Ended, fault.Stale:
		u.lostCall.Store(true)
	}

	grants := 0
	for _, tokens := range grantTokens {
		grants += len(tokens)
	}
	if grants == 0 {
		u.permitSession.Store(0)
	}
	u.holdsMessages.Store(len(u.receipts) > 0)
	u.holds.Store(grants+len(u.receipts) > 0)
}

// HoldsGrants reports whether the program has permits or messages, or waits for some. It may be called during a call.
func (h *Host) HoldsGrants() bool { return h.use.holds.Load() || h.mayHoldAtGate() }

// mayHoldAtGate reports whether the program may be a client of the gate that has asked for a grant. The gate cannot
// tell which task a client belongs to.
func (h *Host) mayHoldAtGate() bool {
	return h.job.Task.Network && h.service.gateHolds.Load() != h.use.gateHoldsBefore
}

// ConfirmGrants reports whether the program certainly still has all its grants. A renewal proves that for permits, but
// messages and grants of the gate may also end at a time of their own. It may be called during a call.
func (h *Host) ConfirmGrants(ctx context.Context) (bool, error) {
	if h.use.holdsMessages.Load() || h.mayHoldAtGate() {
		return false, nil
	}
	session := h.use.permitSession.Load()
	if session == 0 {
		return true, nil
	}

	res, err := h.service.sessions.renew(ctx, []uint64{session})
	return err == nil && len(res.Gone) == 0, err
}

// LostCall reports whether the program's last call has failed for want of the cluster. It may be called during a call.
func (h *Host) LostCall() bool { return h.use.lostCall.Load() }
