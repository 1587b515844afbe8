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

// RaftLogExtentFlusher puts logged extents into a peer's own store, and confirms them. The state keeps their bytes
// until then.
type RaftLogExtentFlusher struct {
	Self  cluster.PeerID
	View  func() (*meta.StateView, error)
	Store interface {
		blockstore.Store
		IndexedStore
	}
	Propose func(context.Context, meta.Op) (meta.Result, error)

	storedIndex  uint64 // no extent of an entry up to this index waits for this peer
	storeRefused atomic.Bool
}

// Refused reports whether the store has refused an extent in the last pass.
func (f *RaftLogExtentFlusher) Refused() bool { return f.storeRefused.Load() }

// StorePending stores the logged extents that wait for this peer. It returns the index up to which freed blocks may be
// deleted: a block that is deleted before its extent is put would stay in the store. A store that refuses extents may
// need room, so it does not hold deletions back. Two passes must not overlap.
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

	// An extent is confirmed only when it is on disk, because the state then drops its bytes.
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

// putAwaited returns the extents that the store has accepted, also after an error.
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

// sync returns those of the extents that are on disk. A sync also succeeds if a disk was lost since the put.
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

// confirmStored proposes that the extents no longer wait for a peer.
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

// loggedJob drops logged extents that wait for former members.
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

// ExcuseFormerPeers stops waiting for removed and lost peers to store logged extents. But if no peer has stored an
// extent, the state may have its only copy, and keeps it for as long as a file uses it.
func (rp *Repairer) StopWaitingForFormerPeers(ctx context.Context) error {
	byPeer, err := rp.extentsOfFormerPeers()
	for p, ids := range byPeer {
		err = errors.Join(err, confirmStored(ctx, rp.opts.Propose, p, ids))
	}
	return err
}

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
