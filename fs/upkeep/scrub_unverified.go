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

// unverifiedFile exists in the data directory while the maps name copies of a returned disk that nobody has read.
const unverifiedFile = "unverified"

// pendingScrubMarker is the content of unverifiedFile.
type pendingScrubMarker struct {
	targetPasses    uint64 // all copies are read when the scrub's Passes has reached it
	settledFindings uint64 // the scrub's Ever when no finding waited for the healer
}

// Unverified reports whether a disk may have changed, and no scrub has read it since.
func (sm *StoreMaintainer) Unverified() bool {
	return sm.Blocks.MayHaveChanged() || sm.scrubRequired.Load() // in the order in which OrderScrub passes it on
}

// ScrubLeft estimates how long Unverified will hold.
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
		left -= min(stored, st.Looked)
	}

	rate := sm.scrubEstimator.rate.Load()
	if rate == 0 {
		rate, _, _ = sm.Scrubber.Forecast(repair.ScrubState{Fast: true})
	}
	return cluster.ScrubMinutesLeft(left/rate/60 + 1)
}

// scrubTimeLeftEstimator has the numbers for ScrubLeft, which must not wait for a disk.
type scrubTimeLeftEstimator struct {
	targetPasses atomic.Uint64 // of unverifiedFile
	rate         atomic.Int64  // bytes a second of the fast pass; 0: not measured yet

	// used only by measure
	baselineAt time.Time
	baseline   repair.ScrubState
}

func (e *scrubTimeLeftEstimator) measure(st repair.ScrubState) {
	if !st.Fast || st.Paused || !e.baseline.Fast || st.Passes != e.baseline.Passes {
		e.baselineAt = time.Now()
		e.baseline = st
	} else if spent := time.Since(e.baselineAt); spent >= time.Second {
		e.rate.Store(int64(float64(st.Looked-e.baseline.Looked) / spent.Seconds()))
	}
}

// loadUnverified returns zeros for the numbers that it cannot read, and whether the file may exist.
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

// requireFullScrub records that only a scrub which begins from now on reads all copies.
func (sm *StoreMaintainer) requireFullScrub() error {
	sm.scrubRequired.Store(true)
	st := sm.Scrubber.State()
	sm.scrubEstimator.targetPasses.Store(passesAfterFullScrub(st))
	return sm.saveUnverified(pendingScrubMarker{passesAfterFullScrub(st), st.Ever})
}

// passesAfterFullScrub returns the scrub's Passes after a pass that has not begun yet.
func passesAfterFullScrub(st repair.ScrubState) uint64 {
	if st.Running {
		return st.Passes + 2
	}
	return st.Passes + 1
}

// scrubReturnedDisks has the store scrubbed while unverifiedFile asks for it, unless a person has paused the scrub. The
// healer forgets findings at a restart, and dismisses them unread when a disk is back. The scrub is then repeated.
func (sm *StoreMaintainer) scrubReturnedDisks() error {
	if err := sm.Blocks.OrderScrub(sm.requireFullScrub); err != nil {
		return err
	}

	marker, _ := sm.loadUnverified()
	exists := sm.scrubRequired.Load()
	st := sm.Scrubber.State()                                             // these three in this order
	healerIdle := sm.Healer.Pending() == 0 && !sm.Blocks.IsAwaitingDisk() // an awaited disk returns without a new order
	changes := sm.diskChanges.Load() + 1
	markerInvalid := marker.targetPasses == 0 || marker.targetPasses > st.Passes+2 // this or scrubFile
	if exists && (markerInvalid || (changes != sm.checkedDiskChanges && st.Ever != marker.settledFindings)) {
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
		return sm.saveUnverified(pendingScrubMarker{marker.targetPasses, st.Ever})
	}

	err := disk.Remove(sm.Data.PartPath(unverifiedFile))
	sm.scrubRequired.Store(err != nil)
	return err
}

// skipVerifyReclaimStore is the store for a ReturnedReplicaRegistrar that enters copies in the maps without reading
// them.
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
		err = errors.Join(err, sm.requireFullScrub()) // a scrub may have begun before the last op
	}
	return reclaimed, deferred, err
}
