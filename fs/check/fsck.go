package check

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/caps"
	"dfs/net/cluster"
)

const (
	reportInterval = time.Second
	rangeBytes     = 64 // in a report
	movesMax       = 3  // how often Fsck follows a piece that lacks blocks to other peers
)

var (
	batchMax    = caps.New("fsck batch", 1<<13, 3)      // pieces that are checked at once
	reportBytes = caps.New("fsck report", 256<<10, 100) // of paths and ranges, from which a report is sent early
)

// FsckReport has the counts of Fsck so far, and the damage that it has found since the previous FsckReport.
type FsckReport struct {
	Files, Extents uint64
	Bytes          int64
	Bad            uint64 // replicas; their peers heal them
	DamagedFiles   uint64
	Checked, Total int64 // bytes; Total is an estimate, and 0 while it is unknown

	Damaged   []DamagedFile
	Continues bool // the first of them has further ranges of the file that was reported last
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

// fsckRun is one walk over files.
type fsckRun struct {
	Checker
	replicaReader
	pieces        []checkedFileExtent // the batch
	batchLogIndex uint64              // of the view from which its first piece was read

	send        func(FsckReport)
	tick        <-chan time.Time
	totalBytes  atomic.Int64
	report      FsckReport
	reportSize  int
	lastDamaged *checkedFile // the newest damaged one
}

// checkedFile is a file with pieces in a batch.
type checkedFile struct {
	name    pathNode
	ino     meta.Ino
	layout  placement.Layout
	inTrash bool
}

// checkedFileExtent is an entry of a file's map.
type checkedFileExtent struct {
	*checkedFile
	extent.Extent
}

// Fsck checks the files below top, whose path is given. With quick, the peers only look into their indexes. It sends a
// FsckReport about every second, and one at the end. Its memory does not grow with the files or with the damage.
func (c Checker) Fsck(ctx context.Context, path string, top meta.Inode, quick bool, send func(FsckReport) error) error {
	var counting sync.WaitGroup
	defer counting.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	run := &fsckRun{
		Checker:       c,
		replicaReader: replicaReader{stores: c.Upkeep, quick: quick},
		tick:          time.Tick(reportInterval),
	}
	run.send = func(r FsckReport) {
		if ctx.Err() != nil { // all peers seem to be away then
			return
		}
		if err := send(r); err != nil {
			cancel(err)
		}
	}

	run.skipDead()
	counting.Go(func() { run.totalBytes.Store(int64(c.blocksBelow(ctx, top)) * blockstore.Size) })
	err := c.eachFile(ctx, path, top, func(n pathNode, i meta.Inode, inTrash bool) error {
		return run.addFile(ctx, &checkedFile{n, i.Ino, i.Layout, inTrash})
	})

	if err == nil {
		err = run.checkBatch(ctx)
	}
	if err == nil {
		run.sendReport()
	}
	return cmp.Or(context.Cause(ctx), err)
}

func (f *fsckRun) skipDead() {
	for _, p := range f.Roster.View().Peers {
		if p.Seen == cluster.Dead {
			f.silentPeers.Store(p.ID, true)
		}
	}
}

func (f *fsckRun) sendReport() {
	f.report.Checked = f.checkedBytes.Load()
	f.report.Total = f.totalBytes.Load()
	f.send(f.report)
	f.report.Damaged = nil
	f.report.Continues = false
	f.reportSize = 0
}

// addFile adds the pieces of a file to the batch, and checks the batch whenever it is full.
func (f *fsckRun) addFile(ctx context.Context, file *checkedFile) error {
	f.report.Files++
	select {
	case <-f.tick:
		f.sendReport()
	default:
	}

	for off, more := int64(0), true; more && ctx.Err() == nil; {
		var m extent.Map
		var err error
		if m, off, more, err = f.mapFrom(file.ino, off); err != nil {
			return ignoreNotExist(err)
		}

		for _, e := range m {
			f.report.Extents++
			f.report.Bytes += e.Span.Bytes()
			if e.Inline != "" { // its bytes came with the map
				f.checkedBytes.Add(e.Span.Bytes())
			} else {
				f.pieces = append(f.pieces, checkedFileExtent{file, e})
			}
		}

		if batchMax.Full(len(f.pieces)) {
			if err := f.checkBatch(ctx); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

// mapFrom returns as many pieces of a file after an offset as fit into the batch.
func (f *fsckRun) mapFrom(ino meta.Ino, off int64) (m extent.Map, next int64, more bool, err error) {
	v := f.Store.FullView(0)
	defer v.Close()
	if len(f.pieces) == 0 {
		f.batchLogIndex = v.Index()
	}
	room := batchMax.Max() - len(f.pieces)
	if m, err = v.ExtentsFrom(ino, off, room); len(m) == 0 || err != nil {
		return nil, off, false, err
	}
	next = m[len(m)-1].End()
	more = len(m) == room
	if ino.IsShadow() { // without the far-only records
		m, err = v.Extents(ino, off, next-off)
	}
	return m, next, more, err
}

// checkBatch reads the pieces of the batch, notes their damage, and empties the batch.
func (f *fsckRun) checkBatch(ctx context.Context) error {
	filter := NewReplicaFilter(f.Roster.View())
	for _, p := range f.pieces {
		holders := f.asReplicas(filter.WithoutReplaced(p.Extent, p.layout)).Location.Peers
		left := p.Span.Bytes()
		for i, id := range holders {
			share := left / int64(len(holders)-i)
			f.planQuery(id, p.Span, share)
			left -= share
		}
		f.checkedBytes.Add(left)
	}

	f.awaitAnswers(ctx)
	for _, p := range f.pieces {
		f.planRebuild(ctx, p.Extent)
	}

	// The first answers have shown which shards lack blocks, so the other shards are asked in a second round.
	f.awaitAnswers(ctx)
	catchUp := sync.OnceFunc(func() {
		if f.Store.Machine.Applied() != f.batchLogIndex { // the stores may have applied further changes
			f.CatchUp(ctx)
		}
	})

	for _, p := range f.pieces {
		if err := cmp.Or(f.recordPieceDamage(ctx, p, filter, catchUp, movesMax), ctx.Err()); err != nil {
			return err
		}
	}

	f.pieces = f.pieces[:0]
	f.endBatch()
	return nil
}

// awaitAnswers asks the planned questions, and reports the progress meanwhile.
func (f *fsckRun) awaitAnswers(ctx context.Context) {
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		f.runPlannedQueries(ctx)
	}()
	for {
		select {
		case <-answered:
			return
		case <-f.tick:
			f.sendReport()
		}
	}
}

// recordPieceDamage notes the lost ranges of piece that its file still has. Blocks that have left the map during the
// check were deleted, not lost, so their replicas do not count as bad. Blocks that have other peers now are judged
// there.
func (f *fsckRun) recordPieceDamage(
	ctx context.Context, piece checkedFileExtent, filter *ReplicaFilter, catchUp func(), moves int,
) error {
	var bad uint64
	lost, state := f.lostBlocks(ctx, filter.WithoutReplaced(piece.Extent, piece.layout), &bad)
	if len(lost) == 0 && bad == 0 {
		return nil
	}

	catchUp()
	v := f.Store.FullView(0)
	current, err := v.Extents(piece.ino, piece.Off, piece.Span.Bytes())
	v.Close()
	if err != nil {
		return ignoreNotExist(err)
	}

	var keptBlocks blockset.Set
	var movedParts extent.Map
	for _, part := range current.Slice(piece.Off, piece.Span.Bytes()) {
		switch {
		case part.Block(part.Off) != piece.Block(part.Off):
		case part.Location.Equal(piece.Location):
			keptBlocks = keptBlocks.Union(blockset.Of(part.Span.First, part.Span.Count))
		case len(lost) > 0 && moves > 0:
			movedParts = append(movedParts, part)
		}
	}

	if lost = lost.Intersect(keptBlocks); len(lost) > 0 || keptBlocks.Len() == piece.Span.Count {
		f.report.Bad += bad
	}
	for _, r := range lost {
		f.addDamage(piece.checkedFile, DamagedRange{
			State:  state,
			Bytes:  int64(r.End-r.First) * blockstore.Size,
			Offset: piece.Off + int64(r.First-piece.Span.First)*blockstore.Size,
		})
	}

	for i := 0; i < len(movedParts) && err == nil; i++ {
		err = f.recordPieceDamage(ctx, checkedFileExtent{piece.checkedFile, movedParts[i]}, filter, catchUp, moves-1)
	}
	return err
}

// addDamage adds a range to the next report.
func (f *fsckRun) addDamage(file *checkedFile, r DamagedRange) {
	if file != f.lastDamaged {
		f.report.DamagedFiles++
	}
	if file != f.lastDamaged || len(f.report.Damaged) == 0 {
		d := DamagedFile{Path: file.name.path(), Ino: file.ino, InTrash: file.inTrash}
		f.report.Damaged = append(f.report.Damaged, d)
		f.report.Continues = f.report.Continues || file == f.lastDamaged
		f.lastDamaged = file
		f.reportSize += len(d.Path)
	}

	d := &f.report.Damaged[len(f.report.Damaged)-1]
	d.Ranges = append(d.Ranges, r)
	f.reportSize += rangeBytes
	if reportBytes.Full(f.reportSize) {
		f.sendReport()
	}
}

// lostBlocks returns the blocks of e that no answering peer has, and counts the bad replicas.
func (f *fsckRun) lostBlocks(ctx context.Context, e extent.Extent, bad *uint64) (lost blockset.Set, state string) {
	if e.Location.IsStriped() {
		return f.lostShardBlocks(ctx, e, bad)
	}
	lost = blockset.Of(e.Span.First, e.Span.Count)
	state = "damaged"
	for _, p := range e.Location.Peers {
		lacks, answered := f.missingBlocks(ctx, p, e.Span)
		if !answered {
			state = Unreachable
		} else if len(lacks) > 0 {
			*bad++
		}
		lost = lost.Intersect(lacks)
	}
	return lost, state
}

// lostShardBlocks returns the blocks of e, a shard of a stripe, that can neither be read nor rebuilt from the peers
// that answer. It asks the other shards only if e lacks blocks.
func (f *fsckRun) lostShardBlocks(ctx context.Context, e extent.Extent, bad *uint64) (lost blockset.Set, state string) {
	own := f.asReplicas(e)
	if lost, state = f.lostBlocks(ctx, own, bad); len(lost) == 0 {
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
		other.Span.Extent = placement.ShardOf(e.Span.Extent, i)
		other.Location.Peers = []cluster.PeerID{p}
		more, why := f.lostBlocks(ctx, other, bad)
		if why == Unreachable {
			state = why
		}

		for n := range lacking {
			both := lacking[n].Intersect(more)
			lacking[n] = lacking[n].Union(more)
			more = both
		}
		lacking = append(lacking, more)
	}
	return lost.Intersect(lacking[spare]), state
}

// asReplicas returns e with the peers that have its own blocks, as if they were replicas.
func (f *fsckRun) asReplicas(e extent.Extent) extent.Extent {
	if !e.Location.IsStriped() {
		return e
	}
	peers := slices.Clone(e.Holders())
	for _, id := range e.Location.Far {
		if _, isMember := f.Roster.Member(id); isMember {
			peers = append(peers, id)
		}
	}
	e.Location = placement.ExtentLocation{Data: 1, Peers: peers} // is not read
	return e
}

// planRebuild plans the questions about the other shards, if e is a shard that lacks blocks.
func (f *fsckRun) planRebuild(ctx context.Context, e extent.Extent) {
	if !e.Location.IsStriped() {
		return
	}
	if lost, _ := f.lostBlocks(ctx, f.asReplicas(e), new(uint64)); len(lost) > 0 {
		for i, p := range e.Location.Peers {
			e.Span.Extent = placement.ShardOf(e.Span.Extent, i)
			f.planQuery(p, e.Span, 0)
		}
	}
}
