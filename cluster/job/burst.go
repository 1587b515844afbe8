package job

import (
	"sync"
	"time"

	"dfs/net/clock"
)

// BurstPollInterval is the interval at which the owner of a DailyMaintenanceWindow must call it. A much longer gap
// counts as a suspension.
const BurstPollInterval = time.Minute

// DailyMaintenanceWindow is the time of each day for work that would keep disks awake. It begins with the hours, and
// ends when the machine has run for their length. So a machine that was off or suspended makes up for them, but for one
// day at most. It is safe for concurrent use.
type DailyMaintenanceWindow struct {
	Hours clock.DailyWindow
	Now   func() time.Time // the local wall clock

	mu       sync.Mutex
	state    MaintenanceWindowProgress
	lastPoll time.Time
}

// MaintenanceWindowProgress is the progress of the latest burst.
type MaintenanceWindowProgress struct {
	Began time.Time     `json:"began"` // the beginning of its hours
	Ran   time.Duration `json:"ran"`   // since then; at most the length of the hours
}

// Resume continues the burst of an earlier process. Without it, the whole burst of the day is still owed.
func (w *DailyMaintenanceWindow) Resume(st MaintenanceWindowProgress) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.state = st
}

// State returns the progress at this moment.
func (w *DailyMaintenanceWindow) State() MaintenanceWindowProgress {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.Now().Round(0) // the monotonic clock may not show a suspension
	began, _ := w.Hours.Around(now)
	if !began.Equal(w.state.Began) {
		w.state = MaintenanceWindowProgress{Began: began}
	}
	if gap := now.Sub(w.lastPoll); gap > 0 && gap <= 2*BurstPollInterval {
		w.state.Ran += gap
	}
	w.lastPoll = now
	w.state.Ran = min(w.state.Ran, now.Sub(began), w.Hours.Length)
	return w.state
}

// IsOpen reports whether the work may run now.
func (w *DailyMaintenanceWindow) IsOpen() bool { return w.TimeLeft() > 0 }

// TimeLeft returns for how long the work may still run.
func (w *DailyMaintenanceWindow) TimeLeft() time.Duration { return w.Hours.Length - w.State().Ran }

// Next returns the beginning of the next burst.
func (w *DailyMaintenanceWindow) Next() time.Time {
	_, next := w.Hours.Around(w.Now())
	return next
}

// TimeToFinish returns the time until work of the given duration is done, with the pauses between the bursts.
func (w *DailyMaintenanceWindow) TimeToFinish(work time.Duration) time.Duration {
	left := w.TimeLeft()
	if work <= left {
		return work
	}
	work -= left
	return w.Next().Sub(w.Now()) + work + (work-1)/w.Hours.Length*(clock.Day-w.Hours.Length)
}
