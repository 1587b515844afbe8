package upkeep

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/disks"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/clock"
	"dfs/net/fault"
)

// disksChanged implements disks.Options.OnChange. A disk was lost or has returned, so the store must be surveyed again.
func (sm *StoreMaintainer) disksChanged(losses uint64) {
	sm.Pool.RecordStart(sm.ID.ID(), losses)
	sm.MissingDetector.RequestSurvey()
	sm.diskChangePending.Store(true)
	sm.diskChanges.Add(1)
}

// repairSpaceDivisor sets how much space a peer frees for repair by deleting outdated replicas: an eighth of its
// capacity. That is more than placement.WithFreeReserve holds back.
const repairSpaceDivisor = 8

// pruneOutdated implements disks.Options.Outdated. It deletes those outdated replicas of a returned disk that are safe
// to drop.
func (sm *StoreMaintainer) pruneOutdated(
	ctx context.Context, spans []blockstore.Span, drop func([]blockstore.Span) error,
) (done bool, err error) {
	if !sm.Started.Load() {
		return false, nil
	}
	stored, capacity, reserve := sm.Blocks.Measure()
	pruner := repair.OutdatedCopyPruner{
		ReturnedReplicaRegistrar: sm.newReplicaRegistrar(),
		DropCheck:                sm.DropCheck,
		LatestView:               sm.releasedView,
	}
	return pruner.Prune(ctx, spans, capacity/repairSpaceDivisor-(capacity-reserve-stored), drop)
}

// releasedView returns a view that is at least as new as the call. It waits until no mount can still read an older
// state.
func (sm *StoreMaintainer) releasedView(ctx context.Context) (*meta.StateView, error) {
	ctx, cancel := context.WithTimeout(ctx, sm.Net.ScaleTimeout(referenceCheckTimeout))
	defer cancel()
	_, v, err := sm.latestView(ctx)
	if err == nil {
		if err = sm.Store.AwaitReleasedUpTo(ctx, v.Index()); err == nil {
			return v, nil
		}
		v.Close()
	}
	return nil, fault.WrapKind("read the newest state", fault.Busy, err)
}

// ReclaimableTrashBytes returns the space that emptying the trash would free on this peer. It does no disk I/O.
func (sm *StoreMaintainer) ReclaimableTrashBytes() int64 {
	return sm.Store.TrashSize.RoomOn(sm.ID.ID())
}

// lostBlocks implements disks.Options.Lost. It returns the blocks of an extent that no peer can restore.
func (sm *StoreMaintainer) lostBlocks(id blockstore.ID) blockset.Set {
	return sm.Healer.LostBlocks(id, confirmLossAfter)
}

func (sm *StoreMaintainer) newReplicaRegistrar() repair.ReturnedReplicaRegistrar {
	return repair.ReturnedReplicaRegistrar{
		Self:    sm.ID.ID(),
		View:    sm.Store.NewestFullView,
		Members: sm.Roster.View,
		Store:   sm.Blocks,
		Propose: sm.Store.Apply,
	}
}

// reclaimInterval is the time between two checks for data that has no replica on a reachable peer.
const reclaimInterval = 5 * time.Second

