package trash

import (
	"context"
	"slices"
	"time"

	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// Other programs on the peers' disks cannot ask for room. So versions take at most half of the room that files and
// snapshots leave, even if nothing waits.

// ceilingGracePeriod is the time for which the versions must be too large. Reports and counts lag behind deletions.
const ceilingGracePeriod = 2 * peerReportDelay

// versionSpaceLimitState is the leader's state for enforcing that limit.
type versionSpaceLimitState struct {
	nextCheckAt   time.Duration // of the next check, by the clock Running
	exceededLimit int64         // the limit at the last check, if versions were due

	// Nothing was due in a trash of lastCleanBlocks blocks under lastCleanLimit.
	lastCleanBlocks uint64
	lastCleanLimit  int64
}

// driveSpace returns the space of the drive under the root's layout, once some bytes are freed. The trash counts as
// free.
func (s *SizeEstimator) driveSpace(
	v *meta.StateView, members cluster.View, freed map[cluster.PeerID]int64,
) (placement.DriveSpace, error) {
	root, err := v.Stat(meta.Root)
	members.Peers = slices.Clone(s.AsFree(members, v).Peers)
	for i := range members.Peers {
		p := &members.Peers[i]
		p.Stored = max(0, p.Stored-freed[p.ID])
		p.Errors = 0
		p.InFlight = 0
	}
	return placement.SpaceOf(members, root.Layout), err
}

func shareOfVersions(s placement.DriveSpace) int64 { return s.Total / versionShare }
func limitOfVersions(s placement.DriveSpace) int64 { return max(s.Free/2, shareOfVersions(s)) }

// enforceCeiling drops the versions that two checks in a row find beyond their limit, and reports whether there were
// any.
func (pg *Purger) enforceCeiling(ctx context.Context, trash meta.TrashState, now time.Time) (dropped bool, err error) {
	ceiling := &pg.ceiling
	if trash.Blocks == 0 || pg.stepStart < ceiling.nextCheckAt {
		return false, nil
	}

	began := pg.Running()
	previousLimit := ceiling.exceededLimit
	due, limit, err := pg.versionsOverCeiling(ctx, trash, now)
	ceiling.nextCheckAt = began + max(ceilingGracePeriod, pauseRatio*(pg.Running()-began))
	ceiling.exceededLimit = 0
	switch {
	case err != nil || len(due) == 0:
		return false, err
	case previousLimit == 0:
		ceiling.nextCheckAt = pg.Running() + ceilingGracePeriod
		ceiling.exceededLimit = limit
		return false, nil
	}

	pg.reportShortage(trash, now, "versions take over half of the free space, so older ones go early")
	return true, pg.drop(ctx, due, meta.GaveWay, now)
}

// versionsOverCeiling returns the versions that exceed the limit, and that limit. No favourite is among them.
func (pg *Purger) versionsOverCeiling(
	ctx context.Context, trash meta.TrashState, now time.Time,
) (due []meta.TrashEntry, limit int64, err error) {
	members := pg.Members()
	ceiling := &pg.ceiling
	if !isSettled(members) {
		return nil, 0, nil
	}

	v, err := pg.View()
	if err != nil {
		return nil, 0, err
	}
	defer v.Close()

	space, err := pg.Size.driveSpace(v, members, nil)
	limit = limitOfVersions(space)
	unchanged := trash.Blocks == ceiling.lastCleanBlocks &&
		max(ceiling.lastCleanLimit-limit, limit-ceiling.lastCleanLimit) <= limit/driftShare
	if err != nil || limit == 0 || trash.Bytes() <= limit || unchanged {
		return nil, 0, err
	}

	chooser := &evictionChooser{view: v, members: members, order: &evictionOrder{view: v}, openFiles: pg.filesInUse()}
	pendingFreedBytes, err := chooser.countPendingFreed(nil)
	if err == nil {
		err = chooser.order.findFallbacks(now, trash.WantedAt)
	}

	size := pg.Size
	// versions go after this check, so its limit must not come from an old count
	if err == nil && ceiling.exceededLimit > 0 {
		size, err = size.recounted(ctx, v)
	}
	if err == nil {
		space, err = size.driveSpace(v, members, pendingFreedBytes)
	}
	if err != nil {
		return nil, 0, err
	}

	limit = max(limitOfVersions(space), ceiling.exceededLimit)
	due, err = chooser.versionsOverLimit(ctx, limit, shareOfVersions(space))
	if err == nil && len(due) == 0 {
		ceiling.lastCleanBlocks = trash.Blocks
		ceiling.lastCleanLimit = limit
	}
	return due, limit, err
}

// versionsOverLimit returns the older versions that must go for a limit, as far as that frees anything. They keep their
// share even if the favourites alone exceed the limit, or one overwritten film would cost all letters their history.
func (c *evictionChooser) versionsOverLimit(ctx context.Context, limit, share int64) ([]meta.TrashEntry, error) {
	// The limit excludes the room that deleted snapshots and files still keep, so the weights must exclude it too.
	versions, err := c.order.rankedByBytes(ctx, limit, c.view.NewFreeingForecast)
	surplus := weightOf(versions) - limit
	older := slices.DeleteFunc(versions, func(v rankedVersion) bool { return v.rank != rankOrdinary })
	c.order.excessEntries = excessVersions(older, max(weightOf(older)-surplus, share))
	if err != nil || len(c.order.excessEntries) == 0 {
		return nil, err
	}
	// never reached, so it uses each version, and needs room on each peer
	never := func(predictedFreedSpace) bool { return false }
	t, err := c.runTrial(ctx, never, nil, depthExcessOnly)
	if err != nil {
		return nil, err
	}
	return c.helpfulEntries(t)
}
