package upkeep

import (
	"cmp"
	"context"
	"encoding/json"
	"os"
	"time"

	"dfs/blockstore/disk"
	"dfs/cluster/job"
	"dfs/net/clock"
)

// DefaultHours are long enough to verify 8 TB in two weeks, at less than 64 MiB a second.
var DefaultHours = clock.DailyWindow{From: 2 * time.Hour, Length: 3 * time.Hour}

const (
	burstFile         = "burst.json" // in the data directory: a restart must not begin the day's burst again
	saveBurstInterval = 10 * time.Minute
)

func (sm *StoreMaintainer) newMaintenanceWindow() *job.DailyMaintenanceWindow {
	b := &job.DailyMaintenanceWindow{Hours: cmp.Or(sm.Hours, DefaultHours), Now: sm.Now}
	if st := new(job.MaintenanceWindowProgress); sm.loadProgress(burstFile, st) {
		b.Resume(*st)
	}
	return b
}

// trackWindowProgress counts and saves the time that this peer has run in the day's burst, until ctx ends.
func (sm *StoreMaintainer) trackWindowProgress(ctx context.Context) error {
	saved := sm.Burst.State()
	for running := true; running; {
		running = clock.Sleep(ctx, job.BurstPollInterval)
		st := sm.Burst.State()
		unsaved := st.Ran
		if st.Began.Equal(saved.Began) {
			unsaved -= saved.Ran
		}

		windowEnded := st.Ran == sm.Burst.Hours.Length
		if unsaved >= saveBurstInterval || (windowEnded && unsaved > 0) ||
			(!running && unsaved >= job.BurstPollInterval) {
			sm.saveProgress(burstFile, st)
			saved = st
		}
	}
	return nil
}

// saveProgress writes a file of the data directory without which the next daemon only repeats some work.
func (sm *StoreMaintainer) saveProgress(name string, progress any) {
	text, err := json.Marshal(progress)
	if err == nil {
		err = disk.Replace(sm.Data.Path, name, text)
	}
	if err != nil {
		sm.Log.Debug("cannot save the progress of the upkeep", "file", name, "err", err)
	}
}

// loadProgress reads a file of saveProgress, and reports whether it could.
func (sm *StoreMaintainer) loadProgress(name string, progress any) bool {
	text, err := os.ReadFile(sm.Data.PartPath(name))
	return err == nil && json.Unmarshal(text, progress) == nil
}
