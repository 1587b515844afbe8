// Package upkeep maintains a peer's own block store. It stores logged extents, syncs new data, deletes freed blocks,
// purges leftover plaintext, scrubs, heals bad replicas, and answers other peers' queries about the store. Package
// repair implements the individual passes; this package schedules them and connects them to the network.
package upkeep

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/disks"
	"dfs/blockstore/kv/badger"
	"dfs/blockstore/pool"
	"dfs/cluster/checkpoint"
	"dfs/cluster/datadir"
	"dfs/cluster/events"
	"dfs/cluster/identity"
	"dfs/cluster/job"
	"dfs/cluster/roster"
	"dfs/cluster/stage"
	"dfs/cluster/statelog"
	"dfs/fs/drive"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/peer"
)

// syncRetryPause is the pause after a failed sync. If the block store has stopped, each retry tries again to drop its
// unsynced replicas.
const syncRetryPause = 5 * time.Second

// Dependencies are the parts and settings of a peer that its StoreMaintainer uses.
type Dependencies struct {
	ID          *identity.Identity
	Data        *datadir.Dir
	Log         *slog.Logger
	Events      *events.RecentRing
	KV          *badger.Store // the replicated state on disk
	Checkpoints *checkpoint.Saver
	Store       *drive.MetaStore
	Roster      *roster.Roster
	Net         *peer.Net
	Pool        *pool.Pool

	Started          *atomic.Bool          // set once this peer has caught up and is serving
	Leading          func() bool           // reports whether this peer is the leader
	Copying          func() bool           // reports whether this peer is restoring missing replicas
	HistoryConfirmed func() bool           // reports whether all storage peers share this peer's log history
	Quit             func(error)           // stops the daemon
	OnStoreChecked   func(context.Context) // called whenever the store has all extents that the state expects

	MoveShard func(context.Context, extent.Extent) error    // see repair.Repairer.MoveShard
	Recall    func(context.Context, uint64, meta.Ino) error // see repair.Options.Recall

	TasksEncryptedFile string        // marker file in the tasks directory; exists if task data is encrypted
	SweepEvery         time.Duration // interval of the checks for orphaned extents; default 1 h

	Hours clock.DailyWindow // the daily maintenance window; default DefaultHours
	Now   func() time.Time  // the local wall clock
}

// StoreMaintainer maintains this peer's own block store.
type StoreMaintainer struct {
	Dependencies

	Blocks          *disks.Store
	Window          *job.DailyMaintenanceWindow
	MissingDetector *repair.MissingReplicaDetector
	DropCheck       *repair.ReplicaDropSafetyCheck
	Healer          *repair.LocalReplicaRepairer
	Scrubber        *repair.Scrubber
	MissedDeletions MissedDeletions
	loggedFlusher   repair.RaftLogExtentFlusher
	freedDeleter    repair.FreedBlockDeleter
	sweeper         repair.OrphanSweeper
	sweepSavedAt    time.Time
	checkRunning    atomic.Bool // checkNewExtents is running
	badReports      *badReplicaReports

	SyncedIndex         atomic.Uint64 // the data of all commits up to this log index is on disk
	DeletedIndex        atomic.Uint64 // all blocks freed up to this log index are deleted
	HoldsLastCopy       atomic.Bool   // the store has stopped with unsynced extents that no other peer has
	Encrypted           atomic.Bool   // no user data remains on disk in plaintext
	legacyTruncated     legacyTruncatedFiles
	tailCheckBegun      atomic.Bool      // repair.LostFileTailChecker.BeginChecks has succeeded
	loggedFlush         loggedFlushState // used only by run, except for confirmStreak
	surveysReadOnly     atomic.Bool      // SurveyReadOnly is running
	stoppedScrubStarted bool             // the scrub of a stopped store has begun; used only by run

	scrubRequired  atomic.Bool // unverifiedFile exists, or could not be written
	scrubEstimator scrubTimeLeftEstimator
	verified       verifiedExtents

	diskChangePending  atomic.Bool   // a disk was lost or has returned, and run has not handled that yet
	diskChanges        atomic.Uint64 // counts the calls of disksChanged
	checkedDiskChanges uint64        // diskChanges + 1 at the last scrubReturnedDisks; used only there
	delayedEvents      delayedLossEvents
	// audits maps the ID of each member or disk that is being removed, as text, to its *repair.PreRemovalReplicaAudit.
	audits sync.Map
}