// runReplicaRegistrar puts the replicas on returned disks back into the file maps, and has them scrubbed. On a peer
// with several disks, it also looks for local replicas of unreadable data whenever that data or the disks have changed.
func (sm *StoreMaintainer) runReplicaRegistrar(ctx context.Context) error {
	type passInputs struct {
		unreadable meta.DataAmount
		changes    uint64
	}
	var last passInputs // of the last complete pass
	for range clock.Ticks(ctx, reclaimInterval) {
		if !sm.Started.Load() {
			continue
		}

		sm.reclaimReturnedDisks(ctx)
		if err := errors.Join(sm.Blocks.RecordLostDisks(), sm.scrubReturnedDisks()); err != nil {
			sm.Log.Warn("cannot note whether a returned disk is verified", "err", err)
		}
		if !sm.Unverified() && sm.Healer.Stats().Waiting == 0 {
			sm.verified.reset()
		}

		if len(sm.Blocks.Disks()) == 1 {
			continue
		}

		members := sm.Roster.View()
		current := passInputs{changes: sm.diskChanges.Load()}
		v, err := sm.Store.NewestFullView()
		if err != nil {
			continue // the state is being fetched
		}
		if living := repair.LivingPeers(members); len(living) < len(members.Peers) ||
			sm.Store.Safety().Below.Extents > 0 {
			current.unreadable, err = v.Unreadable(living)
		}
		v.Close()
		if err != nil || current == last {
			continue
		}

		var reclaimed, deferred int
		if current.unreadable.Blocks > 0 {
			reclaimed, deferred, err = sm.reclaimWithoutVerify(ctx)
		}
		if reclaimed > 0 || (err != nil && ctx.Err() == nil) {
			sm.Log.Warn("a returned disk may have the last copies of some data", "used again", reclaimed, "err", err)
		}

		if err == nil && deferred == 0 {
			last = current
		}
	}
	return nil
}

// diskReturnTimeout is how long a returned disk waits for replicas that cannot be registered. After that, repair
// restores them from other peers.
const diskReturnTimeout = time.Minute

// reclaimReturnedDisks registers the replicas on returned disks in the file maps. MissingDetector can drop more
// replicas until its survey is complete, so the work ends only when a pass after the survey finds nothing.
func (sm *StoreMaintainer) reclaimReturnedDisks(ctx context.Context) {
	total := 0
	for lastProgressAt := time.Now(); ; {
		endReclaim := sm.Blocks.BeginReclaim()
		if endReclaim == nil {
			return
		}
		began := time.Now()
		surveyed := !sm.MissingDetector.IsScanning()
		n, deferred, err := sm.reclaimWithoutVerify(ctx)
		total += n
		if n > 0 || (err != nil && sm.Blocks.Failed() == nil) {
			lastProgressAt = time.Now()
		}

		if (err == nil && surveyed && n+deferred == 0) || began.Sub(lastProgressAt) > diskReturnTimeout {
			sm.Log.Info("the copies on a returned disk count again", "extents", total, "left", deferred, "err", err)
			endReclaim()
			return
		}
		if !clock.Sleep(ctx, time.Second) {
			return
		}
	}
}

// AddDisks puts the configured disks into use. A disk that cannot be used is reported, and does not prevent the start.
func (sm *StoreMaintainer) AddDisks(settings []disks.DiskSpec) {
	if err := sm.Blocks.Apply(settings); err != nil {
		sm.Log.Error("a disk of --disk is not used", "err", err, "next", fault.NextStep(err))
		sm.Events.Add("disk", "a disk of --disk is not used: "+fault.WithoutAdvice(err).Error())
	}
}

// RemoveDisk starts the removal of a disk. Unless force is set, it refuses to remove a missing or failed disk that may
// hold the only replica of some data.
func (sm *StoreMaintainer) RemoveDisk(ctx context.Context, d disks.DiskInfo, force bool) error {
	if !force && !d.First && (d.State == disks.Missing || d.State == disks.Failed) {
		audit := &repair.PreRemovalReplicaAudit{
			DropCheck: sm.DropCheck,
			View:      sm.Store.NewestFullView,
			MaxTries:  auditTries,
		}
		audit.Find = func(
			v *meta.StateView, at meta.ExtentScanCursor,
		) ([]*repair.DropRequest, meta.ExtentScanCursor, bool, error) {
			return sm.findOnLostDisk(ctx, v, at)
		}
		sm.audits.Store(d.ID, audit)
		defer sm.audits.CompareAndDelete(d.ID, audit)
		if err := audit.Run(ctx); ctx.Err() != nil {
			return fault.New("disk remove", fault.KindOfContext(ctx),
				"the other copies are not verified yet; the disk stays")
		} else if err != nil {
			return fault.Advise(fault.New("disk remove", fault.Refused,
				"%s, and may have the only copy of some data", disks.Describe(d.Path, d.State)),
				"dfsctl fsck lists the files; bring the disk back, or discard them with --force-lost")
		}
	}

	if force && !d.First {
		if err := sm.Store.CountLoss(ctx); err != nil {
			return err
		}
	}
	return sm.Blocks.Remove(d.ID, force)
}

