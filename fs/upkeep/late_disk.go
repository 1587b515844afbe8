package upkeep

import (
	"context"
	"sync"

	"dfs/blockstore/disks"
	"dfs/fs/repair"
	"dfs/net/clock"
)

// delayedLossEvents holds back events about missing replicas after a start with a disk absent, because the disk may
// only be mounted late. The status shows the missing replicas at once.
type delayedLossEvents struct {
	mu       sync.Mutex
	delaying bool
	events   []repair.BadReplicaEvent // at most two for each suspect in the healer's table
}

// tryDelay holds back the event if it is one to delay, and reports whether it did.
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
