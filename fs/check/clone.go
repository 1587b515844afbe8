package check

import (
	"context"

	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// IsSafeToClone reports whether, for all that is known, a clone of a file is as safe as a copy that is written now.
// Such a copy would reach only the members that answer, and the far ones later.
func (c Checker) IsSafeToClone(ctx context.Context, v *meta.StateView, file meta.Inode) (bool, error) {
	if unsynced, err := v.Unsynced(file.Ino); err != nil || len(unsynced) > 0 {
		return false, err
	}
	extents, err := v.Extents(file.Ino, 0, file.Size)
	if err != nil {
		return false, err
	}

	d := c.newDurabilityCheck(v)
	present := checkerForPresent(d.members)
	for _, e := range extents {
		holders, err := d.confirmedHolders(ctx, present, file.Ino, e)
		if err != nil || !matchesFreshCopy(present, file.Layout, e.Location, holders) {
			return false, err
		}
	}
	return true, nil
}

// checkerForPresent returns a checker for which only the members that answer count.
func checkerForPresent(v cluster.View) *placement.RedundancyChecker {
	members := make([]cluster.Member, len(v.Peers))
	for i, p := range v.Peers {
		members[i] = p.Member
		if p.Counts() && p.Seen != cluster.Alive {
			members[i].State = cluster.Dead
		}
	}
	return placement.NewRedundancyChecker(members)
}

// confirmedHolders returns the present members that have their replica or shard of e, or have it in their log.
func (d *durabilityCheck) confirmedHolders(
	ctx context.Context, present *placement.RedundancyChecker, ino meta.Ino, e extent.Extent,
) (holders []cluster.PeerID, _ error) {
	for k, id := range e.Location.Peers {
		if !present.Counts(id) {
			continue
		}
		missed, err := d.missedFiles[id].has(ino)
		if err != nil {
			return nil, err
		}

		var has bool
		switch {
		case missed && !e.Location.IsStriped(): // shards are on disk before a file names them
		case d.Upkeep.Pool.AwaitsLoggedExtent(e.Span.Extent, id):
			has = !d.isInTransit(ctx, e, k)
		default:
			has = d.confirmsCopy(ctx, e, k)
		}
		if has {
			holders = append(holders, id)
		}
	}
	return holders, nil
}

// matchesFreshCopy reports whether data on these holders survives as many failures as new data would.
func matchesFreshCopy(
	present *placement.RedundancyChecker, layout placement.Layout, at placement.ExtentLocation,
	holders []cluster.PeerID,
) bool {
	freshCopies := max(min(present.TargetCopies(layout), present.MemberCount()), 1)
	v := present.Verdict(layout.GoalOf(at), holders)
	return v.Have-v.Need >= freshCopies-1 && v.Crowded == 0
}
