package meta

import (
	"math"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/placement"
	"dfs/net/cluster"
)

// FreeingForecast predicts how much room the deletion of files and snapshots would free on each peer. It changes
// nothing in the state: its Delete methods only add to the prediction. A shared block counts as freed with the last
// record that names it, and a stripe with its last live block. The memory grows with the shared extents that it has
// met.
type FreeingForecast struct {
	Bytes map[cluster.PeerID]int64 // bytes freed on each peer
	Size  int64                    // bytes of the freed blocks, without copies and parity
	// Missing has the data that repair would still have to copy after the deletions. It needs a call of CountMissing.
	Missing []placement.RepairSpaceDemand
	// Spans has the freed blocks of each peer, if the caller has made the map. A list stops growing at FreedSpansMax+1
	// spans, which shows that it is incomplete.
	Spans map[cluster.PeerID][]blockstore.Span

	freesNoSpace         map[peerExtent]bool // see SetFreesNoSpace
	view                 *StateView
	keptSnapshots        *snapshotMembership
	remainingRefs        map[peerExtent]refCounts // reference counts after the deletions so far
	liveBlocks           map[blockstore.ID]uint32 // likewise, the live blocks of each stripe
	missingIndexByBucket map[string]int           // indexes in Missing, by the keys of the histogram
}

// FreedSpansMax is the most spans in a complete list of FreeingForecast.Spans. A peer can be asked about that many.
const FreedSpansMax = 16 << 10

// noteSpan adds a freed span to Spans, if the caller wants them and the peer's list has room.
func (f *FreeingForecast) noteSpan(p cluster.PeerID, span blockstore.Span) {
	if f.Spans != nil && len(f.Spans[p]) <= FreedSpansMax {
		f.Spans[p] = append(f.Spans[p], span)
	}
}

// SetFreesNoSpace records whether deleting the blocks of an extent brings no room on a peer. If so, Helps ignores them.
func (f *FreeingForecast) SetFreesNoSpace(id blockstore.ID, p cluster.PeerID, idle bool) {
	f.freesNoSpace[peerExtent{id, p}] = idle
}

// peerExtent is an extent on one peer.
type peerExtent struct {
	id   blockstore.ID
	peer cluster.PeerID
}

// NewFreeingForecast returns a forecast that treats the given snapshots as deleted. DeleteShadows adds their bytes.
func (v *StateView) NewFreeingForecast(without []Snapshot) (*FreeingForecast, error) {
	kept, err := v.membershipExcluding(without)
	return &FreeingForecast{
		view:                 v,
		keptSnapshots:        kept,
		Bytes:                map[cluster.PeerID]int64{},
		remainingRefs:        map[peerExtent]refCounts{},
		liveBlocks:           map[blockstore.ID]uint32{},
		missingIndexByBucket: map[string]int{},
		freesNoSpace:         map[peerExtent]bool{},
	}, err
}

// membershipExcluding returns the membership of inodes in all snapshots but the excluded ones. It leaves out the far
// states too, because their old bytes need not stay on the near peers.
func (v *StateView) membershipExcluding(excluded []Snapshot) (*snapshotMembership, error) {
	all, err := v.Snapshots()
	return newSnapshotMembership(v.r, slices.DeleteFunc(all, func(s Snapshot) bool {
		return slices.ContainsFunc(excluded, func(x Snapshot) bool { return x.Number == s.Number })
	})), err
}

