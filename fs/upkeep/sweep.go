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
	sweepFirstDelay       = time.Minute // time after the start, when earlier sessions have ended
	sweepInterval         = time.Hour
	sweepIdleInterval     = 24 * time.Hour  // while no session ends
	referenceCheckTimeout = 5 * time.Second // time limit for finding out which extents are named
	// After each step the sweep rests for this multiple of the time that it has worked.
	sweepPauseRatio = 4
	sweepPauseMin   = 50 * time.Millisecond // minimal rest after each step of 1024 extents
	sweepPauseMax   = 30 * time.Second      // maximal rest, because the sweep of a slow disk must end within days

	ampleFreeSpace = 16 << 30 // with this much free room, even a large store can wait for the next burst
)

// runSweeper deletes extents that were written to this peer's store and never committed. It looks soon after the start
// and then hourly whether a pass is due, and deletes extents that two passes have found. Passes wait for the daily
// burst.
func (sm *StoreMaintainer) runSweeper(ctx context.Context) error {
	interval := cmp.Or(sm.SweepEvery, sweepInterval)
	timer := time.NewTimer(min(sweepFirstDelay, interval))
	defer timer.Stop()
	var schedule sweepSchedule
	notBefore := sm.resumeSweep(interval)

	for clock.Await(ctx, timer.C) {
		// The sweep deletes by the maps, so it must not trust a state that has rotted.
		if err := sm.VerifyMetadata(ctx); err != nil {
			timer.Reset(interval) // after damage the daemon ends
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
		endedBefore := sm.sweeper.State.Over
		swept, err := sm.sweeper.Pass(ctx)
		sm.saveSweep()
		if err == nil && isFullPass {
			schedule.notePass()
		}

		for session := range sm.sweeper.State.Over {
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

// maySweep reports whether it is the time for the sweep, or the store is so full that it needs the room now.
func (sm *StoreMaintainer) maySweep() bool {
	if sm.Window.IsOpen() {
		return true
	}
	stored, capacity, reserve := sm.Blocks.Measure()
	return capacity-reserve-stored < min(capacity/repairSpaceDivisor, ampleFreeSpace)
}

// awaitSweep waits until maySweep is true. It returns false after a time limit.
func (sm *StoreMaintainer) awaitSweep(ctx context.Context, limit time.Duration) bool {
	for ; limit > 0 && clock.Sleep(ctx, min(limit, job.BurstPollInterval)); limit -= job.BurstPollInterval {
		if sm.maySweep() {
			return true
		}
	}
	return false
}

// sweepSchedule decides when a pass is worth its walk over all the extents. Nearly all orphans are those of ended
// sessions, so two passes follow each change of the sessions. A daily pass finds the others, such as orphaned copies.
type sweepSchedule struct {
	sessions        []uint64 // at the last check
	passesDue       int      // passes
	checksSincePass int      // checks since the last pass
	lastDueIndex    uint64   // of the state when passes were last owed
}

// checkDue takes the living sessions and the index of the state, once every sweepInterval. It reports whether a pass is
// due.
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

// latestView returns the sessions whose writes may still be committed, and then a view. Both are at least as new as the
// call. The sessions include an ended one if a member still has to replay its journal.
func (sm *StoreMaintainer) latestView(
	ctx context.Context,
) (sessions []uint64, v *meta.StateView, err error) {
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

// AreReferenced implements pool.Options.Named.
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

// pauseSweep implements repair.OrphanSweeper.Rest.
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
