package repair

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/placement"
	"dfs/cluster"
	"dfs/cluster/fault"
	"dfs/fs/extent"
	"dfs/fs/meta"
)

const (
	examine    = 4096      // records per view
	batch      = 1024      // maximum extents that are copied before their peers are synced once
	batchBytes = 128 << 20 // maximum bytes of those extents
	parallel   = 4         // maximum concurrent pieces of work that may take 4 MiB each
	copies     = 64        // maximum concurrent copies
	copyBytes  = 16 << 20  // maximum bytes of those copies

	// Receivers read their copies by themselves, so a larger cluster repairs more at once.
	peersPerCopyBytes = 4 // so many peers allow another copyBytes
	widest            = 8 // the highest multiple of copyBytes
)

// Raise makes the missing copies of extents if a peer is available, and relieves crowded ones (spread.go). It returns
// how many extents it has raised, and how many it could not. It walks over all extents once for each degree of danger,
// the most endangered first. If another failure leaves extents in more danger meanwhile, it begins again.
func (k *Keeper) Raise(ctx context.Context) (raised, left int, err error) {
	for again := true; again && err == nil; {
		var spares []int
		if spares, err = k.lossMargins(); err != nil {
			return raised, 0, err
		}
		r := raising{Keeper: k, known: spares}
		for i := 0; i < len(spares)-1 && !r.worse && err == nil; i++ {
			_, err = r.walk(ctx, spares[i])
		}
		if !r.worse && err == nil {
			left, err = r.walk(ctx, math.MaxInt)
		}
		raised, again = raised+r.raised, r.worse
	}
	return raised, left, err
}

// lossMargins returns how many more replicas or shards the extents below their target can lose, the lowest number
// first.
func (k *Keeper) lossMargins() ([]int, error) {
	v, err := k.o.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	s, err := v.Safety()
	return s.Spares, err
}

// raising is one round of Raise.
type raising struct {
	*Keeper
	known  []int // spares at its beginning
	raised int
	worse  bool // some extents are in more danger than any was at its beginning
}

// walk raises the extents that can lose at most so many replicas or shards. It ends early if it sets r.worse.
func (r *raising) walk(ctx context.Context, spare int) (left int, err error) {
	var at meta.Place
	for done := false; !done; {
		var below []plan
		if below, at, done, err = r.look(at, spare); err != nil {
			return left, err
		}
		for len(below) > 0 && ctx.Err() == nil {
			n := batchOf(below)
			ok := r.raiseSome(ctx, below[:n])
			r.raised, left = r.raised+ok, left+n-ok
			below = below[n:]
			now, err := r.lossMargins()
			if r.worse = len(now) > 0 && len(r.known) > 0 && now[0] < r.known[0]; r.worse || err != nil {
				return left, err
			}
		}
		if ctx.Err() != nil {
			return left, ctx.Err()
		}
	}
	return left, nil
}

// batchOf returns the number of plans in the next batch.
func batchOf(plans []plan) (n int) {
	bytes := int64(0)
	for n < min(batch, len(plans)) && bytes < batchBytes {
		bytes += plans[n].Extent.Span.Bytes()
		n++
	}
	return n
}

// look returns the next extents with missing copies that survive the loss of at most so many replicas.
func (k *Keeper) look(at meta.Place, spare int) ([]plan, meta.Place, bool, error) {
	v, err := k.o.View()
	if err != nil {
		return nil, at, false, err
	}
	defer v.Close()
	below, next, done, err := v.Repairs(at, examine)
	below = slices.DeleteFunc(below, func(s meta.Short) bool { return !s.Repairable || s.Spare() > spare })
	if err != nil || len(below) == 0 {
		return nil, next, done, err
	}
	plans, byID := make([]plan, len(below)), map[blockstore.ID][]*plan{}
	var around pieceCounts
	for i, s := range below {
		plans[i].Short = s
		if s.Ino != meta.Striped { // the map always has the whole shard
			if plans[i].pieces, err = around.pieces(v, s); err != nil {
				return nil, at, false, err
			}
		}
		byID[s.Extent.Span.Extent] = append(byID[s.Extent.Span.Extent], &plans[i])
	}
	var away []cluster.PeerID
	members := k.o.Members()
	for i := range plans {
		plans[i].around = slices.ContainsFunc(plans[i].Extent.Location.Peers, func(id cluster.PeerID) bool {
			m := members.Find(id)
			return m != nil && m.State == cluster.Dead
		})
	}
	for _, m := range members.Peers {
		// An absent peer has the most to delete, and cannot receive a copy. It is left out even if it comes back before
		// the copies are made.
		if m.Seen == cluster.Dead {
			away = append(away, m.ID)
		} else if err := findDropping(v, m.ID, byID); err != nil {
			return nil, at, false, err
		}
	}
	for i := range plans {
		plans[i].dropping = append(plans[i].dropping, away...)
	}
	return plans, next, done, nil
}

