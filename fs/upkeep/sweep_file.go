package upkeep

import (
	"encoding/json"
	"os"
	"time"

	"dfs/cluster/identity"
	"dfs/cluster/level"
	"dfs/fs/repair"
)

// sweepFile, in the data directory, has the progress of the sweep. A peer may never run long enough for two passes.
const sweepFile = "sweep.json"

// saveSweepEvery is the time between two writes of sweepFile within a pass. Each takes two syncs.
const saveSweepEvery = time.Minute

// saveSweep writes sweepFile. Without it, the next daemon only needs longer.
func (u *Upkeep) saveSweep() {
	if u.Store.Machine.Level() < level.Homes {
		return
	}
	u.sweepSaved = time.Now()
	text, err := json.Marshal(u.sweeper.State)
	if err == nil {
		err = identity.WriteFile(u.Data.Path, sweepFile, text)
	}
	if err != nil {
		u.Log.Debug("cannot save the progress of the sweep", "err", err)
	}
}

// resumeSweep takes over the progress of the last daemon, if it can be used. It returns the end of the pause that
// follows that daemon's last pass.
func (u *Upkeep) resumeSweep(pause time.Duration) time.Time {
	var st repair.SweepState
	now := time.Now()
	text, err := os.ReadFile(u.Data.At(sweepFile))
	if err != nil || json.Unmarshal(text, &st) != nil || st.Ended.After(now) {
		return now
	}
	// Copied replicas have no session. If the data directory was restored from a backup, a further disk may have such
	// replicas of later files. They get a whole pause in this daemon, in which the restore is noticed.
	delete(st.Over, 0)
	u.sweeper.State = st
	return now.Add(max(0, pause-now.Sub(st.Ended))) // a later change of the wall clock does not move it
}
