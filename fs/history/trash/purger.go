package trash

import (
	"cmp"
	"context"
	"slices"
	"time"

	"dfs/fs/meta"
	"dfs/net/caps"
	"dfs/net/clock"
	"dfs/net/cluster"
)

var stepMax = caps.New("entries of the trash in a step", 1<<14, 4)

const (
	expireInterval = 2 * time.Second
	uptimeInterval = 10 * time.Minute // how often the uptime is logged
)

// Purger drops the entries whose time has come, and lets entries and expendable snapshots give way. It runs on the
// leader.
type Purger struct {
	View    func() (*meta.StateView, error)
	Propose ProposeFunc
	Recall  func(context.Context, meta.Inode) error // ends a delegation
	Members func() cluster.View
	Stuck   func() bool              // repair cannot make missing copies
	Cramped func() bool              // the disks of the metadata are so full that new names are refused
	Open    func() map[meta.Ino]bool // the files without a name that programs have open
	Event   func(kind, text string, pairs ...any)
	Now     func() time.Time
	Running func() time.Duration // a clock that cannot be set
	Changes *LateWriteCandidates // must be subscribed to the state
	Size    *SizeEstimator
	Gain    FreedSpaceEstimator // may be nil

	entriesMax uint64 // 0: EntriesMax
	movesMax   uint64 // 0: MovesMax
	purgerState
}

// purgerState is what a Purger knows in one term.
type purgerState struct {
	stepStart time.Duration // at the last step
	uptime    time.Duration // meta.TrashState.Uptime, with the part that is not logged yet

	lastExpiryAt time.Time
	writtenFiles writtenAfterUnlinkFiles
	lateWrites   lateWriteFinder
	// room that was being freed at the last check; nil: there was no shortage
	pendingFreedBytes map[cluster.PeerID]int64
	checkedDropAt     meta.Time // meta.TrashState.DroppedAt at the last check
	lastRequestAt     meta.Time // of the last RequestTrashEviction
	batchStreak       int       // batches that were freed in a row
	yields            map[cluster.PeerID]*deletionYield
	minCapacities     recentMinPeerCapacities
	prolongCursor     retentionExtendCursor
	ceiling           versionSpaceLimitState
	metadataPause     reclaimGracePeriod

	// by the clock Running
	evictionRequests                    map[meta.WriteSpaceDemand]time.Duration // when writes have asked for room
	nextCheck, pausedUntil, lastBatchAt time.Duration
	nextMoveExpiry, nextMoveEviction    time.Duration
}

// Begin forgets earlier terms.
func (pg *Purger) Begin() { pg.purgerState = purgerState{stepStart: pg.Running()} }

// Step drops the entries that are due, and reports whether it has dropped any.
func (pg *Purger) Step(ctx context.Context) (dropped bool, err error) {
	rescueErr := pg.rescueLateWrites(ctx) // which may need the room that the purge makes
	movesErr := pg.purgeMoves(ctx)
	dropped, err = pg.purge(ctx)
	return dropped, cmp.Or(err, rescueErr, movesErr)
}

func (pg *Purger) purge(ctx context.Context) (dropped bool, err error) {
	now := pg.Now()
	v, err := pg.View()
	if err != nil {
		return false, err
	}

	trash, err := v.Trash()
	if err == nil {
		err = pg.checkMetadataPause(v, trash)
	}
	if err != nil {
		v.Close()
		return false, err
	}

	pg.countUptime(trash)
	pg.trackEvictionRequests(trash, now)
	var due []meta.TrashEntry
	if trash.Entries > 0 && now.Sub(pg.lastExpiryAt).Abs() >= expireInterval {
		if due, err = expiredEntries(v, now, pg.uptime); err == nil && !stepMax.Full(len(due)) {
			pg.lastExpiryAt = now
		}
		due = pg.withoutRescuable(v, due)
	}
	v.Close()

	if err == nil && trash.Entries > 0 {
		err = pg.prolongEntries(ctx, due)
	}
	if err == nil && pg.uptime-trash.Uptime >= uptimeInterval {
		_, err = pg.Propose(ctx, meta.DropTrash{Cause: meta.Expired, Uptime: pg.uptime})
	}

	switch {
	case err != nil:
		return false, err
	case len(due) > 0:
		return true, pg.drop(ctx, due, meta.Expired, now)
	}

	if dropped, err = pg.evictEarly(ctx, trash, now); dropped || err != nil {
		return dropped, err
	}
	return pg.enforceCeiling(ctx, trash, now)
}

// drop drops entries, except for displaced files that were written since the last rescue.
func (pg *Purger) drop(ctx context.Context, entries []meta.TrashEntry, cause meta.TrashDropCause, now time.Time) error {
	op := meta.DropTrash{Cause: cause, Time: meta.Time(now.UnixNano())}
	if slices.ContainsFunc(entries, isDisplaced) {
		op.Seen = pg.lateWrites.seenIndex
	}
	return pg.Propose.dropWithTemplate(ctx, op, entries)
}

// countUptime adds the time since the last step. An empty trash needs no uptime, and so causes no log entries.
func (pg *Purger) countUptime(t meta.TrashState) {
	now := pg.Running()
	pg.uptime = max(pg.uptime, t.Uptime) + now - pg.stepStart
	pg.stepStart = now
	if t.Entries == 0 {
		pg.uptime = t.Uptime
	}
}

// expiredEntries returns entries whose time is over both by the wall clocks and by the uptime. It skips those that a
// clock has put into the future.
func expiredEntries(
	v *meta.StateView, now time.Time, uptime time.Duration,
) (due []meta.TrashEntry, err error) {
	retentions, err := v.TrashRetentions()
	for _, retention := range retentions {
		after := meta.TrashKey{Keep: retention}
		more := true
		for n := 1; more && err == nil; n = pageSize { // usually the first entry decides
			var list []meta.TrashEntry
			list, err = v.TrashAfter(after, n)
			more = len(list) == n
			for _, e := range list {
				after = e.Key
				if uptime-e.Uptime < retention.Duration() {
					more = false
					break
				}
				if e.Expires() <= meta.Time(now.UnixNano()) {
					due = append(due, e)
				} else if !clock.IsFarAhead(time.Unix(0, int64(e.Time)), now) {
					more = false
					break
				}
			}
			if stepMax.Full(len(due)) {
				return due, err
			}
		}
	}
	return due, err
}
