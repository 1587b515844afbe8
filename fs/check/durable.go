package check

import (
	"context"
	"fmt"
	"slices"

	"dfs/blockstore/placement"
	"dfs/cluster/roster"
	"dfs/fs/descent"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// Mounts tells which changes a view of the state may lack.
type Mounts struct {
	Unflushed func(meta.Ino) bool   // this peer's mount has newer bytes of the file
	Ours      func(meta.Inode) bool // the inode's delegation is this mount's, and its changes are logged
	// RecallBelow asks the other mounts to end their delegations of an inode and below it.
	RecallBelow func(context.Context, meta.Inode) error
}

// Durable reports whether a file, or everything below a directory, is as safe as its layout asks.
func (c Drive) Durable(ctx context.Context, v *meta.Image, top meta.Inode, m Mounts) (ok bool, err error) {
	if dirs, err := v.Moved(meta.MovedDirs, 0, 1); err != nil || len(dirs) > 0 {
		return false, err // the files in a moved directory do not have its new layout yet
	}
	d := c.durability(v)
	d.mounts = m
	if ok, err = d.below(ctx, top); err != nil || !ok {
		return false, err
	}
	if ok, err = d.inFarState(ctx); err != nil || !ok {
		return false, err
	}
	if ok, err = d.shadows(ctx, top); err != nil || !ok {
		return false, err
	}
	err = filesInTrash(ctx, v, top, func(_ string, st meta.Inode) (err error) {
		if ok {
			ok, err = d.below(ctx, st)
		}
		return err
	})
	return ok, err
}

// durability is one answer to Durable.
type durability struct {
	Drive
	v       *meta.Image
	members cluster.View
	judge   *placement.Judge
	hints   map[cluster.PeerID]roster.Hints
	known   verified
	mounts  Mounts

	named   bool                    // two storing members are known to have the log up to v
	sent    bool                    // so are the far members
	inlined map[placement.Goal]bool // goals that the peers with that log are known to meet
	hasLog  map[cluster.PeerID]bool // the answers of single peers about that log
	changed uint64                  // index of the last change of the inodes seen that far peers get
}

func (c Drive) durability(v *meta.Image) *durability {
	members := c.Roster.View()
	return &durability{Drive: c, v: v, members: members, judge: placement.JudgeOf(members).WithAbsent(),
		hints: c.Roster.AllHints(), inlined: map[placement.Goal]bool{}, hasLog: map[cluster.PeerID]bool{}}
}

// logged reports whether enough peers have the log up to d.v. It waits for those that are present. If that wait fails,
// the answer is no, and the caller may ask again.
func (d *durability) logged(ctx context.Context, enough func([]cluster.PeerID) bool) bool {
	ok, _ := d.Logs.Await(ctx, d.v.Index(), enough)
	return ok
}

// namesSafe reports whether the names and maps of files with a layout are on enough peers.
func (d *durability) namesSafe(ctx context.Context, w placement.Layout) bool {
	if g := w.Goal(); !d.sent && len(d.judge.FarFor(g)) > 0 {
		d.sent = d.logged(ctx, func(logs []cluster.PeerID) bool { return d.judge.Verdict(g, logs).Late == 0 })
		if !d.sent {
			return false
		}
	}
	if d.named || d.judge.NamesSafe(w, nil) {
		return true
	}
	d.named = d.logged(ctx, func(logs []cluster.PeerID) bool { return d.judge.NamesSafe(w, logs) })
	return d.named
}

// inlineSafe reports whether bytes in the metadata are as safe as a layout asks. Each log is a copy of them.
func (d *durability) inlineSafe(ctx context.Context, w placement.Layout) bool {
	g := w.Goal()
	if !d.inlined[g] {
		d.inlined[g] = d.logged(ctx, func(logs []cluster.PeerID) bool { return d.judge.Verdict(g, logs).Durable() })
	}
	return d.inlined[g]
}

// below reports whether a file, or everything below a directory, is durable.
func (d *durability) below(ctx context.Context, top meta.Inode) (bool, error) {
	walk := descent.Walk{List: d.v.List}
	return walk.Run(meta.Dentry{Inode: top}, func(e meta.Dentry) (bool, error) {
		if len(d.judge.FarFor(e.Inode.Layout.Goal())) > 0 {
			d.changed = max(d.changed, e.Inode.Changed)
		}
		switch i := e.Inode; {
		case ctx.Err() != nil:
			return false, fault.Because("durable", fault.Timeout, ctx.Err())
		case i.DelegatedTo != 0 && !d.mounts.Ours(i):
			return false, d.mounts.RecallBelow(ctx, top)
		case i.Type != meta.Dir:
			return d.file(ctx, i)
		}
		return d.namesSafe(ctx, e.Inode.Layout), nil
	})
}

// shadows reports whether the bytes that only snapshots hold are durable, of the files that were below a directory.
func (d *durability) shadows(ctx context.Context, dir meta.Inode) (bool, error) {
	if dir.Type != meta.Dir || dir.Ino.InSnapshot() {
		return true, nil
	}
	for after := meta.Ino(0); ctx.Err() == nil; {
		files, _, last, err := nextShadows(d.v, dir.Ino, after)
		if err != nil || last == after {
			return err == nil, err
		}
		for _, i := range files {
			if ok, err := d.file(ctx, i); err != nil || !ok {
				return false, err
			}
		}
		after = last
	}
	return false, fault.Because("durable", fault.Timeout, ctx.Err())
}

func (d *durability) file(ctx context.Context, i meta.Inode) (bool, error) {
	if d.mounts.Unflushed(i.Ino) || !d.namesSafe(ctx, i.Layout) {
		return false, nil
	}
	unsynced, err := d.v.Unsynced(i.Ino)
	if err != nil || len(unsynced) > 0 || i.Size == 0 {
		return err == nil && len(unsynced) == 0, err
	}
	m, err := d.v.Extents(i.Ino, 0, i.Size)
	if err != nil {
		return false, err
	}
	var away []cluster.PeerID // when a commit became stable
	for _, p := range d.members.Peers {
		missed, err := d.v.Missed(p.ID, i.Ino-1, 1)
		if err != nil {
			return false, err
		}
		if slices.Contains(missed, i.Ino) {
			away = append(away, p.ID)
		}
	}
	for _, e := range m {
		if e.Inline != "" && !d.inlineSafe(ctx, i.Layout) {
			return false, nil
		}
		has := func(k int) bool { // shards are on disk before a file names them
			return (e.Location.Striped() || !slices.Contains(away, e.Location.Peers[k])) && d.confirms(ctx, e, k)
		}
		answers := func(k int) bool {
			p := d.members.Find(e.Location.Peers[k])
			return p != nil && p.Seen != cluster.Dead
		}
		if stranded(e, answers) || unsafeBecause(d.judge, i.Layout, e, has) != "" || d.lateShard(ctx, e) {
			return false, nil
		}
	}
	return true, nil
}

// confirms reports whether the peer at place k of e's location has its replica or shard. It asks only peers that have
// bad replicas, or that have not checked their stores since they started.
func (d *durability) confirms(ctx context.Context, e extent.Extent, k int) bool {
	id, span := e.Location.Peers[k], e.Span
	if d.Upkeep.Pool.Awaits(span.Extent, id) {
		return false
	}
	h := d.hints[id]
	if h.Bad == 0 && !h.Surveying {
		return true
	}
	if e.Location.Striped() {
		span.Extent = placement.ShardOf(span.Extent, k)
	}
	if h.Seen == cluster.Dead {
		return false
	}
	lacks, err := d.known.lacking(ctx, d.Upkeep, id, span, h.Bad == 0)
	return err == nil && len(lacks) == 0
}

// stranded reports whether too few of an extent's peers answer to restore it. A peer that is away still counts for the
// layout, but it may never come back. answers takes a place of the location.
func stranded(e extent.Extent, answers func(k int) bool) bool {
	need := 1
	if e.Location.Striped() {
		need = int(e.Location.Data)
	}
	for k := range e.Location.Peers {
		if answers(k) {
			need--
		}
	}
	return need > 0 && e.Inline == ""
}

// unsafeBecause says why an extent is not as safe as its file's layout asks, or returns "". has reports whether the
// peer at a place of its location has the replica or shard.
func unsafeBecause(j *placement.Judge, w placement.Layout, e extent.Extent, has func(k int) bool) string {
	if e.Inline != "" { // see inlineSafe
		return ""
	}
	var holders []cluster.PeerID
	for k, id := range e.Location.Peers {
		if (j.Counts(id) || slices.Contains(j.Far(), id)) && has(k) {
			holders = append(holders, id)
		}
	}
	pieces := "copies"
	if e.Location.Striped() {
		pieces = "shards"
	}
	switch v := j.Verdict(w.GoalOf(e.Location), holders); {
	case v.Have < v.Want:
		return fmt.Sprintf("has %d of %d %s", v.Have, v.Want, pieces)
	case !v.Safe():
		return fmt.Sprintf("has its %s in too few machines or zones", pieces)
	case v.Late > 0:
		return notFarYet
	case v.Spare() < j.Target(w)-1:
		return "is in a stripe with less parity than the layout asks for"
	}
	return ""
}
