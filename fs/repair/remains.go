package repair

import (
	"context"
	"errors"
	"slices"

	"dfs/blockstore"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// Remains. An extent with a block that is bad everywhere cannot be copied as a whole. It would keep its peer from
// leaving, and its other blocks from getting their copies. So the receiver stores what can still be read, and from then
// on reports the rest as damaged, like the other holders.

// metDamage reports whether a copy may have failed because of a bad block.
func metDamage(err error) bool { return errors.Is(err, fault.Damaged) || errors.Is(err, fault.Corrupt) }

// copyRemains makes a peer store the readable blocks of p. It refuses if the others may only be out of reach.
func (k *Keeper) copyRemains(ctx context.Context, p *Plan, to cluster.PeerID) error {
	members := k.o.Members()
	isMember := func(id cluster.PeerID) bool { return members.Find(id) != nil }
	if !slices.ContainsFunc(p.Extent.Holders(), isMember) {
		return fault.New("raise", fault.Damaged, "no member holds %v", p.Extent.Span.Extent)
	}
	peers := slices.DeleteFunc(slices.Clone(p.Extent.Location.Peers),
		func(id cluster.PeerID) bool { return !isMember(id) })
	if err := k.o.Gate.allDisks(ctx, peers); err != nil {
		return err
	}
	return k.o.Gate.Holders.Adopt(ctx, to, meta.MapEntry{Ino: p.Ino, Extent: p.Extent})
}

// raiseRemains gives a damaged piece one more replica.
func (k *Keeper) raiseRemains(ctx context.Context, p *Plan) error {
	v, err := k.o.View()
	if err != nil {
		return err
	}
	file, err := v.Stat(p.Ino)
	if v.Close(); err != nil {
		return err
	}
	have := p.Extent.Location.Peers
	picked, _, err := k.o.Pick(file.Layout, have).Pick(k.room(p), 1, p.Extent.Span.Count,
		slices.Concat(have, p.Dropping, p.useless))
	if err == nil {
		err = k.copyRemains(ctx, p, picked[0])
	}
	if err == nil {
		p.New, p.remains = picked, true
		k.nameNew(p)
	}
	return err
}

// Adopt stores and syncs the blocks of a piece that its holders can still supply. It fails if one does not answer.
func (h *Healer) Adopt(ctx context.Context, k meta.MapEntry) error {
	s, pieces := &suspect{id: k.Extent.Span.Extent, ino: k.Ino}, []meta.MapEntry{k}
	c, err := h.Store.Examine(ctx, s.id)
	if err != nil {
		return err
	}
	if l := k.Extent.Location; c.Blocks == 0 && !l.Sealed() && !l.Striped() {
		c.Blocks = blockstore.MaxBlocks // the map does not have its length, and later pieces must fit
	}
	got, _, err := h.gather(ctx, pieces, lacks(pieces, c))
	if err == nil && len(got.set) > 0 {
		err = h.Store.Mend(ctx, got.patch(s, pieces, c))
	}
	if err != nil {
		return err
	}
	return h.Store.Sync(ctx)
}
