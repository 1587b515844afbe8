package addr

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"dfs/net/clock"
)

const (
	pollInterval = 3 * time.Second        // where the system does not report changes
	settleDelay  = 100 * time.Millisecond // changes come in groups: an address, then its route
)

// Follow calls onChange with the addresses of this machine now, and again whenever they change, until ctx ends.
func Follow(ctx context.Context, onChange func([]netip.Addr)) {
	lastAddrs := LocalAddrs()
	onChange(lastAddrs)

	events := make(chan struct{}, 1)
	done := make(chan struct{})
	go func() {
		defer close(done)
		watchChanges(ctx, events)
	}()

	for clock.Await(ctx, events) {
		clock.Sleep(ctx, settleDelay)
		if now := LocalAddrs(); !slices.Equal(now, lastAddrs) {
			lastAddrs = now
			onChange(lastAddrs)
		}
	}
	<-done
}

// pollChanges sends an event now and then, until ctx ends.
func pollChanges(ctx context.Context, events chan<- struct{}) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for clock.Await(ctx, tick.C) {
		clock.Wake(events)
	}
}