// Open opens the block store with opts, after adding its own callbacks to them. The caller must run and close Blocks,
// and subscribe MissingDetector and MissedDeletions to the replicated state.
func Open(deps Dependencies, opts disks.Options) (_ *StoreMaintainer, err error) {
	sm := &StoreMaintainer{Dependencies: deps, badReports: newBadReplicaReports()}
	sm.MissedDeletions.maintainer = sm
	marker, unverified := sm.loadUnverified()
	sm.scrubEstimator.targetPasses.Store(marker.targetPasses)
	sm.scrubRequired.Store(unverified)

	sm.Window = sm.newMaintenanceWindow()
	sm.MissingDetector = sm.newMissingDetector() // first, because the store reports its disks while it opens
	sm.MissingDetector.RequestSurvey()

	opts.Outdated = sm.pruneOutdated
	opts.Lost = sm.lostBlocks
	opts.Expendable = sm.ReclaimableTrashBytes
	opts.OnChange = sm.disksChanged
	opts.Reclaims = true
	opts.First.OnBad = func(id blockstore.ID) { sm.Healer.SuspectRotten(id, 0) } // not called during Open
	opts.First.OnIndex = func(err error) { sm.quitIfCorrupt("the block index", err) }
	sm.Blocks, err = disks.Open(opts)
	if err != nil {
		return nil, err
	}

	sm.delayedEvents.delaying = !sm.Blocks.AllDisksInUse()
	sm.Pool.RecordStart(sm.ID.ID(), sm.Blocks.Losses())
	sm.DropCheck = &repair.ReplicaDropSafetyCheck{
		Stores:           sm,
		Pool:             sm.Pool,
		Members:          sm.Roster.View,
		IndexedBlocks:    sm.indexedBlocks,
		ConfirmLossAfter: confirmLossAfter,
	}
	sm.Healer = sm.newHealer()
	sm.Scrubber = sm.newScrubber() // uses the healer

	sm.loggedFlusher.Self = sm.ID.ID()
	sm.loggedFlusher.View = sm.Store.NewestFullView
	sm.loggedFlusher.Store = sm.Blocks
	sm.loggedFlusher.Propose = sm.confirmLogged
	sm.freedDeleter = repair.FreedBlockDeleter{Self: sm.ID.ID(), View: sm.Store.NewestFullView, Store: sm.Blocks}
	sm.sweeper = repair.OrphanSweeper{
		Store:        sm.Blocks,
		LatestView:   sm.blockSweepIfRestored(sm.latestView),
		AwaitRelease: sm.Store.AwaitReleasedUpTo,
		Throttle:     sm.pauseSweep,
	}
	return sm, nil
}

func (sm *StoreMaintainer) newMissingDetector() *repair.MissingReplicaDetector {
	return &repair.MissingReplicaDetector{
		Self: sm.ID.ID(),
		View: sm.Store.NewestFullView,
		Live: func(ctx context.Context, id blockstore.ID) (blockset.Set, error) {
			return sm.Blocks.Live(ctx, id)
		},
		Propose:      sm.Store.Apply,
		OnDamaged:    sm.reportDamaged,
		AwaitingDisk: func() bool { return sm.surveysReadOnly.Load() || sm.Blocks.IsAwaitingDisk() },
		StoreRefuses: sm.loggedFlusher.Refused,

		RegisteringDisk: func() bool { return sm.Blocks.BeginReclaim() != nil },
		ExistsElsewhere: func(ctx context.Context, e extent.Extent) bool {
			return newOtherHolderCheck(sm.Roster.View(), sm.ExamineAt)(ctx, e)
		},
	}
}

// Start starts the background loops in s. It needs the mount in order to purge plaintext from the mount's journal.
func (sm *StoreMaintainer) Start(s *stage.GoroutineGroup, mounted *drive.Mount) {
	s.Run("own replicas", sm.run)
	s.Run("unsynced ends", sm.runTailChecks)
	s.Run("daily burst", sm.trackWindowProgress)
	s.Run("sweep", sm.runSweeper)
	s.Run("data of leaving members", sm.auditLeavingMembers)
	s.Run("leftovers", sm.MissedDeletions.run)
	s.Run("last copies", sm.runReplicaRegistrar)
	s.Run("plain remains", (&plaintextPurger{StoreMaintainer: sm, mount: mounted}).run)
	s.Run("late disks", sm.releaseDelayedEvents)
	s.Run("healer", sm.Healer.Run)
	s.Run("scrub", sm.Scrubber.Run)
	s.Run("word of bad replicas", sm.sendBadReplicaReports)
}

