package upkeep

import (
	"time"

	"dfs/fs/repair"
)

// sweepFile, in the data directory, holds the progress of the sweep. Without it, a peer that restarts often might never
// complete two passes.
const sweepFile = "sweep.json"

// saveSweepInterval is the time between two writes of sweepFile during a pass. Each write costs two fsyncs.
const saveSweepInterval = time.Minute

// saveSweep writes sweepFile.
func (sm *StoreMaintainer) saveSweep() {
	sm.sweepSavedAt = time.Now()
	sm.saveProgress(sweepFile, sm.sweeper.State)
}

// resumeSweep loads the progress of the previous daemon, if it is usable. It returns the earliest time for the next
// pass, which is pause after the last one.
func (sm *StoreMaintainer) resumeSweep(pause time.Duration) time.Time {
	var st repair.SweepState
	now := time.Now()
	if !sm.loadProgress(sweepFile, &st) || st.Ended.After(now) {
		return now
	}
	// Replicas made by repair have session 0. If the data directory was restored from a backup, an additional disk may
	// hold such replicas of newer files. Keep them for a full pause in this daemon, so that the restore is detected
	// first.
	delete(st.MissingBefore, 0)
	sm.sweeper.State = st
	return now.Add(max(0, pause-now.Sub(st.Ended))) // monotonic, so unaffected by changes of the wall clock
}
