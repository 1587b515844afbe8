package repair

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/pool"
	"dfs/cluster/job"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// RaftLogExtentFlusher writes logged extents (small extents whose data travels in the Raft log) to the local store, and
// confirms them. The replicated state keeps their data until then.
type RaftLogExtentFlusher struct {
	Self  cluster.PeerID
	View  func() (*meta.StateView, error)
	Store interface {
		blockstore.Store
		IndexedStore
	}
	Propose func(context.Context, meta.Op) (meta.Result, error)

	storedIndex  uint64 // all extents logged up to this index are stored
	storeRefused atomic.Bool
}

// Refused reports whether the store rejected an extent in the last pass.
func (f *RaftLogExtentFlusher) Refused() bool { return f.storeRefused.Load() }

// StorePending stores the logged extents that are assigned to this peer. Calls must not overlap.
//
// It returns the log index up to which freed blocks may be deleted: deleting a block before its extent is stored would
// leak it. Deletions are not held back if the store rejects extents, because it may need the space.
func (f *RaftLogExtentFlusher) StorePending(ctx context.Context) (deletable uint64, err error) {
	v, err := f.View()
	if err != nil {
		return f.storedIndex, err
	}

	index := v.Index()
	var ids []blockstore.ID
	if index != f.storedIndex {
		ids, err = f.putPending(ctx, v)
	}
	v.Close()

	// Sync before confirming, because the confirmation drops the data from the state.
	if len(ids) > 0 {
		var syncErr error
		ids, syncErr = f.sync(ctx, ids)
		err = errors.Join(err, syncErr)
	}

	f.storeRefused.Store(err != nil && ctx.Err() == nil)
	if confirmErr := confirmStored(ctx, f.Propose, f.Self, ids); confirmErr != nil {
		return f.storedIndex, confirmErr
	}
	if err == nil {
		f.storedIndex = index
	}
	return index, err
}

// putPending writes this peer's pending logged extents to the store. It returns those that the store accepted, even on
// error.
func (f *RaftLogExtentFlusher) putPending(
	ctx context.Context, v *meta.StateView,
) (ids []blockstore.ID, failure error) {
	list, err := v.AllLogged()
	if err != nil {
		return nil, err
	}
	for _, logged := range list {
		if !slices.Contains(logged.Waiting, f.Self) {
			continue
		}

		stored, err := v.LoggedExtent(logged.Span.Extent)
		if err == nil && stored == nil {
			err = fault.New("store logged extent", fault.Corrupt, "the state lacks the bytes of %v", logged.Span.Extent)
		}
		if err == nil {
			err = f.Store.Put(ctx, *stored)
		}

		switch {
		case err == nil:
			ids = append(ids, stored.ID)
		case errors.Is(err, fault.Corrupt), errors.Is(err, fault.Exist): // only this extent is affected
			failure = err
		default:
			return ids, err
		}
	}
	return ids, failure
}

// sync syncs the store, and returns the extents that are now durable. It looks each one up, because Sync also succeeds
// if a disk was lost after the Put.
func (f *RaftLogExtentFlusher) sync(ctx context.Context, ids []blockstore.ID) (durable []blockstore.ID, err error) {
	if err := f.Store.Sync(ctx); err != nil {
		return nil, err
	}
	for _, id := range ids {
		live, err := f.Store.Live(ctx, id)
		if err != nil {
			return durable, err
		}
		if len(live) == 0 {
			return durable, fault.New("store logged extent", fault.NotExist, "%v is gone after its put", id)
		}
		durable = append(durable, id)
	}
	return durable, nil
}

// confirmStored records in the log that the extents no longer wait for peer p.
func confirmStored(
	ctx context.Context, propose func(context.Context, meta.Op) (meta.Result, error), p cluster.PeerID,
	ids []blockstore.ID,
) error {
	for batch := range slices.Chunk(ids, meta.ConfirmLoggedMax) {
		if _, err := propose(ctx, meta.ConfirmLoggedExtents{Peer: p, Extents: batch}); err != nil {
			return err
		}
	}
	return nil
}

// loggedExtentsJob releases logged extents that are still waiting for former members.
func (j *Jobs) loggedExtentsJob() job.Job {
	return job.Job{
		Name:    "logged extents",
		Every:   10 * time.Second,
		Failure: "logged extents still wait for former members",
		Step: func(ctx context.Context) (job.StepResult, error) {
			return job.Done, j.repairer.StopWaitingForFormerPeers(ctx)
		},
	}
}

// StopWaitingForFormerPeers confirms logged extents on behalf of removed and lost peers. It skips an extent that no
// peer has stored and that a file still uses, because the state may hold its only copy.
func (rp *Repairer) StopWaitingForFormerPeers(ctx context.Context) error {
	byPeer, err := rp.extentsOfFormerPeers()
	for p, ids := range byPeer {
		err = errors.Join(err, confirmStored(ctx, rp.opts.Propose, p, ids))
	}
	return err
}

// extentsOfFormerPeers returns, for each former member, the logged extents that can stop waiting for it.
func (rp *Repairer) extentsOfFormerPeers() (map[cluster.PeerID][]blockstore.ID, error) {
	v, err := rp.opts.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	list, err := v.AllLogged()
	if err != nil || len(list) == 0 {
		return nil, err
	}

	members, err := v.PeersThatFree()
	if err != nil {
		return nil, err
	}
	list = slices.DeleteFunc(list, func(info meta.LoggedExtentInfo) bool {
		return len(Without(info.Waiting, members)) == 0
	})
	candidates := make([]pool.OrphanReplica, len(list))
	for i, info := range list {
		candidates[i] = pool.OrphanReplica{Span: info.Span, Note: info.Note}
	}
	isReferenced, err := AreReferenced(v, candidates)
	if err != nil {
		return nil, err
	}

	byPeer := map[cluster.PeerID][]blockstore.ID{}
	for i, info := range list {
		for _, p := range Without(info.Waiting, members) {
			if info.Stored || !isReferenced[i] {
				byPeer[p] = append(byPeer[p], info.Span.Extent)
			}
		}
	}
	return byPeer, nil
}
