package upkeep

import (
	"time"

	"dfs/fs/repair"
)

// sweepFile, in the data directory, has the progress of the sweep. A peer may never run long enough for two passes.
const sweepFile = "sweep.json"

// saveSweepInterval is the time between two writes of sweepFile within a pass. Each takes two syncs.
const saveSweepInterval = time.Minute

// saveSweep writes sweepFile. Without it, the next daemon only needs longer.
func (sm *StoreMaintainer) saveSweep() {
	sm.sweepSavedAt = time.Now()
	sm.saveProgress(sweepFile, sm.sweeper.State)
}

// resumeSweep takes over the progress of the last daemon, if it can be used. It returns the end of the pause that
// follows that daemon's last pass.
func (sm *StoreMaintainer) resumeSweep(pause time.Duration) time.Time {
	var st repair.SweepState
	now := time.Now()
	if !sm.loadProgress(sweepFile, &st) || st.Ended.After(now) {
		return now
	}
	// Copied replicas have no session. If the data directory was restored from a backup, a further disk may have such
	// replicas of later files. They get a whole pause in this daemon, in which the restore is noticed.
	delete(st.Over, 0)
	sm.sweeper.State = st
	return now.Add(max(0, pause-now.Sub(st.Ended))) // a later change of the wall clock does not move it
}
