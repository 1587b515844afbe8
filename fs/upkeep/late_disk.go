package upkeep

import (
	"context"
	"sync"

	"dfs/blockstore/disks"
	"dfs/fs/repair"
	"dfs/net/clock"
)

// delayedLossEvents delays the events about absent replicas after a start without some disk, which may only be
// mounted late. The status does not wait.
type delayedLossEvents struct {
	mu       sync.Mutex
	delaying bool
	events   []repair.BadReplicaEvent // at most two for each suspect in the healer's table
}

// tryDelay reports whether the event about f is delayed.
func (d *delayedLossEvents) tryDelay(event repair.BadReplicaEvent) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	isDelayed := d.delaying && (event.State == repair.Missing || event.State == repair.Damaged)
	if isDelayed {
		d.events = append(d.events, event)
	}
	return isDelayed
}

// releaseDelayedEvents ends the delay after disks.MountTimeout, and reports the replicas that are still bad.
func (sm *StoreMaintainer) releaseDelayedEvents(ctx context.Context) error {
	if !clock.Sleep(ctx, disks.MountTimeout) {
		return nil
	}
	sm.delayedEvents.mu.Lock()
	delayed := sm.delayedEvents.events
	sm.delayedEvents.delaying = false
	sm.delayedEvents.events = nil
	sm.delayedEvents.mu.Unlock()
	for _, event := range delayed {
		if sm.Healer.IsSuspect(event.Extent) {
			sm.reportBadReplica(event)
		}
	}
	return nil
}
