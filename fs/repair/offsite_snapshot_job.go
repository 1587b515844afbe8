package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/blockstore/placement"
	"dfs/cluster/job"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// offsiteSnapshotInterval is the minimum time between off-site snapshots, unless one is requested.
const offsiteSnapshotInterval = time.Hour

// offsiteSnapshotJob takes, drops and publishes off-site snapshots. offsiteCopiesJob transfers their data and records
// their arrival.
func (j *Jobs) offsiteSnapshotJob() job.Job {
	return job.Job{
		Name:     "far states",
		Failure:  "the off-site snapshot is not renewed",
		Every:    time.Second,
		Pause:    time.Second,
		PauseMax: time.Minute,
		Step:     func(ctx context.Context) (job.StepResult, error) { return stepResult(j.renewOffsiteSnapshots(ctx)) },
	}
}

// stepResult converts an error to a job result. Losing a race with another op does not count as a failure.
func stepResult(err error) (job.StepResult, error) {
	if err != nil && !errors.Is(err, fault.Conflict) && !errors.Is(err, fault.NotExist) {
		return job.Retry, err
	}
	return job.Done, nil
}

// renewOffsiteSnapshots does the first of these that is due: publish snapshots, drop an obsolete or stalled one, or
// take a new one.
func (j *Jobs) renewOffsiteSnapshots(ctx context.Context) error {
	members := j.hooks.Roster()
	snapshots, toPublish, err := j.offsiteSnapshots(members)
	if err != nil {
		return err
	}

	for i := range toPublish {
		if err := j.publishOffsiteSnapshot(ctx, &toPublish[i]); err != nil || i == len(toPublish)-1 {
			return err
		}
	}

	if s := obsoleteOffsiteSnapshot(snapshots, members); s != nil {
		return j.advanceOffsiteSnapshot(ctx, s, meta.FarObsolete)
	}

	age := time.Since(time.Unix(0, int64(snapshots.Last))).Abs()
	if snapshots.Current || (!snapshots.Wanted && age < offsiteSnapshotInterval) {
		return nil
	}
	offsitePeers := AvailablePeers(members, placement.RedundancyCheckerFor(members).FarMembers())
	switch s := snapshots.Unfinished(); {
	case len(offsitePeers) == 0 || (s == nil && len(snapshots.List) > 1):
		return nil
	case s != nil:
		// Replace a stalled snapshot, because the files that block it may have been deleted since.
		advancing := func(id cluster.PeerID) bool { return j.Offsite.forPeer(id).stalledSnapshot.Load() != s.Number }
		if lacking := slices.DeleteFunc(offsitePeers, s.IsCompleteOn); len(lacking) == 0 ||
			slices.ContainsFunc(lacking, advancing) {
			return nil
		}
		return j.advanceOffsiteSnapshot(ctx, s, meta.FarYields)
	}

	_, err = j.hooks.WithMountsFlushed(ctx, func() error {
		_, err := j.repairer.opts.Propose(ctx, meta.TakeFarState{Time: meta.Time(time.Now().UnixNano())})
		return err
	})
	return err
}

// offsiteSnapshots returns all off-site snapshots, and those that must be published because on-site data is lost.
func (j *Jobs) offsiteSnapshots(
	members cluster.View,
) (snapshots meta.FarStates, toPublish []meta.FarState, err error) {
	v, err := j.repairer.opts.View()
	if err != nil {
		return snapshots, nil, err
	}
	defer v.Close()
	if snapshots, err = v.FarStates(); err != nil || len(snapshots.List) == 0 {
		return snapshots, nil, err
	}

	var remaining []cluster.PeerID
	for _, p := range members.Peers {
		if p.State != cluster.Dead && p.State != cluster.Lost {
			remaining = append(remaining, p.ID)
		}
	}
	toPublish, err = v.FarOffers(remaining)
	return snapshots, toPublish, err
}