// CountMissing fills Missing with the data that repair can and must copy now. Call it before any Delete method.
func (f *FreeingForecast) CountMissing(checker *placement.RedundancyChecker) error {
	byPeers := map[string][]int{}
	add := func(key []byte, g placement.RedundancyGoal, peers []cluster.PeerID, blocks uint64) {
		if !checker.Verdict(g, peers).Repairable {
			return
		}
		if set := string(encodePeers(peers)); g.Parity == 0 {
			byPeers[set] = append(byPeers[set], len(f.Missing))
		}
		f.missingIndexByBucket[string(key)] = len(f.Missing)
		f.Missing = append(f.Missing, checker.RepairNeedOf(g, peers, int64(blocks)*blockstore.Size))
	}
	err := eachBucket(f.view.r, func(b extentBucket) {
		add(bucketKey(b.goal, b.peers), b.goal, b.peers, b.blocks)
	})
	if err == nil {
		err = eachStripeBucket(f.view.r, func(b stripeBucket) {
			key := stripeBucketKey(&Stripe{Data: b.data, Parity: b.parity, Peers: b.peers, Far: b.far})
			add(key, placement.RedundancyGoal{Data: b.data, Parity: b.parity}, b.peers, b.blocks)
		})
	}

	if err != nil || len(byPeers) == 0 {
		return err
	}

	// The histogram counts a shared block once for each record, but repair copies it only once.
	return eachMultiplyShared(f.view.r, func(peers []cluster.PeerID, bytes int64) {
		for _, i := range byPeers[string(encodePeers(peers))] {
			reduction := min(bytes, f.Missing[i].Bytes)
			f.Missing[i].Bytes -= reduction
			bytes -= reduction
		}
	})
}

// eachMultiplyShared calls fn for each extent with blocks that several records name. bytes is the size of all but the
// first reference to each block.
func eachMultiplyShared(r stateReader, fn func(peers []cluster.PeerID, bytes int64)) error {
	var id blockstore.ID
	var peers []cluster.PeerID
	var repeatedBlocks int64
	finishExtent := func() {
		if repeatedBlocks > 0 {
			fn(peers, repeatedBlocks*blockstore.Size)
		}
		peers = peers[:0]
		repeatedBlocks = 0
	}
	defer finishExtent()

	return scan(r, keyPrefix('s'), nil, func(k, b []byte) (bool, error) {
		if next := blockstore.ID(k[2:]); next != id {
			finishExtent()
			id = next
		}

		counts, err := decodeRefCounts(b)
		var blocks int64
		for _, run := range counts {
			blocks += int64(run.refs-1) * int64(run.end-run.first)
		}
		if len(counts) > 0 {
			peers = append(peers, cluster.PeerID(k[2+len(id):]))
			repeatedBlocks = max(repeatedBlocks, blocks)
		}
		return true, err
	})
}

// DeleteShadows adds the old bytes of files that no remaining snapshot needs to the forecast. Call it at most once.
func (f *FreeingForecast) DeleteShadows() error { return f.deleteShadowsUnder(keyPrefix('Y')) }

// DeleteShadowsOf is DeleteShadows for one file, which may be gone.
func (f *FreeingForecast) DeleteShadowsOf(file Ino) error {
	return f.deleteShadowsUnder(shadowPrefix(file))
}

// deleteShadowsUnder is DeleteShadows for the shadows whose keys have the given prefix.
func (f *FreeingForecast) deleteShadowsUnder(keys []byte) error {
	return scan(f.view.r, keys, nil, func(k, b []byte) (bool, error) {
		s, err := decodeShadow(k, b)
		if err != nil {
			return false, err
		}

		// A shadow is needed whole while its own snapshot stays. Otherwise older snapshots may still see a part of it.
		seenBy, err := f.keptSnapshots.newestContaining(s.file, 0, s.number)
		if err != nil || seenBy == s.number {
			return true, err
		}

		n, err := f.view.Stat(s.ino)
		if err != nil {
			return false, err
		}
		return true, f.eachRecordBornSince(&n, seenBy, f.releaseRecord)
	})
}

// DeleteFile adds the bytes of a file that no remaining snapshot needs to the forecast. Call it at most once for each
// file.
func (f *FreeingForecast) DeleteFile(n Inode) error { return f.eachUnneededRecord(&n, f.releaseRecord) }

