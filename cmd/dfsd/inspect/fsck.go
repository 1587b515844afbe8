package inspect

import (
	"context"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// fsck is one walk over files.
type fsck struct {
	in    *Inspector
	quick bool
	out   admin.Fsck
	known verified
	away  map[cluster.PeerID]bool // peers that did not answer; this walk does not ask them again
}

// Fsck implements admin.Node.
func (in *Inspector) Fsck(ctx context.Context, where string, quick bool) (admin.Fsck, error) {
	f := &fsck{in: in, quick: quick, away: map[cluster.PeerID]bool{},
		out: admin.Fsck{Path: where, Damaged: []admin.DamagedFile{}}}
	for _, p := range in.Roster.View().Peers {
		f.away[p.ID] = p.Seen == cluster.Dead
	}
	var top meta.Inode
	err := in.At(ctx, where, func(_ *meta.Image, i meta.Inode) error {
		top = i
		return nil
	})
	if err == nil {
		err = f.walk(ctx, where, top)
	}
	if err == nil {
		err = f.shadows(ctx, top)
	}
	if err == nil {
		err = f.trash(ctx, top)
	}
	return f.out, err
}

// trash checks the files that were removed below a directory, and that only the trash keeps.
func (f *fsck) trash(ctx context.Context, dir meta.Inode) error {
	var paths []string
	var inos []meta.Ino
	v := f.in.Store.Image(0)
	err := filesInTrash(ctx, v, dir, func(path string, st meta.Inode) error {
		paths, inos = append(paths, path), append(inos, st.Ino)
		return nil
	})
	v.Close()
	for i := 0; i < len(inos) && err == nil; i++ {
		v := f.in.Store.Image(0)
		st, gone := v.Stat(inos[i])
		v.Close()
		before := len(f.out.Damaged)
		if err = ignoreNotExist(gone); gone == nil {
			err = f.file(ctx, func() string { return paths[i] }, st)
		}
		if len(f.out.Damaged) > before {
			f.out.Damaged[before].InTrash = true
		}
	}
	return err
}

// walk checks all files below a name. No view is open while stores are asked.
func (f *fsck) walk(ctx context.Context, name string, top meta.Inode) error {
	walk := descent{list: func(dir meta.Ino, after meta.Cursor, limit int) ([]meta.Dentry, error) {
		v := f.in.Store.Image(0)
		defer v.Close()
		list, err := v.List(dir, after, limit)
		return list, ignoreNotExist(err)
	}}
	_, err := walk.run(meta.Dentry{Name: name, Inode: top}, func(e meta.Dentry) (bool, error) {
		if e.Inode.Type != meta.File {
			return true, ctx.Err()
		}
		return true, f.file(ctx, func() string { return walk.path(e.Name) }, e.Inode)
	})
	return err
}

// file checks one file. It asks for the path only if the file is damaged.
func (f *fsck) file(ctx context.Context, path func() string, i meta.Inode) error {
	f.out.Files++
	m, err := f.mapOf(i.Ino)
	if err != nil {
		return ignoreNotExist(err)
	}
	var found []finding
	members := f.in.Roster.View()
	for _, e := range m {
		if err := ctx.Err(); err != nil {
			return err
		}
		f.out.Extents++
		f.out.Bytes += e.Span.Bytes()
		if e.Inline != "" { // its bytes came with the map
			continue
		}
		before := f.out.Bad
		lost, state := f.extent(ctx, withoutReplaced(e, i.Layout, &members))
		if len(lost) > 0 || f.out.Bad > before {
			found = append(found, finding{e, lost, state, f.out.Bad - before})
		}
	}
	if len(found) == 0 {
		return nil
	}
	bad, err := f.confirm(ctx, i.Ino, m, found)
	if len(bad) == 0 {
		return err
	}
	if len(f.out.Damaged) >= admin.DamagedMax {
		f.out.More = true
		return nil
	}
	f.out.Damaged = append(f.out.Damaged, admin.DamagedFile{Path: path(), Ino: uint64(i.Ino), Ranges: bad})
	return nil
}

// extent returns the blocks of e that no answering peer has.
func (f *fsck) extent(ctx context.Context, e extent.Extent) (lost blockset.Set, state string) {
	if e.Location.Striped() {
		return f.shard(ctx, e)
	}
	lost, state = blockset.Of(e.Span.First, e.Span.Count), "damaged"
	for _, p := range e.Location.Peers {
		if f.away[p] {
			state = "unreachable"
			continue
		}
		lacks, err := f.known.lacking(ctx, f.in.Upkeep, p, e.Span, f.quick)
		if err != nil {
			f.away[p] = ctx.Err() == nil
			state = "unreachable"
			continue
		}
		if len(lacks) > 0 {
			f.out.Bad++
			f.in.Upkeep.SuspectAt(p, e.Span.Extent)
		}
		lost = lost.And(lacks)
	}
	return lost, state
}

// shard returns the blocks of e, a shard of a stripe, that can neither be read nor rebuilt from the peers that answer.
// It asks the other shards only if e lacks blocks.
func (f *fsck) shard(ctx context.Context, e extent.Extent) (lost blockset.Set, state string) {
	own := e
	own.Location = placement.Location{Data: 1, Peers: e.Holders()} // is not read
	for _, id := range e.Location.Far {
		if _, is := f.in.Roster.Member(id); is {
			own.Location.Peers = append(own.Location.Peers, id)
		}
	}
	if lost, state = f.extent(ctx, own); len(lost) == 0 {
		return nil, state
	}
	spare := len(e.Location.Peers) - 1 - int(e.Location.Data) // number of other shards that may lack a block as well
	// Blocks that one of them lacks, blocks that two lack, and so on.
	var lacking []blockset.Set
	for i, p := range e.Location.Peers {
		if i == placement.ShardNumber(e.Span.Extent) {
			continue
		}
		other := own
		other.Span.Extent, other.Location.Peers = placement.ShardOf(e.Span.Extent, i), []cluster.PeerID{p}
		more, why := f.extent(ctx, other)
		if why == "unreachable" {
			state = why
		}
		for n := range lacking {
			both := lacking[n].And(more)
			lacking[n] = lacking[n].Union(more)
			more = both
		}
		lacking = append(lacking, more)
	}
	return lost.And(lacking[spare]), state
}

func (f *fsck) mapOf(ino meta.Ino) (extent.Map, error) {
	v := f.in.Store.Image(0)
	defer v.Close()
	return v.Extents(ino, 0, meta.SizeMax)
}

// finding is a piece of a file that some peers lack.
type finding struct {
	piece extent.Extent
	lost  blockset.Set
	state string
	bad   uint64 // its part of admin.Fsck.Bad
}

// confirm returns the lost ranges that a file still has. Blocks that have left its map m during the check were deleted,
// not lost, so their replicas no longer count as bad.
func (f *fsck) confirm(
	ctx context.Context, ino meta.Ino, m extent.Map, found []finding,
) (ranges []admin.DamagedRange, err error) {
	now, err := f.mapOf(ino)
	if err == nil && !slices.EqualFunc(m, now, extent.Extent.Same) {
		f.in.catchUp(ctx) // the stores may have applied further changes
		now, err = f.mapOf(ino)
	}
	for _, x := range found {
		e := x.piece
		kept := stillNamed(now, e)
		lost := x.lost.And(kept)
		if len(lost) == 0 && kept.Len() < e.Span.Count {
			f.out.Bad -= x.bad
		}
		for _, r := range lost {
			ranges = append(ranges, admin.DamagedRange{State: x.state, Bytes: int64(r.End-r.First) * blockstore.Size,
				Offset: e.Off + int64(r.First-e.Span.First)*blockstore.Size})
		}
	}
	return ranges, ignoreNotExist(err)
}

// stillNamed returns the blocks of e that m has at the same offsets and on the same peers.
func stillNamed(m extent.Map, e extent.Extent) (kept blockset.Set) {
	for _, part := range m.Slice(e.Off, e.Span.Bytes()) {
		if part.Block(part.Off) == e.Block(part.Off) && part.Location.Equal(e.Location) {
			kept = kept.Union(blockset.Of(part.Span.First, part.Span.Count))
		}
	}
	return kept
}
