package upkeep

import (
	"cmp"
	"context"
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/disk"
	"dfs/blockstore/pool"
	"dfs/cluster/datadir"
	"dfs/cluster/job"
	"dfs/cluster/recovery"
	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/clock"
	"dfs/net/fault"
)

const (
	sweepFirstDelay       = time.Minute // delay after a start, so that earlier sessions have expired
	sweepInterval         = time.Hour
	sweepIdleInterval     = 24 * time.Hour  // interval of passes while no session ends
	referenceCheckTimeout = 5 * time.Second // limits the wait for an up-to-date view
	// After each step of 1024 extents, the sweep pauses for this multiple of the step's duration.
	sweepPauseRatio = 4
	sweepPauseMin   = 50 * time.Millisecond // shortest pause
	sweepPauseMax   = 30 * time.Second      // longest pause, so that a slow disk is swept within days

	ampleFreeSpace = 16 << 30 // with this much free space, even a large store can wait for the window
)

// runSweeper deletes orphaned extents: those that were written to this peer's store but never committed. It checks soon
// after the start, and then hourly, whether a pass is due. An extent is deleted once two passes have found it. Passes
// normally wait for the daily maintenance window.
func (sm *StoreMaintainer) runSweeper(ctx context.Context) error {
	interval := cmp.Or(sm.SweepEvery, sweepInterval)
	timer := time.NewTimer(min(sweepFirstDelay, interval))
	defer timer.Stop()
	var schedule sweepSchedule
	notBefore := sm.resumeSweep(interval)

	for clock.Await(ctx, timer.C) {
		// The sweep deletes whatever the file maps do not refer to, so it must not run on corrupt metadata.
		if err := sm.VerifyMetadata(ctx); err != nil {
			timer.Reset(interval) // if the cause is corruption, the daemon is already exiting
			continue
		}

		if wait := time.Until(notBefore); wait > 0 {
			timer.Reset(wait)
			continue
		}

		if !sm.maySweep() {
			schedule.checksSincePass++
			if !sm.awaitSweep(ctx, interval) {
				timer.Reset(0)
				continue
			}
		}

		quarantinedDirs := slices.Concat(recovery.AsideDirs(sm.Data.Path), disk.QuarantineDirs(sm.Data.PartPath("log")),
			disk.QuarantineDirs(sm.Data.PartPath(datadir.CheckpointDir)))
		if len(quarantinedDirs) > 0 {
			sm.Log.Warn("no orphaned extents are deleted while an old log is kept aside, because it may name them",
				"remove it once nobody needs it", quarantinedDirs[0])
			timer.Reset(interval)
			continue
		}

		if sessions, v, err := sm.latestView(ctx); err == nil {
			index := v.Index()
			v.Close()
			if !schedule.checkDue(sessions, index) {
				timer.Reset(interval)
				continue
			}
		}

		isFullPass := sm.sweeper.State.After == blockstore.ID{}
		endedBefore := sm.sweeper.State.MissingBefore
		swept, err := sm.sweeper.Pass(ctx)
		sm.saveSweep()
		if err == nil && isFullPass {
			schedule.notePass()
		}

		for session := range sm.sweeper.State.MissingBefore {
			if !endedBefore[session] { // the next pass can delete its extents
				schedule.passesDue = max(schedule.passesDue, 1)
			}
		}

		if swept > 0 || (err != nil && ctx.Err() == nil) {
			sm.Log.Info("swept extents that were never committed", "extents", swept, "err", err)
		}
		timer.Reset(interval)
	}
	return nil
}

// maySweep reports whether the maintenance window is open, or the store is so full that it needs the space now.
func (sm *StoreMaintainer) maySweep() bool {
	if sm.Window.IsOpen() {
		return true
	}
	stored, capacity, reserve := sm.Blocks.Measure()
	return capacity-reserve-stored < min(capacity/repairSpaceDivisor, ampleFreeSpace)
}

