package repair

import (
	"context"
	"errors"
	"slices"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// ReclaimedStore is the part of a peer's own store that a Reclaimer uses.
type ReclaimedStore interface {
	Indexed
	Examine(context.Context, blockstore.ID) (blockstore.Condition, error)
	// Keep makes sure that no earlier delete or power cut removes the blocks that the store has of an extent now.
	Keep(context.Context, blockstore.ID) error
}

// Reclaimer undoes the work of Claims for a disk that has come back. The peer gave up that disk's replicas because
// other peers had them. If those fail before repair has ended, the disk has the last copies, and no map names them.
type Reclaimer struct {
	Self    cluster.PeerID
	View    func() (*meta.Image, error)
	Store   ReclaimedStore
	Propose func(context.Context, meta.Op) (meta.Result, error)
}

// NotDead returns the members that may still supply their replicas.
func NotDead(members cluster.View) (ids []cluster.PeerID) {
	for _, p := range members.Peers {
		if p.Seen != cluster.Dead {
			ids = append(ids, p.ID)
		}
	}
	return ids
}

// Pass adds this peer to the locations of the pieces that its store has intact, and whose holders are all dead or
// removed. It returns their number, and the number of pieces that need another pass.
func (r *Reclaimer) Pass(ctx context.Context, members cluster.View) (reclaimed, later int, err error) {
	there := append(NotDead(members), r.Self)
	var at meta.Place
	for done := false; !done; {
		var plans []*Plan
		if plans, at, done, err = r.look(ctx, at, there); err != nil {
			return reclaimed, later, err
		}
		for _, p := range plans {
			if len(p.Dropping) > 0 {
				later++
				continue
			}
			switch ok, err := r.reclaim(ctx, p, members); {
			case errors.Is(err, fault.Conflict), errors.Is(err, fault.Stale):
				later++
			case err != nil:
				return reclaimed, later, err
			case ok:
				reclaimed++
			}
		}
	}
	return reclaimed, later, nil
}

// look returns the next pieces that the store's index has, and that the maps place on none of the given peers.
func (r *Reclaimer) look(
	ctx context.Context, at meta.Place, there []cluster.PeerID,
) (plans []*Plan, next meta.Place, done bool, err error) {
	v, err := r.View()
	if err != nil {
		return nil, at, false, err
	}
	defer v.Close()
	list, next, done, err := v.Replicas(cluster.PeerID{}, at, WalkStep)
	if err = errors.Join(err, ctx.Err()); err != nil {
		return nil, at, false, err
	}
	isThere := func(id cluster.PeerID) bool { return slices.Contains(there, id) }
	byID := map[blockstore.ID][]*Plan{}
	for _, k := range list {
		if k.Ino == meta.Striped || slices.ContainsFunc(k.Extent.Holders(), isThere) {
			continue
		}
		id := k.Extent.Span.Extent
		live, err := r.Store.Live(ctx, id)
		if err != nil {
			return nil, at, false, err
		}
		if len(blocksOf(k.Extent).Minus(live)) == 0 {
			p := &Plan{Short: meta.Short{Ino: k.Ino, Extent: k.Extent}}
			plans, byID[id] = append(plans, p), append(byID[id], p)
		}
	}
	if len(plans) > 0 {
		err = FindDropping(v, r.Self, byID)
	}
	return plans, next, done, err
}

// reclaim adds this peer to the location of a piece, and reports false if the store's copy is not intact.
func (r *Reclaimer) reclaim(ctx context.Context, p *Plan, members cluster.View) (bool, error) {
	next := p.Extent
	if err := r.Store.Keep(ctx, next.Span.Extent); err != nil {
		return false, err
	}
	c, err := r.Store.Examine(ctx, next.Span.Extent)
	if err != nil || len(blocksOf(next).Minus(c.Live.Minus(c.Bad))) > 0 {
		return false, err
	}
	next.Location.Peers = append(slices.DeleteFunc(slices.Clone(next.Location.Peers),
		func(id cluster.PeerID) bool { return members.Find(id) == nil }), r.Self)
	_, err = r.Propose(ctx, meta.Replace{Ino: p.Ino, Old: []extent.Extent{p.Extent}, New: []extent.Extent{next}})
	return err == nil, err
}
