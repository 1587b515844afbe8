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
	windowFile         = "burst.json" // in the data directory: a restart must not begin the day's burst again
	saveWindowInterval = 10 * time.Minute
)

func (sm *StoreMaintainer) newMaintenanceWindow() *job.DailyMaintenanceWindow {
	window := &job.DailyMaintenanceWindow{Hours: cmp.Or(sm.Hours, DefaultHours), Now: sm.Now}
	if progress := new(job.MaintenanceWindowProgress); sm.loadProgress(windowFile, progress) {
		window.Resume(*progress)
	}
	return window
}

// trackWindowProgress counts and saves the time that this peer has run in the day's burst, until ctx ends.
func (sm *StoreMaintainer) trackWindowProgress(ctx context.Context) error {
	saved := sm.Window.State()
	for running := true; running; {
		running = clock.Sleep(ctx, job.BurstPollInterval)
		progress := sm.Window.State()
		unsaved := progress.Ran
		if progress.Began.Equal(saved.Began) {
			unsaved -= saved.Ran
		}

		windowEnded := progress.Ran == sm.Window.Hours.Length
		if unsaved >= saveWindowInterval || (windowEnded && unsaved > 0) ||
			(!running && unsaved >= job.BurstPollInterval) {
			sm.saveProgress(windowFile, progress)
			saved = progress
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