// run is the main loop. On each tick it stores logged extents, checks and syncs new extents, and deletes freed blocks.
func (sm *StoreMaintainer) run(ctx context.Context) error {
	verified := false        // verifyAfterStart has succeeded since the last disk change
	var nextSyncAt time.Time // delays the retry of a failed sync
	lastAnswering := 0       // number of peers that answered at the last tick

	if sm.Blocks.UnreadPages() > 0 { // the unreadable records may refer to any extent
		sm.MissingDetector.Reset()
	}
	for range clock.Ticks(ctx, stage.CheckInterval) {
		if sm.diskChangePending.Swap(false) {
			verified = false
			sm.Healer.Retry()
		}

		if !verified {
			verified = sm.verifyAfterStart(ctx)
		}

		_, answering := roster.Others(new(sm.Roster.View()), sm.ID.ID())

		// A peer that is reachable again may have the blocks that the healer needs.
		if len(answering) > lastAnswering {
			sm.Healer.Retry()
		}
		lastAnswering = len(answering)

		deletable := sm.storeLoggedExtents(ctx)

		// Read the index before the check, so that SyncedIndex covers only commits whose extents were checked.
		index := sm.Store.Applied.Index()
		if verified && sm.checkNewExtents(ctx) {
			sm.OnStoreChecked(ctx)
			if time.Now().After(nextSyncAt) && !sm.syncLocalExtents(ctx, index) {
				nextSyncAt = time.Now().Add(syncRetryPause)
			}
		}

		if sm.Blocks.Failed() != nil {
			sm.scrubStoppedStore()
			continue
		}

		done, err := sm.freedDeleter.DeleteFreed(ctx, min(deletable, sm.Store.Releases.Prefix()))
		if err == nil {
			sm.DeletedIndex.Store(done)
		} else if !errors.Is(err, statelog.ErrFetching) {
			sm.Log.Warn("cannot delete freed blocks", "err", err)
		}
	}
	return nil
}

// verifyAfterStart finds the unsynced extents that were lost in a power cut. It reports whether the check is complete.
func (sm *StoreMaintainer) verifyAfterStart(ctx context.Context) bool {
	if !sm.Started.Load() { // the state is not up to date yet
		return false
	}
	if err := sm.beginTailCheck(ctx); err != nil {
		sm.Log.Warn("cannot check the unsynced ends of files", "err", err)
		return false
	}

	v := repair.StartupVerifier{
		Self:      sm.ID.ID(),
		View:      sm.Store.NewestFullView,
		Store:     sm.Blocks,
		Propose:   sm.Store.Apply,
		OnDamaged: sm.reportDamaged,
	}
	if !sm.Blocks.AllDisksInUse() { // the missing disk may return with the last replica
		v.ExistsElsewhere = newOtherHolderCheck(sm.Roster.View(), sm.ExamineAt)
		if err := sm.Blocks.RecordAbsentDisks(); err != nil {
			sm.Log.Warn("cannot note that a disk is offline", "err", err)
		}
	}

	lost, damaged, err := v.Run(ctx)
	if lost+damaged > 0 {
		sm.Log.Warn("extents that were not synced are gone", "copied again from others", lost, "damaged", damaged)
	}
	if err != nil && ctx.Err() == nil {
		sm.Log.Warn("cannot check for extents lost before they were synced", "err", err)
	}
	return err == nil
}

// reportDamaged hands an extent with no known replica to the healer, which identifies its file and retries
// periodically.
func (sm *StoreMaintainer) reportDamaged(replica meta.InodeExtentPair) {
	sm.Healer.SuspectMissing(replica)
}

// surveySlice is the time per tick that is spent on the survey, which checks after each start that the store has all
// extents that the file maps place on this peer.
const surveySlice = 100 * time.Millisecond

// SurveyBriefly runs the survey for up to a second before this peer starts serving. That is enough for a small store,
// which is therefore never reported as unchecked.
func (sm *StoreMaintainer) SurveyBriefly(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	sm.checkNewExtents(ctx)
}

// SurveyReadOnly is like SurveyBriefly, but proposes no ops. If a replica is missing, the survey remains unfinished and
// is repeated once this peer is serving.
func (sm *StoreMaintainer) SurveyReadOnly(ctx context.Context) {
	sm.surveysReadOnly.Store(true)
	defer sm.surveysReadOnly.Store(false)
	sm.SurveyBriefly(ctx)
}