// obsoleteOffsiteSnapshot returns a snapshot that no off-site peer needs, or nil.
func obsoleteOffsiteSnapshot(snapshots meta.FarStates, members cluster.View) *meta.FarState {
	for i := range snapshots.List {
		s := &snapshots.List[i]
		newest := snapshots.Newest()
		if !slices.ContainsFunc(members.Peers, func(p cluster.Peer) bool {
			keeps := slices.Contains(s.Holders, p.ID) && (s == newest || !newest.IsCompleteOn(p.ID))
			return p.CopyLater > 0 && p.Awaited() && (keeps || (s == newest && members.Far(p.ID)))
		}) {
			return s
		}
	}
	return nil
}

func (j *Jobs) advanceOffsiteSnapshot(ctx context.Context, s *meta.FarState, step meta.FarStateStep) error {
	_, err := j.repairer.opts.Propose(ctx, meta.AdvanceFarState{Number: s.Number, Step: step})
	return err
}

// publishOffsiteSnapshot turns s into an ordinary snapshot, from which users can restore files.
func (j *Jobs) publishOffsiteSnapshot(ctx context.Context, s *meta.FarState) error {
	err := j.advanceOffsiteSnapshot(ctx, s, meta.FarPublished)
	if err == nil {
		j.hooks.Event("far state offered",
			fmt.Sprintf("the newest files may lack data; the earlier off-site snapshot of the whole drive stays in "+
				"/%s/%s until you delete that snapshot", meta.SnapshotsName, s.PublicName()))
	}
	return err
}

// pendingOffsiteSnapshot returns the number of the newest off-site snapshot if it is incomplete on the peer, and
// otherwise 0.
func (rp *Repairer) pendingOffsiteSnapshot(id cluster.PeerID) (uint64, error) {
	v, err := rp.opts.View()
	if err != nil {
		return 0, err
	}
	defer v.Close()
	snapshots, err := v.FarStates()
	if s := snapshots.Newest(); s != nil && !s.IsCompleteOn(id) {
		return s.Number, err
	}
	return 0, err
}

// storedOffsiteSnapshot returns the number of the newest off-site snapshot if the peer stores all its data, and
// otherwise 0. index is the log index at which that was checked.
func (rp *Repairer) storedOffsiteSnapshot(id cluster.PeerID) (number, index uint64, err error) {
	v, err := rp.opts.View()
	if err != nil {
		return 0, 0, err
	}
	defer v.Close()
	snapshots, err := v.FarStates()
	if err != nil || snapshots.Newest() == nil {
		return 0, 0, err
	}
	if complete, err := v.HasFarState(id, snapshots.Newest()); !complete {
		return 0, 0, err
	}
	return snapshots.Newest().Number, v.Index(), nil
}

// recordSnapshotArrival marks the newest off-site snapshot as complete on a peer, once the peer has both its data and
// the log entries that refer to that data.
func (j *Jobs) recordSnapshotArrival(ctx context.Context, id cluster.PeerID) error {
	number, index, err := j.repairer.storedOffsiteSnapshot(id)
	if number == 0 {
		return err
	}

	includesPeer := func(peers []cluster.PeerID) bool { return slices.Contains(peers, id) }

	// Each step waits until the previous one has reached the peer's log.
	for _, step := range []meta.FarStateStep{meta.FarStored, meta.FarCommitted, meta.FarArrived} {
		replicated, err := j.hooks.AwaitLogReplicas(ctx, index, includesPeer)
		if !replicated || err != nil {
			return err
		}
		if step == meta.FarArrived { // recheck, because lost replicas are tracked only after FarStored
			if stillStored, _, err := j.repairer.storedOffsiteSnapshot(id); stillStored != number {
				return err
			}
		}
		r, err := j.repairer.opts.Propose(ctx, meta.AdvanceFarState{Number: number, Step: step, Peer: id})
		if err != nil {
			return err
		}
		index = r.Index
	}
	return nil
}
