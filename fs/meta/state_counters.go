package meta

import (
	"bytes"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/state"
	"dfs/net/cluster"
	"dfs/net/wire"
)

// peersMax is the most peers in a stored list.
const peersMax = 1024

// driveCounters are the drive's totals and the next inode number.
type driveCounters struct {
	nextIno      Ino
	inodes       uint64
	extents      uint64
	blocks       uint64
	newestShared blockstore.ID // the youngest extent that was ever shared; zero if there is none
	loggedBlocks uint64        // see StateView.LoggedBlocks
}

// fields leaves out the last two fields while they are zero.
func (c *driveCounters) fields(f *wire.FieldCodec) {
	wire.Uints(f, &c.nextIno)
	wire.Uints(f, &c.inodes, &c.extents, &c.blocks)
	if f.More(c.newestShared != (blockstore.ID{}) || c.loggedBlocks > 0) {
		wire.Fixed(f, c.newestShared[:])
	}
	if f.More(c.loggedBlocks > 0) {
		wire.Uints(f, &c.loggedBlocks)
	}
}

func (c driveCounters) encode() []byte { return wire.AppendFields(make([]byte, 0, 16), c.fields) }

// readCounters returns the drive's counters, or those of an empty drive if none are stored.
func readCounters(r stateReader) (driveCounters, error) {
	c := driveCounters{nextIno: Root + 1}
	_, err := readValue(r, countersKey, "counters", c.fields)
	return c, err
}

// extentBucket is a bucket of the histogram. It counts the records, and their blocks, that have one goal and one set of
// peers. So the histogram tells how much data is not safe without a walk over the maps, whatever members join or leave.
type extentBucket struct {
	goal    placement.RedundancyGoal
	peers   []cluster.PeerID // sorted
	extents uint64
	blocks  uint64
}

// replicaCounts returns the number of replicas on members, and the number that there should be.
func (b extentBucket) replicaCounts(members []cluster.PeerID) (have, want int) {
	for _, p := range b.peers {
		if isMember(members, p) {
			have++
		}
	}
	return have, placement.TargetCopies(placement.Layout{Copies: b.goal.Copies}, len(members))
}

// bucketKey returns the key of the extentBucket for a goal and its peers. The goal's Zones and Version come last, and
// only if they are set.
func bucketKey(g placement.RedundancyGoal, peers []cluster.PeerID) []byte {
	b := append(keyPrefix('h'), g.Copies)
	for _, p := range sortPeers(slices.Clone(peers)) {
		b = append(b, p[:]...)
	}
	if g.Version {
		return append(b, g.Zones, 1)
	}
	if g.Zones > 0 {
		b = append(b, g.Zones)
	}
	return b
}

// splitBucketKey is the inverse of bucketKey and of stripeBucketKey. The far peers of stripes follow the others.
func splitBucketKey(k []byte) (g placement.RedundancyGoal, peers []cluster.PeerID) {
	if k[1] == 'j' {
		g = placement.RedundancyGoal{Data: k[2], Parity: k[3]}
		k = k[4:]
	} else {
		g = placement.RedundancyGoal{Copies: k[2]}
		k = k[3:]
	}

	for ; len(k) >= 20; k = k[20:] {
		peers = append(peers, cluster.PeerID(k[:20]))
	}
	if len(k) > 0 {
		g.Zones = k[0]
		g.Version = len(k) > 1
	}
	return g, peers
}

// eachBucket calls fn for each bucket of replicated extents. Stripes have eachStripeBucket.
func eachBucket(r stateReader, fn func(extentBucket)) error {
	return scan(r, keyPrefix('h'), nil, func(k, v []byte) (more bool, err error) {
		d := wire.NewReader(v)
		goal, peers := splitBucketKey(k)
		fn(extentBucket{goal: goal, peers: peers, extents: d.Uint(), blocks: d.Uint()})
		return true, wrapCorrupt("histogram", d.Done())
	})
}

// readMembers returns the members that count, sorted: see cluster.Member.Counts.
func readMembers(r stateReader) ([]cluster.PeerID, error) { return readPeers(r, membersKey, "members") }

// isMember reports whether p is in members, which must be sorted.
func isMember(members []cluster.PeerID, p cluster.PeerID) bool {
	_, ok := slices.BinarySearchFunc(members, p, cluster.PeerID.Compare)
	return ok
}

// anyMember reports whether one of ps is in members, which must be sorted.
func anyMember(members, ps []cluster.PeerID) bool {
	return slices.ContainsFunc(ps, func(p cluster.PeerID) bool { return isMember(members, p) })
}

// sortPeers sorts ps in place and returns it without duplicates.
func sortPeers(ps []cluster.PeerID) []cluster.PeerID {
	slices.SortFunc(ps, cluster.PeerID.Compare)
	return slices.Compact(ps)
}

// counterDelta collects the changes of an op to the counters and buckets, and writes them once.
type counterDelta struct {
	totals  driveCounters // the new values; valid if loaded is set
	loaded  bool
	changed bool
	buckets map[string]extentBucket // differences by key, modulo 1<<64
}

// add counts rec in its bucket. n is 1, or -1 as an unsigned number.
func (c *counterDelta) add(rec extentRecord, n uint64) {
	// Stripes have buckets of their own, and every peer has the inline bytes.
	if !rec.striped() && rec.Inline == "" {
		c.addTo(bucketKey(rec.goal, rec.Location.Peers), n, rec.Span.Count)
	}
}

// addTo counts n extents of the given size in blocks in the bucket with that key.
func (c *counterDelta) addTo(key []byte, n uint64, blocks uint32) {
	if c.buckets == nil {
		c.buckets = map[string]extentBucket{}
	}
	b := c.buckets[string(key)]
	b.extents += n
	b.blocks += n * uint64(blocks)
	c.buckets[string(key)] = b
}

// write adds the differences to the stored buckets, and stores the counters if the op has edited them.
func (c *counterDelta) write(tx state.Tx) error {
	for k, diff := range c.buckets {
		// Additions and removals of one op may cancel out.
		if diff.extents == 0 && diff.blocks == 0 {
			continue
		}

		key := []byte(k)
		v, ok, err := tx.Get(key)
		if err != nil {
			return err
		}
		if ok {
			d := wire.NewReader(v)
			diff.extents += d.Uint()
			diff.blocks += d.Uint()
			if err := d.Done(); err != nil {
				return wrapCorrupt("histogram", err)
			}
		}

		// An empty bucket has no key, so the histogram has only the sets of peers in use.
		if diff.extents == 0 {
			err = tx.Delete(key)
		} else {
			next := appendUints(nil, diff.extents, diff.blocks)
			if bytes.Equal(next, v) {
				continue
			}
			err = tx.Set(key, next)
		}
		if err != nil {
			return err
		}
	}

	if c.changed {
		return tx.Set(countersKey, c.totals.encode())
	}
	return nil
}