// checkNewExtents checks that the store has the extents of new commits, and continues the survey. It reports whether
// all new extents were checked.
func (sm *StoreMaintainer) checkNewExtents(ctx context.Context) (done bool) {
	if sm.checkRunning.Swap(true) { // SurveyBriefly can overlap with run
		return false
	}
	defer sm.checkRunning.Store(false)

	lost := 0
	var err error
	for end := time.Now().Add(surveySlice); ; {
		var n int
		n, done, err = sm.MissingDetector.CheckPending(ctx)
		lost += n
		if err != nil || !sm.MissingDetector.IsScanning() || time.Now().After(end) {
			break
		}
	}

	if lost > 0 {
		sm.Log.Warn("the block store lacks extents; they are copied again from other peers", "extents", lost)
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, statelog.ErrFetching) {
		sm.Log.Warn("cannot check new commits against the block store", "err", err)
	}
	return done
}

// syncLocalExtents syncs the extents of all commits up to index, unless they are known to be durable already. It
// returns false if the sync fails, except when the store has stopped and other peers have all its unsynced extents.
func (sm *StoreMaintainer) syncLocalExtents(ctx context.Context, index uint64) bool {
	v := sm.Store.FullView(0)
	_, waiting, err := v.UnsyncedCommits()
	missed, missedErr := v.Missed(sm.ID.ID(), 0, 1)
	v.Close()
	if err != nil || missedErr != nil || (!waiting && len(missed) == 0) || index == sm.SyncedIndex.Load() {
		return true
	}

	if err := sm.Blocks.SyncDeferred(ctx); err != nil && (sm.Blocks.Failed() == nil || !sm.dropUnsyncedReplicas(ctx)) {
		return false // the caller retries; the unsynced extents stay readable meanwhile
	}
	if !sm.diskChangePending.Load() { // a lost disk may have had unsynced extents
		sm.SyncedIndex.Store(index)
	}
	return true
}

// syncedOnlyStore hides the unsynced extents of a stopped store, because they may never reach the disk.
type syncedOnlyStore struct{ *disks.Store }

// Live returns the blocks that are on disk, or none if the index can no longer be read.
func (s syncedOnlyStore) Live(ctx context.Context, id blockstore.ID) (blockset.Set, error) {
	live, err := s.DurableBlocks(ctx, id)
	if err != nil {
		return nil, ctx.Err()
	}
	return live, nil
}

// dropUnsyncedReplicas removes this peer from the holders of its unsynced extents after its block store has stopped. An
// extent that no live peer has is kept: it can still be read here until the machine shuts down. dropUnsyncedReplicas
// reports whether all unsynced extents were dropped.
func (sm *StoreMaintainer) dropUnsyncedReplicas(ctx context.Context) bool {
	v := repair.StartupVerifier{
		Self:            sm.ID.ID(),
		View:            sm.Store.NewestFullView,
		Store:           syncedOnlyStore{sm.Blocks},
		Propose:         sm.Store.Apply,
		ExistsElsewhere: newOtherHolderCheck(sm.Roster.View(), sm.ExamineAt),
	}
	heldElsewhere, onlyHere, err := v.Run(ctx)
	if heldElsewhere > 0 || (onlyHere > 0 && !sm.HoldsLastCopy.Swap(true)) {
		sm.Log.Error("the block store has stopped; other peers have its unsynced extents", "extents", heldElsewhere,
			"only here", onlyHere)
	}
	return err == nil && onlyHere == 0
}

// newOtherHolderCheck returns a function that reports whether another live peer confirms that it has a whole extent.
// The extent's list of holders is not enough, because it may include peers that are offline or removed. A peer that
// fails to answer is not asked again.
func newOtherHolderCheck(
	view cluster.View, ask func(context.Context, cluster.PeerID, ExtentHealthRequest) (*ExamineReply, error),
) func(context.Context, extent.Extent) bool {
	reachable := map[cluster.PeerID]bool{}
	for _, p := range view.Peers {
		reachable[p.ID] = p.ID != view.Self && p.Seen == cluster.Alive
	}
	return func(ctx context.Context, e extent.Extent) bool {
		return slices.ContainsFunc(e.Holders(), func(id cluster.PeerID) bool {
			if !reachable[id] {
				return false
			}
			reply, err := ask(ctx, id, ExtentHealthRequest{Extent: e.Span.Extent, Quick: true})
			reachable[id] = err == nil
			return err == nil &&
				reply.Live.Minus(reply.Bad).Covers(blockset.Run{First: e.Span.First, End: e.Span.First + e.Span.Count})
		})
	}
}

// scrubStoppedStore starts a single scrub of a stopped block store, so that extents that have become unreadable are
// restored from other peers.
func (sm *StoreMaintainer) scrubStoppedStore() {
	if sm.stoppedScrubStarted {
		return
	}
	sm.stoppedScrubStarted = true
	sm.StartScrub()
}
