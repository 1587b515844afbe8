package driveadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/plural"
)

// ReplicaSpace implements admin.ReplicaSpaceHandler.
func (svc *FileAdminService) ReplicaSpace(ctx context.Context, path, text string) (admin.ReplicaSpace, error) {
	top, err := svc.lookupDir(ctx, path)
	if err != nil {
		return admin.ReplicaSpace{}, err
	}
	next, _, err := plannedLayout(top, text)
	if err != nil {
		return admin.ReplicaSpace{}, err
	}
	return svc.replicaSpace(ctx, top, next)
}

// replicaSpace checks whether the data below top fits if top gets the layout next. See admin.ReplicaSpaceHandler.
func (svc *FileAdminService) replicaSpace(
	ctx context.Context, top meta.Inode, next placement.Layout,
) (admin.ReplicaSpace, error) {
	checker := placement.RedundancyCheckerFor(svc.Roster.View())
	isSafer := checker.TargetCopies(next) > checker.TargetCopies(top.Layout)
	if next.IsStriped() || (!isSafer && !top.Layout.IsStriped()) {
		return admin.ReplicaSpace{}, nil
	}
	if svc.FS != nil && svc.RequireQuorum("layout") == nil {
		_ = svc.FS.LogClosed(ctx) // files that cannot be flushed need no further replicas yet
	}

	v, err := svc.Store.NewestFullView()
	if err != nil {
		return admin.ReplicaSpace{}, err
	}
	defer v.Close()

	var raise replicaRaise
	following, unlistedDirs, err := svc.followingInodes(ctx, v, top, next.Redundancy())
	if err != nil {
		return admin.ReplicaSpace{}, err
	}
	raise.unlistedDirs = unlistedDirs
	if raise.demands, err = v.SpaceForRaise(ctx, next.Goal(), following); err != nil {
		return admin.ReplicaSpace{}, err
	}
	if !isSafer {
		// Data that has yet to be converted to the stripes may have fewer replicas than next, and gets more at once.
		replacesStripes := func(d placement.RepairSpaceDemand) bool { return d.Growth < 1 }
		raise.demands = slices.DeleteFunc(raise.demands, replacesStripes)
		if len(raise.demands) == 0 {
			return admin.ReplicaSpace{}, nil
		}
	}

	repairs, err := v.NewFreeingForecast(nil)
	if err == nil {
		err = repairs.CountMissing(checker)
	}
	if err != nil {
		return admin.ReplicaSpace{}, err
	}
	raise.pendingRepairs = repairs.Missing
	return raise.judge(svc.Store.WithReclaimableAsFree(ctx, svc.Pool.View())), nil
}

// followingInodes returns top and the files and directories below it that would inherit the redundancy next from it.
func (svc *FileAdminService) followingInodes(
	ctx context.Context, v *meta.StateView, top meta.Inode, next placement.Redundancy,
) (following map[meta.Ino]bool, unlistedDirs int, _ error) {
	topInherited, readErr := v.FollowingRedundancies(top)
	following = map[meta.Ino]bool{top.Ino: true}

	unlistedDirs, err := walkNames(ctx, svc, top, topInherited,
		func(inherited []placement.Redundancy, entry meta.Dentry) (inheritedBelow []placement.Redundancy) {
			n := entry.Inode
			if own := n.Layout.Redundancy(); own == next || !slices.Contains(inherited, own) {
				return nil
			}

			following[n.Ino] = true
			if n.Type == meta.Dir && readErr == nil {
				inheritedBelow, readErr = v.FollowingRedundancies(n)
			}
			return inheritedBelow
		})
	return following, unlistedDirs, errors.Join(err, readErr)
}

// replicaRaise describes the space that a higher replica count needs.
type replicaRaise struct {
	demands        []placement.RepairSpaceDemand
	pendingRepairs []placement.RepairSpaceDemand // they compete for the space, and may overlap with demands
	unlistedDirs   int                           // whose data the demands lack
}

// judge compares the raise with the free space of the members. It answers admin.FitsNo only if the replicas do not fit
// even if the peers whose free space is unknown take any amount.
func (r replicaRaise) judge(members cluster.View) admin.ReplicaSpace {
	members = placement.WithSharedRoomDivided(members) // a copy
	for i := range members.Peers {
		members.Peers[i].Stored += members.Peers[i].InFlight
	}

	space := admin.ReplicaSpace{Fits: admin.FitsUnknown}
	for _, d := range r.demands {
		space.NeededBytes += int64(float64(d.Bytes)*d.Growth) * int64(d.Pieces)
	}
	need := "the additional replicas need " + cluster.FormatBytes(space.NeededBytes)

	fits := func(demands []placement.RepairSpaceDemand) bool {
		_, unplaced := placement.SimulateRepair(members, demands)
		return len(unplaced) == 0
	}
	switch {
	case !fits(r.demands):
		space.Fits = admin.FitsNo
		space.Warning = fmt.Sprintf("%s, which does not fit on the peers that can take them (%s free); "+
			"writes fail for all users once the drive is full", need, cluster.FormatBytes(roomFor(r.demands, members)))
	case !fits(withKnownReceivers(r.demands, members)):
		space.Warning = need + ", and may not fit: the free space of an offline peer or disk is unknown"
	case len(r.demands) > 0 && !fits(slices.Concat(r.demands, r.pendingRepairs)):
		space.Warning = need + ", and may not fit: other data is waiting for replicas too"
	case r.unlistedDirs > 0:
		space.Warning = "the additional replicas may not fit: you may not list " +
			plural.Count(r.unlistedDirs, "directory", "directories") + " below it"
	default:
		space.Fits = admin.FitsYes
	}
	return space
}

// roomFor returns the known free space of the peers that may take a replica for one of the demands.
func roomFor(demands []placement.RepairSpaceDemand, members cluster.View) (bytes int64) {
	for i := range members.Peers {
		p := &members.Peers[i]
		mayTake := func(d placement.RepairSpaceDemand) bool { return slices.Contains(d.To, p.ID) }
		if placement.IsRoomKnown(p) && slices.ContainsFunc(demands, mayTake) {
			bytes += max(0, placement.Room(p))
		}
	}
	return bytes
}

// withKnownReceivers returns the demands without the receivers whose free space is unknown.
func withKnownReceivers(demands []placement.RepairSpaceDemand, members cluster.View) []placement.RepairSpaceDemand {
	demands = slices.Clone(demands)
	for i := range demands {
		demands[i].To = slices.DeleteFunc(slices.Clone(demands[i].To), func(id cluster.PeerID) bool {
			p := members.Find(id)
			return p == nil || !placement.IsRoomKnown(p)
		})
	}
	return demands
}
