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

// DefaultHours is the default maintenance window. It is long enough to scrub 8 TB in two weeks at under 64 MiB/s.
var DefaultHours = clock.DailyWindow{From: 2 * time.Hour, Length: 3 * time.Hour}

const (
	windowFile         = "burst.json" // in the data directory; keeps a restart from repeating the day's window
	saveWindowInterval = 10 * time.Minute
)

func (sm *StoreMaintainer) newMaintenanceWindow() *job.DailyMaintenanceWindow {
	window := &job.DailyMaintenanceWindow{Hours: cmp.Or(sm.Hours, DefaultHours), Now: sm.Now}
	if progress := new(job.MaintenanceWindowProgress); sm.loadProgress(windowFile, progress) {
		window.Resume(*progress)
	}
	return window
}

// trackWindowProgress periodically saves how much of today's maintenance window this peer has used, until ctx ends.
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

// saveProgress writes progress as JSON to a file in the data directory. A failure is only logged, because it merely
// makes the next daemon repeat some work.
func (sm *StoreMaintainer) saveProgress(name string, progress any) {
	text, err := json.Marshal(progress)
	if err == nil {
		err = disk.Replace(sm.Data.Path, name, text)
	}
	if err != nil {
		sm.Log.Debug("cannot save the progress of the upkeep", "file", name, "err", err)
	}
}

// loadProgress reads a file that saveProgress has written, and reports whether it succeeded.
func (sm *StoreMaintainer) loadProgress(name string, progress any) bool {
	text, err := os.ReadFile(sm.Data.PartPath(name))
	return err == nil && json.Unmarshal(text, progress) == nil
}