// findDropping notes in the plans which of their extents a peer must still delete parts of.
func findDropping(v *meta.Image, id cluster.PeerID, plans map[blockstore.ID][]*plan) error {
	for after := uint64(0); ; {
		freed, err := v.FreedFor(id, after, dropSpans)
		if err != nil || len(freed) == 0 {
			return err
		}
		for _, f := range freed {
			for _, s := range f.Spans {
				for _, p := range plans[s.Extent] {
					if !slices.Contains(p.dropping, id) {
						p.dropping = append(p.dropping, id)
					}
				}
			}
			after = f.Index
		}
	}
}

// plan is the repair of one extent.
type plan struct {
	meta.Short
	pieces int // number of pieces of the extent in the file's map
	// Peers that must still delete parts of the extent, and would delete a new replica, too; and absent peers.
	dropping []cluster.PeerID
	useless  []cluster.PeerID // if it is crowded: peers on which another replica or shard would not help
	next     []extent.Extent  // the extents that replace it in the map
	new      []cluster.PeerID // peers that got a replica and must sync it
	// Session in which next was written as new extents; 0 if next is the old extent with more replicas.
	session uint64
	err     error
	around  bool // it lacks a replica that a dead member has
}

// tidyUp deletes the extents that were written for p. Call it only if the commit has certainly failed.
func (k *Keeper) tidyUp(p *plan) {
	if p.session == 0 {
		return // the map may already name the extent with its new replica; if not, the sweep finds it
	}
	for _, e := range p.next {
		k.o.Pool.Forget(e.Span, e.Location.Peers...)
	}
}

// raiseSome copies a batch of extents, syncs the peers that received copies, and commits the successful ones.
func (k *Keeper) raiseSome(ctx context.Context, plans []plan) (raised int) {
	since := k.o.Pool.Moment()
	width := int64(min(max(len(k.o.Members().Peers)/peersPerCopyBytes, 1), widest))
	size := func(i int) int64 { return plans[i].Extent.Span.Bytes() / width }
	var taken chosen
	eachCopy(len(plans), size, func(i int) { plans[i].err = k.copy(ctx, &plans[i], &taken) })
	synced := k.sync(ctx, plans, since)
	eachCopy(len(plans), func(int) int64 { return 0 }, func(i int) {
		if p := &plans[i]; p.err == nil {
			p.err = k.commit(ctx, p, synced)
		}
	})
	for i := range plans {
		switch p := &plans[i]; {
		case p.err == nil:
			raised++
		case !errors.Is(p.err, fault.Conflict) && ctx.Err() == nil:
			k.o.Log.Debug("extent still has too few copies",
				"ino", p.Ino, "extent", p.Extent.Span.Extent, "err", p.err)
		}
	}
	return raised
}

// each runs fn(0) to fn(n-1), at most parallel at a time, and waits for all.
func each(n int, fn func(i int)) {
	slots := make(chan struct{}, parallel)
	var wg sync.WaitGroup
	for i := range n {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			fn(i)
		})
	}
	wg.Wait()
}

// eachCopy is each for work with known sizes in bytes. Many small copies run at once, because they mostly wait.
func eachCopy(n int, size func(i int) int64, fn func(i int)) {
	done := make(chan int64) // receives the size of each finished copy
	running, bytes := 0, int64(0)
	wait := func() {
		bytes -= <-done
		running--
	}
	for i := range n {
		own := size(i)
		for running == copies || running > 0 && bytes+own > copyBytes {
			wait()
		}
		running++
		bytes += own
		go func() {
			fn(i)
			done <- own
		}()
	}
	for running > 0 {
		wait()
	}
}

