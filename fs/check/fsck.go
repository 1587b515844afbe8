package check

import (
	"context"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/placement"
	"dfs/fs/descent"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// Report is the result of Fsck.
type Report struct {
	Files, Extents uint64
	Bytes          int64
	Bad            uint64 // replicas; their peers heal them
	Damaged        []DamagedFile
	More           bool // Damaged lists only a part
}

// DamagedFile is a file with unreadable blocks.
type DamagedFile struct {
	Path    string
	Ino     meta.Ino
	Ranges  []DamagedRange
	InTrash bool // it was removed from Path
}

// DamagedRange is a range of unreadable blocks.
type DamagedRange struct {
	Offset, Bytes int64
	State         string // Unreachable if a peer that may have them does not answer, otherwise "damaged"
}

// fsck is one walk over files.
type fsck struct {
	Drive
	quick bool
	most  int
	out   Report
	known verified
	away  map[cluster.PeerID]bool // peers that did not answer; this walk does not ask them again
}

// Fsck checks the files below top, whose path is given, and lists at most so many damaged ones. With quick, the peers
// only look into their indexes.
func (c Drive) Fsck(ctx context.Context, path string, top meta.Inode, quick bool, most int) (Report, error) {
	f := &fsck{Drive: c, quick: quick, most: most, away: map[cluster.PeerID]bool{}}
	for _, p := range c.Roster.View().Peers {
		f.away[p.ID] = p.Seen == cluster.Dead
	}
	err := f.walk(ctx, path, top)
	if err == nil {
		err = f.shadows(ctx, top)
	}
	if err == nil {
		err = f.trash(ctx, top)
	}
	return f.out, err
}

// walk checks all files below a name. No view is open while stores are asked.
func (f *fsck) walk(ctx context.Context, name string, top meta.Inode) error {
	walk := descent.Walk{List: func(dir meta.Ino, after meta.Cursor, limit int) ([]meta.Dentry, error) {
		v := f.Store.Image(0)
		defer v.Close()
		list, err := v.List(dir, after, limit)
		return list, ignoreNotExist(err)
	}}
	_, err := walk.Run(meta.Dentry{Name: name, Inode: top}, func(e meta.Dentry) (bool, error) {
		if e.Inode.Type != meta.File {
			return true, ctx.Err()
		}
		return true, f.file(ctx, func() string { return walk.Path(e.Name) }, e.Inode)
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
	members := f.Roster.View()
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
		lost, state := f.extent(ctx, WithoutReplaced(e, i.Layout, &members))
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
	if len(f.out.Damaged) >= f.most {
		f.out.More = true
		return nil
	}
	f.out.Damaged = append(f.out.Damaged, DamagedFile{Path: path(), Ino: i.Ino, Ranges: bad})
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
			state = Unreachable
			continue
		}
		lacks, err := f.known.lacking(ctx, f.Upkeep, p, e.Span, f.quick)
		if err != nil {
			f.away[p] = ctx.Err() == nil
			state = Unreachable
			continue
		}
		if len(lacks) > 0 {
			f.out.Bad++
			f.Upkeep.SuspectAt(p, e.Span.Extent)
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
		if _, is := f.Roster.Member(id); is {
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
		if why == Unreachable {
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
	v := f.Store.Image(0)
	defer v.Close()
	return v.Extents(ino, 0, meta.SizeMax)
}

// finding is a piece of a file that some peers lack.
type finding struct {
	piece extent.Extent
	lost  blockset.Set
	state string
	bad   uint64 // its part of Report.Bad
}

// confirm returns the lost ranges that a file still has. Blocks that have left its map m during the check were deleted,
// not lost, so their replicas no longer count as bad.
func (f *fsck) confirm(
	ctx context.Context, ino meta.Ino, m extent.Map, found []finding,
) (ranges []DamagedRange, err error) {
	now, err := f.mapOf(ino)
	if err == nil && !slices.EqualFunc(m, now, extent.Extent.Same) {
		f.CatchUp(ctx) // the stores may have applied further changes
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
			ranges = append(ranges, DamagedRange{State: x.state, Bytes: int64(r.End-r.First) * blockstore.Size,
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
