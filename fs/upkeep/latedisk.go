package upkeep

import (
	"context"
	"sync"

	"dfs/blockstore/disks"
	"dfs/fs/repair"
	"dfs/net/clock"
)

// heldFindings delays the events about absent replicas after a start without some disk, which may only be mounted late.
// The status does not wait.
type heldFindings struct {
	mu      sync.Mutex
	holding bool
	list    []repair.Finding // at most two for each suspect in the healer's table
}

// hold reports whether the event about f is delayed.
func (h *heldFindings) hold(f repair.Finding) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	held := h.holding && (f.State == repair.Missing || f.State == repair.Damaged)
	if held {
		h.list = append(h.list, f)
	}
	return held
}

// releaseFindings ends the delay after disks.MountWithin, and reports the replicas that are still bad.
func (u *Upkeep) releaseFindings(ctx context.Context) error {
	if !clock.Sleep(ctx, disks.MountWithin) {
		return nil
	}
	u.held.mu.Lock()
	list := u.held.list
	u.held.holding = false
	u.held.list = nil
	u.held.mu.Unlock()
	for _, f := range list {
		if u.Healer.Suspects(f.Extent) {
			u.toldOfReplica(f)
		}
	}
	return nil
}
