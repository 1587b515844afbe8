package rewrite

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"dfs/blockstore/placement"
	"dfs/cluster"
	"dfs/cluster/fault"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/repair"
)

// Thin walks over all extents once and drops surplus replicas. They arise when copies were made during a member's
// absence and the member then returns, or when a draining member's extents have been copied. As many replicas remain as
// the layout asks for, all on members that are present, and one of them was just read back. It returns how many extents
// it thinned.
func (rw *Rewriter) Thin(ctx context.Context) (thinned int, err error) {
	return rw.thinAll(ctx, rw.o.Members, func(*cluster.View, meta.Short, meta.Inode) bool { return true })
}

// Empty is Thin for a cluster in which not all is well. It thins only extents with a replica on a drained member, and
// only if members without a problem keep as many replicas as the layout wants once the dead ones are back.
func (rw *Rewriter) Empty(ctx context.Context) (thinned int, err error) {
	reliable := func() cluster.View {
		v := rw.o.Members()
		v.Peers = slices.Clone(v.Peers)
		for i := range v.Peers {
			if v.Peers[i].Trouble != "" {
				v.Peers[i].Seen = cluster.Suspect
			}
		}
		return v
	}
	return rw.thinAll(ctx, reliable, func(v *cluster.View, s meta.Short, file meta.Inode) bool {
		staying, drained := 0, false
		for _, p := range v.Peers {
			if p.Awaited() {
				staying++
			}
			drained = drained || p.Drains() && slices.Contains(s.Extent.Location.Peers, p.ID)
		}
		return drained && s.Want >= placement.Target(file.Layout, staying)
	})
}

// thinAll thins the extents for which the given function returns true.
func (rw *Rewriter) thinAll(
	ctx context.Context, view func() cluster.View, may func(*cluster.View, meta.Short, meta.Inode) bool,
) (thinned int, err error) {
	var at meta.Place
	for done := false; !done; {
		v, err := rw.o.View()
		if err != nil {
			return thinned, err
		}
		members := view()
		var list []meta.Short
		list, at, done, err = v.SurplusIn(repair.Drained(members), at, repair.WalkStep)
		var files []meta.Inode
		for _, s := range list {
			file, serr := v.Stat(s.Ino)
			err = errors.Join(err, serr)
			files = append(files, file)
		}
		v.Close()
		if err != nil {
			return thinned, err
		}
		var n atomic.Int64
		repair.EachCopy(len(list), func(i int) int64 { return list[i].Extent.Span.Bytes() }, func(i int) {
			if !may(&members, list[i], files[i]) {
				return
			}
			switch err := rw.thin(ctx, members, list[i], files[i]); {
			case err == nil:
				n.Add(1)
			case !errors.Is(err, fault.Conflict) && ctx.Err() == nil:
				rw.o.Log.Debug("an extent keeps more copies than it needs",
					"extent", list[i].Extent.Span.Extent, "err", err)
			}
		})
		thinned += int(n.Load())
		if ctx.Err() != nil {
			return thinned, ctx.Err()
		}
	}
	return thinned, nil
}

func (rw *Rewriter) thin(ctx context.Context, members cluster.View, s meta.Short, file meta.Inode) error {
	keep, err := placement.Keep(rw.o.Pick(file.Layout, nil), members, s.Extent.Location.Peers, s.Want)
	if err != nil {
		return err
	}
	if keep, err = stayApart(members, s.Goal, s.Extent.Location.Peers, keep); err != nil {
		return err
	}
	if err := rw.oneIsGood(ctx, s.Extent, keep); err != nil {
		return err
	}
	next := s.Extent
	next.Location.Peers = keep
	_, err = rw.o.Propose(ctx, meta.Replace{Ino: s.Ino, Old: []extent.Extent{s.Extent}, New: []extent.Extent{next}})
	return err
}

// oneIsGood reads the replicas on the given peers until one is whole. Rot is unknown until it is read, so a surplus
// replica may be the last good one. The pool reports bad replicas, and their peers heal them before a later try.
func (rw *Rewriter) oneIsGood(ctx context.Context, e extent.Extent, peers []cluster.PeerID) (err error) {
	for _, id := range peers {
		if err = rw.readBack(ctx, e, id); err == nil {
			break
		}
	}
	return err
}

// stayApart returns the holders that keep their replicas. These are the chosen ones, unless they are more crowded than
// others would be. It fails if those others are not all present.
func stayApart(members cluster.View, g placement.Goal, holders, chosen []cluster.PeerID) ([]cluster.PeerID, error) {
	judge := placement.JudgeOf(members)
	if !judge.Weakens(g, holders, chosen) {
		return chosen, nil
	}
	best := judge.Best(g, holders, len(chosen))
	if slices.ContainsFunc(best, func(id cluster.PeerID) bool { return !members.Find(id).Available() }) {
		return nil, fault.New("thin", fault.Unreachable, "the replica in another machine or zone is not there")
	}
	return best, nil
}
