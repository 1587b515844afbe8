package upkeep

import (
	"cmp"
	"context"
	"encoding/json"
	"os"
	"time"

	"dfs/blockstore/disk"
	"dfs/cluster/job"
	"dfs/cluster/level"
	"dfs/net/clock"
)

// DefaultHours are long enough to verify 8 TB in two weeks, at less than 64 MiB a second.
var DefaultHours = clock.DailyWindow{From: 2 * time.Hour, Length: 3 * time.Hour}

const (
	burstFile      = "burst.json" // in the data directory: a restart must not begin the day's burst again
	saveBurstEvery = 10 * time.Minute
)

func (u *Upkeep) newBurst() *job.DailyBurst {
	b := &job.DailyBurst{Hours: cmp.Or(u.Hours, DefaultHours), Now: u.Now}
	if st := new(job.BurstState); u.loadProgress(burstFile, st) {
		b.Resume(*st)
	}
	return b
}

// followBurst counts and saves the time that this peer has run in the day's burst, until ctx ends.
func (u *Upkeep) followBurst(ctx context.Context) error {
	saved := u.Burst.State()
	for running := true; running; {
		running = clock.Sleep(ctx, job.BurstLook)
		st := u.Burst.State()
		unsaved := st.Ran
		if st.Began.Equal(saved.Began) {
			unsaved -= saved.Ran
		}

		over := st.Ran == u.Burst.Hours.Length
		if unsaved >= saveBurstEvery || (over && unsaved > 0) || (!running && unsaved >= job.BurstLook) {
			u.saveProgress(burstFile, st)
			saved = st
		}
	}
	return nil
}

// saveProgress writes a file of the data directory without which the next daemon only repeats some work.
func (u *Upkeep) saveProgress(name string, progress any) {
	if u.Store.Machine.Level() < level.Homes {
		return
	}
	text, err := json.Marshal(progress)
	if err == nil {
		err = disk.Replace(u.Data.Path, name, text)
	}
	if err != nil {
		u.Log.Debug("cannot save the progress of the upkeep", "file", name, "err", err)
	}
}

// loadProgress reads a file of saveProgress, and reports whether it could.
func (u *Upkeep) loadProgress(name string, progress any) bool {
	text, err := os.ReadFile(u.Data.At(name))
	return err == nil && json.Unmarshal(text, progress) == nil
}