// BytesHeldWith returns how many bytes, without their copies, nothing needs once the given snapshots and files are
// deleted. Unlike BytesHeldBy, it always includes the old bytes that no snapshot needs even now.
func (v *StateView) BytesHeldWith(snapshots []Snapshot, files map[Ino]bool) (int64, error) {
	// BytesHeldBy returns 0 for an empty list, so add a snapshot that does not exist: none has the number 0.
	size, err := v.BytesHeldBy(append([]Snapshot{{}}, snapshots...))
	if err != nil {
		return 0, err
	}

	f, err := v.NewFreeingForecast(snapshots)
	if err != nil {
		return 0, err
	}

	for ino := range files {
		n, found, err := getInode(v.r, ino)
		if err == nil && found {
			err = f.eachUnneededRecord(&n, func(rec extentRecord) error { size += rec.Span.Bytes(); return nil })
		}
		if err != nil {
			return 0, err
		}
	}
	return size, nil
}

// eachUnneededRecord calls fn for the records of a file that no remaining snapshot needs.
func (f *FreeingForecast) eachUnneededRecord(n *Inode, fn func(extentRecord) error) error {
	if n.Type != File || n.isAllInline() {
		return nil
	}
	seenBy, err := f.keptSnapshots.newestContaining(n.Ino, 0, math.MaxUint64)
	if err != nil {
		return err
	}
	return f.eachRecordBornSince(n, seenBy, fn)
}

// eachRecordBornSince calls fn for the records of n that were written after the snapshot with this number. It skips
// inline and far-only records, which take no room in the near stores.
func (f *FreeingForecast) eachRecordBornSince(
	n *Inode, snapshot uint64, fn func(extentRecord) error,
) (fnErr error) {
	if err := scanRecords(f.view.r, n, 0, func(rec extentRecord) bool {
		if rec.Inline == "" && !rec.isFarOnly() && rec.bornAfter >= snapshot {
			fnErr = fn(rec)
		}
		return fnErr == nil
	}); err != nil {
		return err
	}
	return fnErr
}

// releaseRecord adds the blocks that the deletion of rec would free to the forecast.
func (f *FreeingForecast) releaseRecord(rec extentRecord) error {
	var freedBytes int64
	for _, p := range rec.holders() {
		gone, err := f.dropRefs(rec, p)
		if err != nil {
			return err
		}
		blocks := gone.Len()
		if rec.striped() {
			f.Size += int64(blocks) * blockstore.Size
			return f.releaseShard(rec.Span.Extent, blocks)
		}

		bytes := int64(blocks) * blockstore.Size
		f.Bytes[p] += bytes
		freedBytes = max(freedBytes, bytes)
		for _, run := range gone {
			f.noteSpan(p, blockstore.Span{Extent: rec.Span.Extent, First: run.First, Count: run.End - run.First})
		}
	}

	f.Size += freedBytes
	f.reduceMissing(bucketKey(rec.goal, rec.Location.Peers), freedBytes)
	return nil
}

// dropRefs removes rec's references on a peer, and returns the blocks that have none left.
func (f *FreeingForecast) dropRefs(rec extentRecord, p cluster.PeerID) (blockset.Set, error) {
	if !rec.shared {
		return blockset.Set{rec.blockRun()}, nil
	}

	key := peerExtent{rec.Span.Extent, p}
	counts, err := f.refsOf(key)
	if err != nil {
		return nil, err
	}

	counts, gone := counts.dropRef(rec.Span.First, rec.Span.First+rec.Span.Count)
	f.remainingRefs[key] = counts
	return gone, nil
}

// refsOf returns the reference counts of an extent after the deletions so far.
func (f *FreeingForecast) refsOf(key peerExtent) (refCounts, error) {
	if counts, known := f.remainingRefs[key]; known {
		return counts, nil
	}
	b, _, err := f.view.r.Get(refCountsKey(key.id, key.peer))
	if err != nil {
		return nil, err
	}
	return decodeRefCounts(b)
}