// awaitSweep waits until maySweep is true. It returns false if limit passes first.
func (sm *StoreMaintainer) awaitSweep(ctx context.Context, limit time.Duration) bool {
	for ; limit > 0 && clock.Sleep(ctx, min(limit, job.BurstPollInterval)); limit -= job.BurstPollInterval {
		if sm.maySweep() {
			return true
		}
	}
	return false
}

// sweepSchedule decides when a pass over all extents is worth its cost. Nearly all orphans come from ended sessions, so
// two passes follow each change in the set of sessions. A daily pass finds the others, such as orphaned repair copies.
type sweepSchedule struct {
	sessions        []uint64 // live sessions at the last check
	passesDue       int      // passes that are still to run
	checksSincePass int      // checks since the last pass
	lastDueIndex    uint64   // log index at which passes last became due
}

// checkDue reports whether a pass is due, given the live sessions and the current log index. It is called once every
// sweepInterval.
func (s *sweepSchedule) checkDue(sessions []uint64, index uint64) bool {
	s.checksSincePass++
	if s.lastDueIndex == 0 || !slices.Equal(sessions, s.sessions) {
		s.passesDue = 2
		s.lastDueIndex = index
	} else if s.passesDue == 0 && s.checksSincePass >= int(sweepIdleInterval/sweepInterval) && index != s.lastDueIndex {
		s.passesDue = 1
		s.lastDueIndex = index
	}
	s.sessions = sessions
	return s.passesDue > 0
}

func (s *sweepSchedule) notePass() {
	s.passesDue = max(0, s.passesDue-1)
	s.checksSincePass = 0
}

// latestView returns the sessions whose writes may still be committed, and a view that was opened after them. Both are
// at least as new as the call. An ended session is included if a member has yet to replay its journal.
func (sm *StoreMaintainer) latestView(ctx context.Context) (sessions []uint64, v *meta.StateView, err error) {
	index, err := sm.Store.Applied.Quorum(ctx)
	if err != nil {
		return nil, nil, err
	}
	if err := sm.Store.Applied.Wait(ctx, index); err != nil {
		return nil, nil, err
	}

	all, err := sm.Store.Sessions()
	if err != nil {
		return nil, nil, err
	}

	if v, err = sm.Store.NewestFullView(); err != nil {
		return nil, nil, err
	}
	journals, err := v.Journals()
	if err != nil {
		v.Close()
		return nil, nil, err
	}

	sessions = sessionIDs(all)
	for _, j := range journals {
		if _, member := sm.Roster.Member(j.Peer); member {
			sessions = append(sessions, j.Session)
		}
	}
	return sessions, v, nil
}

// AreReferenced implements pool.Options.Named. It reports for each orphan whether a file map refers to its extent.
func (sm *StoreMaintainer) AreReferenced(ctx context.Context, orphans []pool.OrphanReplica) ([]bool, error) {
	ctx, cancel := context.WithTimeout(ctx, referenceCheckTimeout)
	defer cancel()
	_, v, err := sm.latestView(ctx)
	if err != nil {
		return nil, err
	}
	defer v.Close()
	return repair.AreReferenced(v, orphans)
}

// pauseSweep implements repair.OrphanSweeper.Throttle. It saves the progress, slows the pass, and interrupts it when
// the maintenance window closes.
func (sm *StoreMaintainer) pauseSweep(ctx context.Context, worked time.Duration) error {
	if time.Since(sm.sweepSavedAt) >= saveSweepInterval {
		sm.saveSweep()
	}
	clock.Sleep(ctx, min(max(sweepPauseRatio*worked, sweepPauseMin), sweepPauseMax))
	if ctx.Err() == nil && !sm.maySweep() {
		return fault.New("sweep", fault.Busy, "it continues in the next upkeep hours")
	}
	return ctx.Err()
}

func sessionIDs(all []state.Session) []uint64 {
	ids := make([]uint64, len(all))
	for i, s := range all {
		ids[i] = s.ID
	}
	return ids
}
