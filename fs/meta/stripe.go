package meta

import (
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/striping"
	"dfs/fs/extent"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Stripe consists of data and parity shards of one length, each on a peer of its own. All data can be rebuilt from any
// Data shards. Each shard is an ordinary extent. The IDs of a stripe's shards differ in the last byte, which is the
// number of the shard; data shards come first. DESIGN.md has the rules.
type Stripe struct {
	ID           blockstore.ID // of shard 0
	Data, Parity uint8
	Blocks       uint32           // of each shard
	Peers        []cluster.PeerID // one for each shard, all different
	Live         uint32           // blocks of the data shards that files name
	Key          uint32           // that the data shards are sealed with, see placement.ExtentLocation; 0: they are not

	Far []cluster.PeerID `json:",omitempty"` // further peers that have all data shards (far_stripe.go)
}

// Location returns the location of extents in s.
func (s *Stripe) Location() placement.ExtentLocation {
	l := placement.ExtentLocation{Data: s.Data, Parity: s.Parity, Peers: s.Peers, Far: s.Far, Key: s.Key}
	if l.IsSealed() {
		l.Blocks = s.Blocks
	}
	return l
}

// Shard returns the whole shard i as an extent.
func (s *Stripe) Shard(i int) extent.Extent {
	return extent.Extent{
		Span:     blockstore.Span{Extent: placement.ShardOf(s.ID, i), Count: s.Blocks},
		Location: s.Location(),
	}
}

// Striped stands for the file of a whole shard, which belongs to no single file.
const Striped = ^Ino(1)

// MakeStripe creates a new stripe, whose shards are already on the disks of its peers. Files then name its blocks
// instead of their current ones. If a piece has changed in its file, or the file is delegated, the piece stays as it
// is, and its place in the stripe is never used. There may be at most PackMax pieces.
//
// Errors: fault.Conflict if less than half of the stripe would be live. Stale if a peer is no member any more. Exist if
// the stripe was proposed before; then its shards must not be deleted.
type MakeStripe struct {
	Stripe Stripe // without Live
	Pieces []PackedPiece
}

// PackedPiece is a piece of a file and its place in a stripe or a pack: the number of its first block, counted over all
// data shards. The places must be ascending. Pieces with the same span may have the same place.
type PackedPiece struct {
	Ino  Ino
	Off  int64
	Span blockstore.Span
	Tail uint16
	At   uint32
}

// PackMax is the most pieces in one MakeStripe. It is part of the format.
const PackMax = DropMax

// MoveShard records that a shard is on another peer, which has it on disk. The old peer deletes it. Errors:
// fault.Conflict if the shard is not on From, or if the stripe has a shard on To. Stale if To is no member.
type MoveShard struct {
	Shard    blockstore.ID
	From, To cluster.PeerID
}

// The first byte of a stored stripe is its format. In the second one the key follows the peers. In the third
// one the key and the far peers do.
const (
	stripeFormat = 1
	stripeSealed = 2
	stripeFar    = 3
)

func (s *Stripe) append(b []byte) []byte {
	format := byte(stripeFormat)
	if len(s.Far) > 0 {
		format = stripeFar
	} else if s.Key != 0 {
		format = stripeSealed
	}
	b = appendUints(append(b, format, s.Data, s.Parity), uint64(s.Blocks), uint64(s.Live))
	b = appendPeers(b, s.Peers)
	if format >= stripeSealed {
		b = wire.AppendUint(b, uint64(s.Key))
	}
	if format == stripeFar {
		b = appendPeers(b, s.Far)
	}
	return b
}

func readStripe(d *wire.Reader) (s Stripe, err error) {
	format := d.Byte()
	if d.Err() == nil && (format < stripeFormat || format > stripeFar) {
		return s, fault.New("decode stripe", fault.Invalid, "format %d", format)
	}
	s = Stripe{Data: d.Byte(), Parity: d.Byte(), Blocks: d.Uint32(), Live: d.Uint32()}
	s.Peers = readPeers(d, placement.MaxData+placement.MaxParity)
	if format >= stripeSealed {
		s.Key = d.Uint32()
	}
	if format == stripeFar {
		s.Far = readPeers(d, peersMax)
	}
	return s, d.Err()
}

func (s *Stripe) check() error {
	switch {
	case s.Data < 2 || s.Data > placement.MaxData || s.Parity < 1 || s.Parity > placement.MaxParity:
		return fault.New("stripe", fault.Invalid, "%d+%d", s.Data, s.Parity)
	case s.ID != placement.ShardOf(s.ID, 0) || s.Blocks < 1 || s.Blocks > blockstore.MaxBlocks:
		return fault.New("stripe", fault.Invalid, "%v of %d blocks", s.ID, s.Blocks)
	case len(s.Peers) != int(s.Data)+int(s.Parity) || len(sortPeers(slices.Clone(s.Peers))) != len(s.Peers):
		return fault.New("stripe", fault.Invalid, "%d peers for %d+%d", len(s.Peers), s.Data, s.Parity)
	}
	return nil
}

// getStripe returns the stripe that contains a shard.
func getStripe(r stateReader, shard blockstore.ID) (s Stripe, ok bool, err error) {
	b, ok, err := r.Get(stripeKey(shard))
	if err != nil || !ok {
		return s, false, err
	}
	s, err = decodeStripe(placement.ShardOf(shard, 0), b)
	return s, err == nil, err
}

func decodeStripe(id blockstore.ID, b []byte) (Stripe, error) {
	d := wire.NewReader(b)
	s, err := readStripe(d)
	if err == nil {
		err = d.Done()
	}
	s.ID = id
	return s, wrapCorrupt("stripe", err)
}

// striped reports whether rec names a span of a shard.
func (s storedFileExtent) striped() bool { return s.Location.IsStriped() }

// noPeer is the peer under which the named blocks of a stripe are counted: once, wherever the shards are.
var noPeer = []cluster.PeerID{{}}

// holders returns the peers under which rec's blocks are counted and freed.
func (s storedFileExtent) holders() []cluster.PeerID {
	if s.striped() {
		return noPeer
	}
	return s.Location.Peers
}

// loadedStripe is a stripe that an op uses.
type loadedStripe struct {
	Stripe
	stored *Stripe // its stored state; nil if it is new
}

// loadStripe returns the stripe that contains a shard, or nil.
func (a *opApplier) loadStripe(shard blockstore.ID) (*loadedStripe, error) {
	id := placement.ShardOf(shard, 0)
	if s := a.stripes[id]; s != nil {
		return s, nil
	}
	old, ok, err := getStripe(a.tx, id)
	if err != nil || !ok {
		return nil, err
	}

	s := &loadedStripe{Stripe: old, stored: &old}
	s.Peers = slices.Clone(old.Peers)
	a.cacheStripe(s)
	return s, nil
}

func (a *opApplier) cacheStripe(s *loadedStripe) {
	if a.stripes == nil {
		a.stripes = map[blockstore.ID]*loadedStripe{}
	}
	a.stripes[s.ID] = s
	a.pendingBytes += keyBytes + 20*len(s.Peers)
}

// releaseShardBlocks records that no file names some blocks of a shard any more. The blocks stay until nothing of the
// stripe is named, because other shards are rebuilt from them.
func (a *opApplier) releaseShardBlocks(gone blockstore.Span) error {
	s, err := a.loadStripe(gone.Extent)
	if err != nil {
		return err
	}
	if s == nil || s.Live < gone.Count {
		err = fault.New("free", fault.Invalid, "%v has fewer than %d live blocks", gone.Extent, gone.Count)
		return wrapCorrupt("stripe", err)
	}

	s.Live -= gone.Count
	if s.Live == 0 {
		for i, p := range s.Peers {
			a.freeSpan(s.Shard(i).Span, []cluster.PeerID{p})
		}
		for i := 0; i < int(s.Data) && err == nil; i++ {
			err = a.releaseRefs(s.Shard(i).Span, s.Far)
		}
	}
	return err
}

// writeStripes writes the changed stripes, and deletes those that nothing names.
func (a *opApplier) writeStripes() error {
	for _, s := range a.stripes {
		if s.stored != nil && s.stored.Live == s.Live && slices.Equal(s.stored.Peers, s.Peers) &&
			len(s.stored.Far) == len(s.Far) {
			continue
		}

		// The stripe leaves the bucket of its old peers before it enters that of the new ones.
		if s.stored != nil {
			a.counterDelta.addStripe(s.stored, ^uint64(0))
		}
		var err error
		if s.Live == 0 {
			err = a.tx.Delete(stripeKey(s.ID))
		} else {
			a.counterDelta.addStripe(&s.Stripe, 1)
			err = a.tx.Set(stripeKey(s.ID), s.Stripe.append(nil))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (a *opApplier) makeStripe(op MakeStripe) error {
	s := &loadedStripe{Stripe: op.Stripe}
	s.Live = 0
	s.Far = nil
	if err := s.check(); err != nil {
		return err
	}
	if err := checkPackedPieces(op.Pieces, uint64(s.Data)*uint64(s.Blocks)); err != nil {
		return err
	}

	for _, p := range s.Peers {
		if err := a.checkMember(p); err != nil {
			return err
		}
	}

	if old, err := a.loadStripe(s.ID); err != nil {
		return err
	} else if old != nil {
		return fault.New("pack", fault.Exist, "the stripe %v", s.ID)
	}

	a.cacheStripe(s)
	uncoveredFarPeers, err := a.farPeersWithoutCopy(op.Stripe)
	if err != nil {
		return err
	}
	for _, p := range op.Pieces {
		if err := a.movePieceToStripe(s, p, uncoveredFarPeers); err != nil {
			return err
		}
	}

	// Changed pieces were skipped, so only the reference counts tell how much is live.
	for i := range int(s.Data) {
		for _, h := range a.sharedRefCounts[placement.ShardOf(s.ID, i)] {
			s.Live += h.counts.blocks().Len()
		}
	}
	if s.Sparse() {
		return fault.New("pack", fault.Conflict, "most of the %d pieces have changed", len(op.Pieces))
	}

	for i := range s.Peers {
		a.change.Added = append(a.change.Added, InodeExtentPair{Striped, s.Shard(i)})
	}
	for _, id := range op.Stripe.Far {
		if err := a.addFarShards(s, id); err != nil {
			return err
		}
	}
	return nil
}

// Sparse reports whether less than half of s is live, so that rewriting it is worth the cost.
func (s *Stripe) Sparse() bool { return striping.IsSparse(s.Live, s.Data, s.Blocks) }

// checkMember refuses a peer that is no member, or whose replicas do not count any more.
func (a *opApplier) checkMember(p cluster.PeerID) error {
	members, err := a.loadMembers()
	if err == nil && !isMember(members, p) {
		err = fault.New("stripe", fault.Stale, "%s is no member any more", p.Short())
	}
	return err
}

// checkPackedPieces refuses invalid pieces, and pieces that would share blocks by mistake. room is in blocks.
func checkPackedPieces(pieces []PackedPiece, room uint64) error {
	end := uint64(0)
	for i, p := range pieces {
		m := extent.Map{{Off: p.Off, Span: p.Span, Tail: p.Tail}}

		// Records that share their blocks may also share their place.
		sharesPlace := i > 0 && pieces[i-1].At == p.At && pieces[i-1].Span == p.Span
		if m.Check() != nil || (uint64(p.At) < end && !sharesPlace) {
			return fault.New("pack", fault.Invalid, "piece %d of %v", i, p.Span.Extent)
		}
		end = uint64(p.At) + uint64(p.Span.Count)
	}
	if len(pieces) == 0 || len(pieces) > PackMax || end > room {
		return fault.New("pack", fault.Invalid, "%d pieces that end at %d", len(pieces), end)
	}
	return nil
}

// loadUnchangedPiece returns the file and the record of a piece. The file is nil if the piece has changed, or may be
// about to.
func (a *opApplier) loadUnchangedPiece(p PackedPiece) (*loadedInode, storedFileExtent, error) {
	n, err := a.loadInode(p.Ino)
	if err != nil || n == nil || n.Type != File || n.DelegatedTo != 0 {
		return nil, storedFileExtent{}, err
	}
	truncations, err := loadTruncations(a.tx, &n.Inode)
	if err != nil {
		return nil, storedFileExtent{}, err
	}

	old := extent.Extent{Off: p.Off, Span: p.Span, Tail: p.Tail}
	rec, ok, err := a.loadRecord(n.Ino, old.End())
	if err != nil || !ok || rec.Off != p.Off || rec.Span != p.Span || rec.Tail != p.Tail || truncations.isDoomed(rec) ||
		rec.isFarOnly() {
		return nil, rec, err
	}

	if unsynced, err := isUnsynced(a.tx, n.Ino); err != nil || unsynced {
		return nil, rec, err // a later walk finds the file again
	}
	return n, rec, nil
}

// movePieceToStripe makes a file name s for one of its pieces, if it has not changed and no peer in uncoveredFarPeers
// has it.
func (a *opApplier) movePieceToStripe(s *loadedStripe, p PackedPiece, uncoveredFarPeers []cluster.PeerID) error {
	n, rec, err := a.loadUnchangedPiece(p)
	if err != nil || n == nil {
		return err
	}

	// A far peer that has the piece, and gets no copy of the stripe, would lose its bytes.
	if have, err := a.wholeCopies(rec); err != nil || len(withoutPeers(have, uncoveredFarPeers)) < len(have) {
		return err
	}

	if err := a.dropRecord(n, rec); err != nil {
		return err
	}
	if err := a.freeBlocks(rec.toFreedSpan()); err != nil {
		return err
	}

	next := storedFileExtent{
		truncGen:  rec.truncGen,
		bornAfter: rec.bornAfter,
		goal:      placement.RedundancyGoal{Copies: n.Layout.Replicas()},
		shared:    true,
	}
	next.Location = placement.ExtentLocation{Data: s.Data, Parity: s.Parity}

	// A piece that crosses the end of a shard needs one record for each shard.
	for off, at, left := rec.Off, p.At, rec.Span.Count; left > 0; {
		first := at % s.Blocks
		count := min(left, s.Blocks-first)
		next.Extent.Off = off
		next.Span = blockstore.Span{Extent: placement.ShardOf(s.ID, int(at/s.Blocks)), First: first, Count: count}
		left -= count
		if left == 0 {
			next.Tail = rec.Tail
		}

		if err := a.addRefs(next.Span, next.holders()); err != nil {
			return err
		}
		if err := a.addRecord(n, next); err != nil {
			return err
		}
		off = next.End()
		at += count
	}
	return nil
}

// isUnsynced reports whether a file has unsynced commits.
func isUnsynced(r stateReader, ino Ino) (unsynced bool, err error) {
	err = r.Scan(unsyncedPrefix(ino), nil, func(_, _ []byte) bool {
		unsynced = true
		return false
	})
	return unsynced, err
}

func (a *opApplier) moveShard(op MoveShard) error {
	if err := a.checkMember(op.To); err != nil {
		return err
	}
	s, err := a.loadStripe(op.Shard)
	if err != nil {
		return err
	}

	i := placement.ShardNumber(op.Shard)
	if s == nil || i >= len(s.Peers) || s.Peers[i] != op.From || slices.Contains(slices.Concat(s.Peers, s.Far), op.To) {
		return fault.New("move shard", fault.Conflict, "%v changed", op.Shard)
	}

	s.Peers[i] = op.To
	shard := s.Shard(i)
	a.freeSpan(shard.Span, []cluster.PeerID{op.From})
	a.change.Added = append(a.change.Added, InodeExtentPair{Striped, shard})
	return nil
}

// stripeCountByPeerSet counts the stripes of one shape on one set of peers, like extentCountByPeerSet for replicas.
type stripeCountByPeerSet struct {
	data, parity uint8
	peers, far   []cluster.PeerID // sorted
	stripes      uint64
	blocks       uint64 // blocks on each of the peers
}

// shardCounts returns the number of shards on members, and the number that there should be.
func (b stripeCountByPeerSet) shardCounts(members []cluster.PeerID) (have, want int) {
	for _, p := range b.peers {
		if isMember(members, p) {
			have++
		}
	}
	return have, int(b.data) + int(b.parity)
}

// shardsSize returns the size of n shards of each stripe.
func (b stripeCountByPeerSet) shardsSize(n int) DataAmount {
	return DataAmount{Extents: b.stripes * uint64(n), Blocks: b.blocks * uint64(n)}
}

func stripeBucketKey(s *Stripe) []byte {
	b := append(keyPrefix('j'), s.Data, s.Parity)
	for _, p := range append(sortPeers(slices.Clone(s.Peers)), s.Far...) {
		b = append(b, p[:]...)
	}
	return b
}

func eachStripeBucket(r stateReader, fn func(stripeCountByPeerSet)) error {
	return scan(r, keyPrefix('j'), nil, func(k, v []byte) (more bool, err error) {
		d := wire.NewReader(v)
		g, peers := splitBucketKey(k)
		n := min(len(peers), int(g.Data)+int(g.Parity))
		fn(stripeCountByPeerSet{
			data:    g.Data,
			parity:  g.Parity,
			peers:   peers[:n:n],
			far:     peers[n:],
			stripes: d.Uint(),
			blocks:  d.Uint(),
		})
		return true, wrapCorrupt("stripes", d.Done())
	})
}

// addStripe counts n stripes (1, or -1 as an unsigned number) like s.
func (c *counterDelta) addStripe(s *Stripe, n uint64) { c.addTo(stripeBucketKey(s), n, s.Blocks) }

// Stripe returns the stripe that contains a shard, and whether there is one.
func (v *StateView) Stripe(shard blockstore.ID) (s Stripe, ok bool, err error) {
	if id := placement.ShardOf(shard, 0); v.lastStripe.ID != id || v.lastStripe.Data == 0 {
		if s, ok, err = getStripe(v.r, id); err != nil || !ok {
			return s, false, err
		}
		v.lastStripe = s
	}
	return v.lastStripe, true, nil
}

// fillStripePeers adds the peers of the stripes to the striped extents of m, because the records of files do not have
// them.
func (v *StateView) fillStripePeers(m extent.Map) error {
	for i := range m {
		if !m[i].Location.IsStriped() {
			continue
		}
		s, ok, err := v.Stripe(m[i].Span.Extent)
		if err == nil && !ok {
			err = wrapCorrupt("extent", fault.New("locate", fault.Invalid, "no stripe %v", m[i].Span.Extent))
		}
		if err != nil {
			return err
		}
		m[i].Location = s.Location()
	}
	return nil
}

// eachStripe continues a walk over all extents after the files' maps. It calls fn for the stripes after a place, at
// most examine of them.
func (v *StateView) eachStripe(
	after ExtentScanCursor, examine int, fn func(Stripe),
) (next ExtentScanCursor, done bool, err error) {
	next = after
	done = true
	from := stripeKey(after.Stripe)

	err = scan(v.r, keyPrefix('e'), from, func(k, b []byte) (more bool, err error) {
		id := blockstore.ID{}
		copy(id[:], k[2:])
		if id == after.Stripe {
			return true, nil
		}
		examine--
		if examine < 0 {
			done = false
			return false, nil
		}

		s, err := decodeStripe(id, b)
		if err != nil {
			return false, err
		}
		next = ExtentScanCursor{Stripe: id}
		fn(s)
		return true, nil
	})
	return next, done, err
}
