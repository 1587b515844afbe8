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

// Stripe is erasure-coded data: Data data shards and Parity parity shards of one length, each on a peer of its own. Any
// Data of the shards are enough to rebuild the others. Each shard is an ordinary extent. The IDs of a stripe's shards
// differ in the last byte, which is the number of the shard; data shards come first. DESIGN.md has the rules.
type Stripe struct {
	ID           blockstore.ID // of shard 0
	Data, Parity uint8
	Blocks       uint32           // of each shard
	Peers        []cluster.PeerID // one for each shard, all different
	Live         uint32           // blocks of the data shards that files name
	Key          uint32           // number of the data shards' encryption key; 0: not encrypted

	Far []cluster.PeerID `json:",omitempty"` // further peers that have all data shards (far_add_shards.go)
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

// Striped is the inode number that stands for the file of a whole shard, which belongs to no single file.
const Striped = ^Ino(1)

// The first byte of a stored stripe is its format. stripeSealed adds the key after the peers, and stripeFar adds the
// key and the far peers.
const (
	stripeFormat = 1
	stripeSealed = 2
	stripeFar    = 3
)

// fields lists all fields but the ID.
func (s *Stripe) fields(f *wire.FieldCodec) {
	format := byte(stripeFormat)
	if len(s.Far) > 0 {
		format = stripeFar
	} else if s.Key != 0 {
		format = stripeSealed
	}
	wire.Byte(f, &format)
	if format < stripeFormat || format > stripeFar {
		f.Fail(fault.New("decode stripe", fault.Invalid, "format %d", format))
	}

	wire.Byte(f, &s.Data)
	wire.Byte(f, &s.Parity)
	wire.Uint32s(f, &s.Blocks, &s.Live)
	wire.Peers(f, &s.Peers, placement.MaxData+placement.MaxParity)
	if format >= stripeSealed {
		wire.Uint32s(f, &s.Key)
	}
	if format == stripeFar {
		wire.Peers(f, &s.Far, peersMax)
	}
}

func (s *Stripe) append(b []byte) []byte { return wire.AppendFields(b, s.fields) }

// check returns fault.Invalid unless s has a permitted shape and size, and a different peer for each shard.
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
	s := Stripe{ID: id}
	err := wire.ReadFields(b, s.fields)
	return s, wrapCorrupt("stripe", err)
}

// striped reports whether rec names a span of a shard.
func (rec extentRecord) striped() bool { return rec.Location.IsStriped() }

// noPeer is a list with the zero peer. The reference counts of a stripe's blocks are stored under it, so that they
// exist once, wherever the shards are.
var noPeer = []cluster.PeerID{{}}

// holders returns the peers under which rec's blocks are counted and freed: those of its replicas, or noPeer.
func (rec extentRecord) holders() []cluster.PeerID {
	if rec.striped() {
		return noPeer
	}
	return rec.Location.Peers
}

// loadedStripe is the op's copy of a stripe, which writeStripes stores at the end.
type loadedStripe struct {
	Stripe
	stored *Stripe // the stripe before the op; nil if it is new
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

// cacheStripe adds s to the stripes that writeStripes considers.
func (a *opApplier) cacheStripe(s *loadedStripe) {
	if a.stripes == nil {
		a.stripes = map[blockstore.ID]*loadedStripe{}
	}
	a.stripes[s.ID] = s
	a.pendingBytes += keyBytes + 20*len(s.Peers)
}

// releaseShardBlocks takes blocks of a shard, which no file names any more, from the live blocks of its stripe. They
// stay on disk, because other shards are rebuilt from them. With the last live block, all shards are freed.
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

// Sparse reports whether less than half of s is live, so that rewriting it is worth the cost.
func (s *Stripe) Sparse() bool { return striping.IsSparse(s.Live, s.Data, s.Blocks) }

// checkMember returns fault.Stale unless p is a member whose replicas count.
func (a *opApplier) checkMember(p cluster.PeerID) error {
	members, err := a.loadMembers()
	if err == nil && !isMember(members, p) {
		err = fault.New("stripe", fault.Stale, "%s is no member any more", p.Short())
	}
	return err
}

// stripeBucket is a bucket of the histogram that counts the stripes of one shape on one set of peers.
type stripeBucket struct {
	data, parity uint8
	peers, far   []cluster.PeerID // sorted
	stripes      uint64
	blocks       uint64 // blocks on each of the peers
}

// shardCounts returns the number of shards on members, and the number that there should be.
func (b stripeBucket) shardCounts(members []cluster.PeerID) (have, want int) {
	for _, p := range b.peers {
		if isMember(members, p) {
			have++
		}
	}
	return have, int(b.data) + int(b.parity)
}

// shardsSize returns the size of n shards of each stripe.
func (b stripeBucket) shardsSize(n int) DataAmount {
	return DataAmount{Extents: b.stripes * uint64(n), Blocks: b.blocks * uint64(n)}
}

// stripeBucketKey returns the key of the bucket that counts s.
func stripeBucketKey(s *Stripe) []byte {
	b := append(keyPrefix('j'), s.Data, s.Parity)
	for _, p := range append(sortPeers(slices.Clone(s.Peers)), s.Far...) {
		b = append(b, p[:]...)
	}
	return b
}

func eachStripeBucket(r stateReader, fn func(stripeBucket)) error {
	return scan(r, keyPrefix('j'), nil, func(k, v []byte) (more bool, err error) {
		d := wire.NewReader(v)
		g, peers := splitBucketKey(k)
		n := min(len(peers), int(g.Data)+int(g.Parity))
		fn(stripeBucket{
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

// addStripe counts s in its bucket. n is 1, or -1 as an unsigned number.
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

// eachStripe calls fn for up to scanLimit stripes after the cursor, and returns the next cursor; done says that no
// stripes are left. It continues a walk that eachRecord has finished.
func (v *StateView) eachStripe(
	after ExtentScanCursor, scanLimit int, fn func(Stripe),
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
		scanLimit--
		if scanLimit < 0 {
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
