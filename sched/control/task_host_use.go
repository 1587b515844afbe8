package control

import (
	"sync/atomic"

	"dfs/net/fault"
)

// hostUse follows the calls of a program, because they decide whether it may continue after an outage.
type hostUse struct {
	receipts map[uint64]bool // of the unacknowledged messages; only calls use it
	holds    atomic.Bool
	lostCall atomic.Bool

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

	held := len(u.receipts)
	for _, tokens := range grantTokens {
		held += len(tokens)
	}
	u.holds.Store(held > 0)
}

// HoldsGrants reports whether the program has permits or messages, or waits for some. It may be called during a call.
func (h *Host) HoldsGrants() bool {
	// The gate cannot tell which task a client belongs to, so each one that can reach it may be the holder.
	mayHoldAtGate := h.job.Task.Network && h.service.gateHolds.Load() != h.use.gateHoldsBefore
	return h.use.holds.Load() || mayHoldAtGate
}

// LostCall reports whether the program's last call has failed for want of the cluster. It may be called during a call.
func (h *Host) LostCall() bool { return h.use.lostCall.Load() }
