package upkeep

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/disk"
	"dfs/blockstore/disks"
	"dfs/fs/repair"
	"dfs/net/cluster"
)

// unverifiedFile exists in the data directory while the file maps refer to replicas on a returned disk that have not
// been scrubbed yet.
const unverifiedFile = "unverified"

// pendingScrubMarker is the content of unverifiedFile.
type pendingScrubMarker struct {
	targetPasses    uint64 // all replicas are verified once ScrubState.Passes reaches this value
	settledFindings uint64 // ScrubState.Ever when the healer last had no pending findings
}

// Unverified reports whether a disk may have been modified while it was away, and has not been scrubbed since.
func (sm *StoreMaintainer) Unverified() bool {
	// Check in this order, because OrderScrub sets the second flag before it clears the first.
	return sm.Blocks.MayHaveChanged() || sm.scrubRequired.Load()
}

// ScrubLeft estimates the time until Unverified becomes false.
func (sm *StoreMaintainer) ScrubLeft() cluster.ScrubMinutesLeft {
	if !sm.Unverified() {
		return 0
	}

	st := sm.Scrubber.State()
	passes := sm.scrubEstimator.targetPasses.Load()
	if sm.Blocks.MayHaveChanged() {
		passes = passesAfterFullScrub(st)
	}
	switch {
	case st.Passes >= passes: // only the healer has work left
		return 0
	case st.Paused:
		return cluster.ScrubPaused
	}

	stored := sm.Blocks.Usage().Live
	left := int64(passes-st.Passes) * stored
	if st.Running {
		left -= min(stored, st.BytesRead)
	}

	rate := sm.scrubEstimator.rate.Load()
	if rate == 0 {
		rate, _, _ = sm.Scrubber.Forecast(repair.ScrubState{Fast: true})
	}
	return cluster.ScrubMinutesLeft(left/rate/60 + 1)
}

// scrubTimeLeftEstimator caches the inputs of ScrubLeft, which must not block on disk I/O.
type scrubTimeLeftEstimator struct {
	targetPasses atomic.Uint64 // copy of pendingScrubMarker.targetPasses
	rate         atomic.Int64  // bytes/s of the fast pass; 0 until measured

	// used only by measure
	baselineAt time.Time
	baseline   repair.ScrubState
}

func (e *scrubTimeLeftEstimator) measure(st repair.ScrubState) {
	if !st.Fast || st.Paused || !e.baseline.Fast || st.Passes != e.baseline.Passes {
		e.baselineAt = time.Now()
		e.baseline = st
	} else if spent := time.Since(e.baselineAt); spent >= time.Second {
		e.rate.Store(int64(float64(st.BytesRead-e.baseline.BytesRead) / spent.Seconds()))
	}
}

// loadUnverified reads unverifiedFile. Unreadable fields are zero, and exists is false only if the file is certainly
// absent.
func (sm *StoreMaintainer) loadUnverified() (marker pendingScrubMarker, exists bool) {
	b, err := os.ReadFile(sm.Data.PartPath(unverifiedFile))
	_, _ = fmt.Sscan(string(b), &marker.targetPasses, &marker.settledFindings)
	return marker, !errors.Is(err, fs.ErrNotExist)
}

func (sm *StoreMaintainer) saveUnverified(marker pendingScrubMarker) error {
	if old, _ := sm.loadUnverified(); old == marker {
		return nil
	}
	return disk.Replace(sm.Data.Path, unverifiedFile, fmt.Appendln(nil, marker.targetPasses, marker.settledFindings))
}

// requireFullScrub records that the store stays unverified until a scrub pass that starts after this call has finished.
func (sm *StoreMaintainer) requireFullScrub() error {
	sm.scrubRequired.Store(true)
	st := sm.Scrubber.State()
	sm.scrubEstimator.targetPasses.Store(passesAfterFullScrub(st))
	return sm.saveUnverified(pendingScrubMarker{passesAfterFullScrub(st), st.FoundEver})
}

// passesAfterFullScrub returns the value that st.Passes will have after the first pass that has not started yet.
func passesAfterFullScrub(st repair.ScrubState) uint64 {
	if st.Running {
		return st.Passes + 2
	}
	return st.Passes + 1
}

// scrubReturnedDisks keeps a scrub running while unverifiedFile exists, unless a user has paused it, and removes the
// file when all replicas are verified. The healer loses its pending findings at a restart, and discards them when a
// disk returns, so in both cases the scrub is repeated.
func (sm *StoreMaintainer) scrubReturnedDisks() error {
	if err := sm.Blocks.OrderScrub(sm.requireFullScrub); err != nil {
		return err
	}

	marker, _ := sm.loadUnverified()
	exists := sm.scrubRequired.Load()
	// The order of these three reads matters.
	st := sm.Scrubber.State()
	// An awaited disk does not trigger another scrub when it returns, so keep the marker until then.
	healerIdle := sm.Healer.Pending() == 0 && !sm.Blocks.IsAwaitingDisk()
	changes := sm.diskChanges.Load() + 1
	// Either the marker or scrubFile may have been damaged or lost.
	markerInvalid := marker.targetPasses == 0 || marker.targetPasses > st.Passes+2
	if exists && (markerInvalid || (changes != sm.checkedDiskChanges && st.FoundEver != marker.settledFindings)) {
		return sm.requireFullScrub()
	}

	sm.checkedDiskChanges = changes
	if !exists {
		return nil
	}

	sm.scrubEstimator.targetPasses.Store(marker.targetPasses)
	sm.scrubEstimator.measure(st)
	if st.Passes < marker.targetPasses && !st.Paused && !(st.Running && st.Fast) {
		sm.StartScrub()
	}

	switch {
	case !healerIdle:
		return nil
	case st.Passes < marker.targetPasses:
		return sm.saveUnverified(pendingScrubMarker{marker.targetPasses, st.FoundEver})
	}

	err := disk.Remove(sm.Data.PartPath(unverifiedFile))
	sm.scrubRequired.Store(err != nil)
	return err
}

// skipVerifyReclaimStore is the store of a ReturnedReplicaRegistrar that registers replicas without reading them. It
// requires a full scrub instead.
type skipVerifyReclaimStore struct {
	*disks.Store
	maintainer *StoreMaintainer
}

// CancelDeletes implements repair.ReturnedDiskStore.
func (s skipVerifyReclaimStore) CancelDeletes(ctx context.Context, ids ...blockstore.ID) error {
	return errors.Join(s.maintainer.requireFullScrub(), s.Store.CancelDeletes(ctx, ids...))
}

// reclaimWithoutVerify runs one pass of the ReturnedReplicaRegistrar. It must not overlap with scrubReturnedDisks.
func (sm *StoreMaintainer) reclaimWithoutVerify(ctx context.Context) (reclaimed, deferred int, err error) {
	r := sm.newReplicaRegistrar()
	r.Store = skipVerifyReclaimStore{sm.Blocks, sm}
	if reclaimed, deferred, err = r.Pass(ctx); reclaimed > 0 {
		err = errors.Join(err, sm.requireFullScrub()) // a scrub may have started before the last replica was registered
	}
	return reclaimed, deferred, err
}