// auditTries is the number of audits before the removal of a lost disk is refused. The retries give the other peers
// time to heal their replicas.
const auditTries = 4

// findOnLostDisk implements repair.PreRemovalReplicaAudit.Find for a missing or failed disk. It returns the extents
// that this peer lacks, and that are either still mapped to it or under-replicated. It skips data that only off-site
// snapshots refer to: such data never has an on-site replica, and its loss only causes an earlier next snapshot.
func (sm *StoreMaintainer) findOnLostDisk(
	ctx context.Context, v *meta.StateView, at meta.ExtentScanCursor,
) ([]*repair.DropRequest, meta.ExtentScanCursor, bool, error) {
	replicas, next, done, err := v.Replicas(sm.ID.ID(), at, repair.WalkStep)
	isOnlyOffSite, offSiteErr := v.OnlyInFarStates()
	replicas = slices.DeleteFunc(replicas, isOnlyOffSite)

	underReplicated, _, _, repairsErr := v.Repairs(at, repair.WalkStep)
	for _, s := range underReplicated {
		if l := s.Extent.Location; s.Have < s.Want && !l.IsStriped() && !slices.Contains(l.Peers, sm.ID.ID()) {
			replicas = append(replicas, meta.InodeExtentPair{Ino: s.Ino, Extent: s.Extent})
		}
	}

	replicas = slices.DeleteFunc(replicas, func(replica meta.InodeExtentPair) bool {
		s := replica.Extent.Span
		reply, err := sm.ExamineAt(ctx, sm.ID.ID(), ExtentHealthRequest{Extent: s.Extent, Quick: true})
		return err == nil && reply.Live.Covers(blockset.Run{First: s.First, End: s.First + s.Count})
	})
	return sm.dropRequests(sm.ID.ID(), replicas), next, done, cmp.Or(err, offSiteErr, repairsErr)
}

// troubleTextMax is the maximum length of the DiskTrouble text, which is sent by gossip.
const troubleTextMax = 100

// DiskTrouble describes the disks that are missing, failed or hanging, or returns "". A peer with a single disk reports
// a stopped block store instead.
func (sm *StoreMaintainer) DiskTrouble() string {
	if sm.Blocks.AllDisksInUse() && !sm.Blocks.AnyDiskHangs() {
		return ""
	}
	badDisks := slices.DeleteFunc(sm.Blocks.Disks(), func(d disks.DiskInfo) bool {
		return d.State != disks.Missing && d.State != disks.Failed && !d.Hangs
	})
	if len(badDisks) == 0 {
		return ""
	}

	more := ""
	if len(badDisks) > 1 {
		more = fmt.Sprintf(" (and %d more)", len(badDisks)-1)
	}
	path := []rune(badDisks[0].Path)
	text := badDisks[0].ProblemText(string(path)) + more
	for len(text) > troubleTextMax && len(path) > 0 {
		path = path[1:]
		text = badDisks[0].ProblemText("..."+string(path)) + more
	}
	return text
}

// failedDiskSalvageStore is the healer's view of the store. It first tries to copy each extent off a failed disk,
// because that disk may have the last replica and still be readable.
type failedDiskSalvageStore struct {
	*disks.Store
	maintainer *StoreMaintainer
}

// Examine implements blockstore.Mender.
func (s failedDiskSalvageStore) Examine(ctx context.Context, id blockstore.ID) (blockstore.ExtentHealth, error) {
	if err := s.Rescue(ctx, id); err != nil && ctx.Err() == nil {
		s.maintainer.Log.Debug("cannot copy an extent from a failed disk", "extent", id, "err", err)
	}
	return s.Store.Examine(ctx, id)
}
