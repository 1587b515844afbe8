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
func (d *delayedLossEvents) tryDelay(f repair.BadReplicaEvent) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	held := d.delaying && (f.State == repair.Missing || f.State == repair.Damaged)
	if held {
		d.events = append(d.events, f)
	}
	return held
}

// releaseDelayedEvents ends the delay after disks.MountTimeout, and reports the replicas that are still bad.
func (sm *StoreMaintainer) releaseDelayedEvents(ctx context.Context) error {
	if !clock.Sleep(ctx, disks.MountTimeout) {
		return nil
	}
	sm.delayedEvents.mu.Lock()
	list := sm.delayedEvents.events
	sm.delayedEvents.delaying = false
	sm.delayedEvents.events = nil
	sm.delayedEvents.mu.Unlock()
	for _, f := range list {
		if sm.Healer.IsSuspect(f.Extent) {
			sm.reportBadReplica(f)
		}
	}
	return nil
}