// LeavesSharedBlocks reports whether f has dropped a reference to a block that still has others, apart from those that
// base has dropped too. If not, the deletion of any further files would add the same to both forecasts. f must include
// the deletions of base.
func (f *FreeingForecast) LeavesSharedBlocks(base *FreeingForecast) (bool, error) {
	for key, remaining := range f.remainingRefs {
		before, err := base.refsOf(key)
		if err != nil {
			return false, err
		}

		for _, run := range remaining {
			for len(before) > 0 && before[0].end < run.end {
				before = before[1:]
			}
			if len(before) == 0 || before[0].first > run.first || before[0].refs != run.refs {
				return true, nil
			}
		}
	}
	return false, nil
}

// releaseShard takes blocks from the live ones of a shard's stripe. If none are left, it adds the stripe to the
// forecast.
func (f *FreeingForecast) releaseShard(shard blockstore.ID, blocks uint32) error {
	s, found, err := f.view.Stripe(shard)
	if err != nil || !found {
		return err
	}

	live, known := f.liveBlocks[s.ID]
	if !known {
		live = s.Live
	}
	f.liveBlocks[s.ID] = live - blocks

	// The shards of a stripe are freed together, when its last block goes.
	if blocks > 0 && live == blocks {
		bytes := int64(s.Blocks) * blockstore.Size
		for i, p := range s.Peers {
			f.Bytes[p] += bytes
			f.noteSpan(p, blockstore.Span{Extent: placement.ShardOf(s.ID, i), Count: s.Blocks})
		}
		f.reduceMissing(stripeBucketKey(&s), bytes)
	}
	return nil
}

// reduceMissing notes that repair need not copy some bytes of a bucket.
func (f *FreeingForecast) reduceMissing(bucket []byte, bytes int64) {
	if i, ok := f.missingIndexByBucket[string(bucket)]; ok {
		f.Missing[i].Bytes = max(0, f.Missing[i].Bytes-bytes)
	}
}

// Helps reports whether the deletion of n, which must have been passed to DeleteFile, frees room on one of the peers.
// If missing is set, it is also enough that the deletion leaves repair less to copy.
func (f *FreeingForecast) Helps(n Inode, peers []cluster.PeerID, missing bool) (helps bool, err error) {
	noteFreed := func(bucket []byte, id blockstore.ID, p cluster.PeerID) {
		_, lacks := f.missingIndexByBucket[string(bucket)]
		helps = helps || (missing && lacks) || (slices.Contains(peers, p) && !f.freesNoSpace[peerExtent{id, p}])
	}

	err = f.eachUnneededRecord(&n, func(rec extentRecord) error {
		if helps {
			return nil
		}
		if rec.striped() {
			s, _, err := f.view.Stripe(rec.Span.Extent)
			for i := 0; i < len(s.Peers) && f.liveBlocks[s.ID] == 0; i++ {
				noteFreed(stripeBucketKey(&s), placement.ShardOf(s.ID, i), s.Peers[i])
			}
			return err
		}

		for _, p := range rec.Location.Peers {
			// A shared record frees nothing on p while other records still name all its blocks.
			if !rec.shared || !f.remainingRefs[peerExtent{rec.Span.Extent, p}].blocks().Covers(rec.blockRun()) {
				noteFreed(bucketKey(rec.goal, rec.Location.Peers), rec.Span.Extent, p)
			}
		}
		return nil
	})
	return helps, err
}

func (rec extentRecord) blockRun() blockset.Run {
	return blockset.Run{First: rec.Span.First, End: rec.Span.First + rec.Span.Count}
}

// SharedBlocks is a set of the shared blocks that some files name. It serves to count each such block once.
type SharedBlocks map[blockstore.ID]blockset.Set

// Add adds the shared blocks of the file n, and returns the size in bytes of those that were in the set already.
func (s SharedBlocks) Add(v *StateView, n Inode) (duplicate int64, err error) {
	err = scanRecords(v.r, &n, 0, func(rec extentRecord) bool {
		if id := rec.Span.Extent; rec.shared {
			had := s[id].Len()
			s[id] = s[id].Add(rec.blockRun())
			duplicate += int64(had+rec.Span.Count-s[id].Len()) * blockstore.Size
		}
		return true
	})
	return duplicate, err
}