// copy makes the missing replicas of p on peers that the file's layout selects. One new replica counts as a success.
func (k *Keeper) copy(ctx context.Context, p *plan, taken *chosen) error {
	if p.Ino == meta.Striped {
		return k.copyShard(ctx, p, taken)
	}
	v, err := k.o.View()
	if err != nil {
		return err
	}
	defer v.Close()
	file, err := v.Stat(p.Ino)
	if err != nil {
		return err
	}
	note := blockstore.Note{Ino: uint64(p.Ino), Off: p.Extent.Off, Time: int64(file.Mtime)}
	e := p.Extent
	if e.Location.Striped() { // there are too few peers for its stripe
		return k.rewrite(ctx, p, note, file)
	}
	shared, err := v.Shared(e.Span.Extent)
	if err != nil {
		return err
	}
	p.Goal.Zones = file.Layout.Goal().Zones // the record may not have followed the layout yet
	if err := k.findRelief(p); err != nil {
		return err
	}
	have, policy := e.Location.Peers, k.o.Pick(file.Layout, e.Location.Peers)
	p.new = k.sharers(policy, p, shared)
	missing := p.missing() - len(p.new)
	whole := p.whole(shared)
	if !whole && len(p.new) == 0 {
		return k.rewrite(ctx, p, note, file)
	}
	var picked []cluster.PeerID
	if whole && missing > 0 {
		// Leave out peers that have, or had, a part of the extent for other files, because a store accepts an extent
		// only once.
		picked, _, err = policy.Pick(k.room(p), missing, e.Span.Count,
			slices.Concat(have, peersOf(shared), p.dropping, p.useless))
		switch {
		case err == nil || len(p.new) > 0:
		case len(shared) > 0:
			return k.rewrite(ctx, p, note, file)
		default:
			return err
		}
	}
	for _, to := range picked {
		if err = k.pace.wait(ctx, e.Span.Bytes()); err != nil {
			return err
		}
		if err = k.o.Pool.Copy(ctx, e.Span, note, e.Location, to); err == nil {
			p.new = append(p.new, to)
		}
	}
	if len(p.new) == 0 { // err has the reason
		if errors.Is(err, fault.Exist) { // an earlier try has left more of the extent there than the map shows
			return k.rewrite(ctx, p, note, file)
		}
		return err
	}
	members := k.o.Members()
	e.Location.Peers = slices.DeleteFunc(slices.Concat(have, p.new),
		func(id cluster.PeerID) bool { return members.Find(id) == nil })
	p.next = []extent.Extent{e}
	return nil
}

// sharers returns peers that already hold the whole extent for another file. Their replicas only need to be added to
// the layout.
func (k *Keeper) sharers(policy placement.Policy, p *plan, shared []meta.Holding) []cluster.PeerID {
	run := blockset.Run{First: p.Extent.Span.First, End: p.Extent.Span.First + p.Extent.Span.Count}
	members := k.room(p)
	avoid, any := slices.Concat(p.Extent.Location.Peers, p.useless), false
	for _, m := range members.Peers {
		i := slices.IndexFunc(shared, func(h meta.Holding) bool { return h.Peer == m.ID })
		if i < 0 || m.Seen != cluster.Alive || !shared[i].Blocks.Covers(run) {
			avoid = append(slices.Clip(avoid), m.ID)
		} else {
			any = any || !slices.Contains(p.Extent.Location.Peers, m.ID)
		}
	}
	if !any {
		return nil
	}
	picked, _, err := policy.Pick(members, p.missing(), 0, avoid)
	if err != nil {
		return nil
	}
	return picked
}

func peersOf(shared []meta.Holding) (ids []cluster.PeerID) {
	for _, h := range shared {
		ids = append(ids, h.Peer)
	}
	return ids
}

// whole reports whether the record in the map covers the whole extent. Overwriting leaves pieces, and a copy of one
// piece would pass for the extent itself.
func (p *plan) whole(shared []meta.Holding) bool {
	span := p.Extent.Span
	if l := p.Extent.Location; l.Sealed() && span.Count != l.Blocks {
		return false
	}
	if len(shared) == 0 {
		return p.pieces == 1 && span.First == 0
	}
	var all blockset.Set
	for _, h := range shared {
		all = all.Union(h.Blocks)
	}
	return span.First == 0 && all.Len() == span.Count && all.Covers(blockset.Run{End: span.Count})
}

// pieceCounts counts the pieces of each extent in a part of a file's map. It is read once for all records in that part.
type pieceCounts struct {
	ino      meta.Ino
	off, end int64
	count    map[blockstore.ID]int
}

// reach is the largest distance between two pieces of an extent that was written to one place. If an extent was
// gathered from a larger area, not all of its pieces are seen, and a copy of its first piece may pass for the whole
// extent. Other pieces for the same peer are then written as new extents.
const reach = blockstore.MaxBlocks * blockstore.Size

