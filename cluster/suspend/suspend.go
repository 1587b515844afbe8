// Package suspend tells when the machine is about to be suspended, and when it is back.
package suspend

import (
	"context"
	"sync"
	"time"
)

// SleepTimeout is how long a machine may take to fall asleep. Afterwards it is awake, whether or not it says so.
const SleepTimeout = time.Minute

// SleepWakeListener is told of suspensions, in turn.
type SleepWakeListener interface {
	// Sleep is called before the machine is suspended, which waits for it, but only for a few seconds (logind's
	// InhibitDelayMaxSec; two on Windows).
	Sleep(ctx context.Context)
	// Wake is called when the machine runs again, or the suspension has failed.
	Wake()
}

// SleepWakeBroadcaster notifies several listeners. They prepare at the same time, because the machine waits only
// briefly.
type SleepWakeBroadcaster []SleepWakeListener

var _ SleepWakeListener = SleepWakeBroadcaster(nil)

// Sleep implements SleepWakeListener.
func (b SleepWakeBroadcaster) Sleep(ctx context.Context) {
	var preparing sync.WaitGroup
	for _, s := range b {
		preparing.Go(func() { s.Sleep(ctx) })
	}
	preparing.Wait()
}

// Wake implements SleepWakeListener.
func (b SleepWakeBroadcaster) Wake() {
	for _, s := range b {
		s.Wake()
	}
}
