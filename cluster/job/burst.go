package job

import (
	"sync"
	"time"

	"dfs/net/clock"
)

// BurstPollInterval is the interval at which the owner of a DailyBurst must call it. A much longer gap counts as a
// suspension.
const BurstPollInterval = time.Minute

// DailyBurst is the time of each day for work that would keep disks awake. It begins with the hours, and ends when the
// machine has run for their length. So a machine that was off or suspended makes up for them, but for one day at most.
// It is safe for concurrent use.
type DailyBurst struct {
	Hours clock.DailyWindow
	Now   func() time.Time // the local wall clock

	mu       sync.Mutex
	state    BurstState
	lastPoll time.Time
}

// BurstState is the progress of the latest burst.
type BurstState struct {
	Began time.Time     `json:"began"` // the beginning of its hours
	Ran   time.Duration `json:"ran"`   // since then; at most the length of the hours
}

// Resume continues the burst of an earlier process. Without it, the whole burst of the day is still owed.
func (b *DailyBurst) Resume(st BurstState) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.state = st
}

// State returns the progress at this moment.
func (b *DailyBurst) State() BurstState {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.Now().Round(0) // the monotonic clock may not show a suspension
	began, _ := b.Hours.Around(now)
	if !began.Equal(b.state.Began) {
		b.state = BurstState{Began: began}
	}
	if gap := now.Sub(b.lastPoll); gap > 0 && gap <= 2*BurstPollInterval {
		b.state.Ran += gap
	}
	b.lastPoll = now
	b.state.Ran = min(b.state.Ran, now.Sub(began), b.Hours.Length)
	return b.state
}

// IsOpen reports whether the work may run now.
func (b *DailyBurst) IsOpen() bool { return b.TimeLeft() > 0 }

// TimeLeft returns for how long the work may still run.
func (b *DailyBurst) TimeLeft() time.Duration { return b.Hours.Length - b.State().Ran }

// Next returns the beginning of the next burst.
func (b *DailyBurst) Next() time.Time {
	_, next := b.Hours.Around(b.Now())
	return next
}

// TimeToFinish returns the time until work of the given duration is done, with the pauses between the bursts.
func (b *DailyBurst) TimeToFinish(work time.Duration) time.Duration {
	left := b.TimeLeft()
	if work <= left {
		return work
	}
	work -= left
	return b.Next().Sub(b.Now()) + work + (work-1)/b.Hours.Length*(clock.Day-b.Hours.Length)
}
