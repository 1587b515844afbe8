package coherence

import (
	"time"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// denialsTimeout is the time within which a successful recall shows in the state. A mount that lags further behind the
// log has no lease.
const denialsTimeout = 10 * time.Second

// FutileRecallDetector ends a recall that can never succeed: this peer's state has a delegation, and the holder's state
// does not. The zero value is ready for use.
type FutileRecallDetector struct {
	ino    meta.Ino
	paused time.Duration // not read from a clock, because the holder may be slow, or this machine asleep
}

// Add notes a holder's answer that ino is not delegated, and the pause before the next recall. Call it only if this
// mount has seen the delegation under a lease. It returns an error once the pauses add up to the scaled denialsTimeout.
func (d *FutileRecallDetector) Add(ino meta.Ino, pause time.Duration, scale func(time.Duration) time.Duration) error {
	if ino != d.ino {
		*d = FutileRecallDetector{ino: ino}
	}
	d.paused += pause
	if d.paused < scale(denialsTimeout) {
		return nil
	}
	return fault.New("recall", fault.Other,
		"the metadata of two peers differs: inode %d is delegated to a mount that denies it", ino)
}