// pieces returns the number of pieces of the extent of s in the map. Call it in the order of the map.
func (w *pieceCounts) pieces(v *meta.Image, s meta.Short) (int, error) {
	if off := s.Extent.Off; s.Ino != w.ino || off+reach > w.end {
		*w = pieceCounts{ino: s.Ino, off: max(0, off-reach), end: off + 5*reach, count: map[blockstore.ID]int{}}
		m, err := v.Extents(w.ino, w.off, w.end-w.off)
		if err != nil {
			return 0, err
		}
		for _, e := range m {
			w.count[e.Span.Extent]++
		}
	}
	return w.count[s.Extent.Span.Extent], nil
}

// rewrite writes a piece of an extent as new extents.
func (k *Keeper) rewrite(ctx context.Context, p *plan, note blockstore.Note, file meta.Inode) error {
	e := p.Extent
	if have := e.Location.Peers; !e.Location.Striped() {
		avoid := slices.Concat(have, p.useless)
		if _, _, err := k.o.Pick(file.Layout, have).Pick(k.room(p), 1, e.Span.Count, avoid); err != nil {
			return err // there are only the peers that have it
		}
	} else {
		picked, _, err := k.o.Pick(file.Layout, nil).Pick(k.room(p), p.Want, e.Span.Count, nil)
		if err != nil {
			return err
		}
		if len(picked) <= p.Have {
			return fault.New("raise", fault.NoSpace, "only %d peers can take a replica", len(picked))
		}
	}
	if err := k.recall(ctx, file); err != nil {
		return err
	}
	if err := k.pace.wait(ctx, e.Span.Bytes()); err != nil {
		return err
	}
	data := make([]byte, e.Span.Bytes())
	if err := k.o.Pool.Read(ctx, e.Span, e.Location, data); err != nil {
		return err
	}
	note.Session = k.session.Load()
	write := k.o.Pool.Write
	if p.around {
		write = k.o.Pool.WriteKeepingFree
	}
	pieces, err := write(ctx, data, note, file.Layout)
	if err != nil {
		return err
	}
	p.session = note.Session
	for i, piece := range pieces {
		n := extent.Extent{Off: e.Off + piece.Off, Span: piece.Span, Location: piece.Location}
		if i == len(pieces)-1 {
			n.Tail = e.Tail
		}
		p.next = append(p.next, n)
		p.new = append(p.new, piece.Location.Peers...)
	}
	for _, piece := range pieces {
		if !k.improves(p, piece.Location.Peers) {
			k.tidyUp(p)
			return fault.New("raise", fault.Unreachable, "a piece found no further peer")
		}
	}
	return nil
}

// sync syncs every peer that received a copy since the given moment, once. It returns the peers that have their copies
// on disk.
func (k *Keeper) sync(ctx context.Context, plans []plan, since uint64) map[cluster.PeerID]bool {
	var peers []cluster.PeerID
	for _, p := range plans {
		for _, id := range p.new {
			if !slices.Contains(peers, id) {
				peers = append(peers, id)
			}
		}
	}
	synced := map[cluster.PeerID]bool{}
	for i, err := range k.o.Pool.SyncEach(ctx, peers) {
		synced[peers[i]] = err == nil && !k.o.Pool.StartedSince(peers[i], since)
	}
	return synced
}

// commit replaces the old record by the new ones if all new replicas are on disk.
func (k *Keeper) commit(ctx context.Context, p *plan, synced map[cluster.PeerID]bool) error {
	for _, id := range p.new {
		if !synced[id] {
			k.tidyUp(p)
			return fault.New("raise", fault.Unreachable, "%s could not sync its copy", id.Short())
		}
	}
	if p.Ino == meta.Striped {
		return k.commitShard(ctx, p)
	}
	return k.replace(ctx, p, meta.Replace{Ino: p.Ino, Old: []extent.Extent{p.Extent}, New: p.next})
}

// replace proposes that p.next replaces the old extents. If the session in which they were written has ended, they may
// have been swept, and no map may name them.
func (k *Keeper) replace(ctx context.Context, p *plan, op meta.Op) (err error) {
	if p.session == 0 {
		_, err = k.o.Propose(ctx, op)
	} else {
		_, err = k.o.ProposeUnder(ctx, p.session, op)
	}
	if errors.Is(err, fault.Conflict) || errors.Is(err, fault.Stale) {
		k.tidyUp(p)
	}
	return err
}
