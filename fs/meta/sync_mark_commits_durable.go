package meta

import (
	"math"
	"slices"

	"dfs/net/cluster"
	"dfs/net/wire"
)

// MarkCommitsDurable reports how far peers have synced their extents. The peer Marks[i].Peer has synced everything that
// it received for commits up to Marks[i].Index. A commit becomes stable when all its peers have synced it. The peers
// listed in Absent need not sync it, but at least one peer must have done so. A stable commit survives a power cut, so
// the extents that it replaced are freed. One op does limited work; repeat it while Result.More is true.
type MarkCommitsDurable struct {
	Marks  []PeerSyncedIndex
	Absent []cluster.PeerID

	legacyLimit bool // the op is from an older version, which limited the keys that it reads but not those it writes
}

// PeerSyncedIndex is the report of a peer that all commits up to Index are on its disk.
type PeerSyncedIndex struct {
	Peer  cluster.PeerID
	Index uint64
}

func (o MarkCommitsDurable) kind() *opDescriptor {
	if o.legacyLimit {
		return legacyMarkCommitsDurableOp
	}
	return markCommitsDurableOp
}

// The op has two numbers. Log entries with the old one must keep their effect, in which only the reads are limited.
var (
	legacyMarkCommitsDurableOp = registerOp(markCommitsDurableSpec(11, true))
	markCommitsDurableOp       = registerOp(markCommitsDurableSpec(25, false))
)

// markCommitsDurableSpec returns the description of the op under one of its two numbers.
func markCommitsDurableSpec(number byte, legacyLimit bool) opSpec[MarkCommitsDurable] {
	return opSpec[MarkCommitsDurable]{
		number:   number,
		name:     "settle commits",
		OpTraits: upkeepTraits,
		sender:   admins,
		fields: func(f *wire.FieldCodec, o *MarkCommitsDurable) {
			o.legacyLimit = legacyLimit
			wire.List(f, &o.Marks, ListMax, func(m *PeerSyncedIndex) {
				wire.Fixed(f, m.Peer[:])
				wire.Uints(f, &m.Index)
			})
			wire.Peers(f, &o.Absent, ListMax)
		},
		apply: (*opApplier).markCommitsDurable,
	}
}

// Limits of one MarkCommitsDurable op. They are part of the format.
const (
	stableReadMax  = 4 * DropMax // parts of unsynced commits that it reads
	stableFreeMax  = 4 * DropMax // parts that it finds stable, plus their peers and replaced pieces
	stableBytesMax = 256 << 10   // approximate bytes that it writes
)

// Estimates for opApplier.pendingBytes. Each write has a minimum cost, so the limit on bytes also limits the keys.
const (
	keyBytes  = 64 // the least cost of a write
	spanBytes = 26 // one span in a list of freed ones
)

func (a *opApplier) markCommitsDurable(op MarkCommitsDurable) (Result, error) {
	members, err := a.loadMembers()
	if err != nil {
		return Result{}, err
	}

	syncedByPeer := op.syncedIndexByPeer()
	var synced []unsyncedCommitPart
	examined := 0
	freed := 0
	more := false
	err = scan(a.tx, keyPrefix('v'), nil, func(k, v []byte) (bool, error) {
		examined++
		if examined > stableReadMax || freed >= stableFreeMax {
			more = true
			return false, nil
		}
		part, err := decodeUnsyncedPart(k, v)
		if err == nil && isStable(part, syncedByPeer, op.Absent, members) {
			synced = append(synced, part)
			freed += 1 + len(part.peers) + len(part.replaced)
		}
		return true, err
	})
	if err != nil {
		return Result{}, err
	}

	// An op of an older version must do exactly what it did then, or replicas of the state would differ.
	byteBudget := stableBytesMax
	if op.legacyLimit {
		byteBudget = math.MaxInt
	}
	for _, commit := range synced {
		if a.pendingBytes >= byteBudget {
			more = true
			break
		}
		if err := a.recordMissedCommit(commit, syncedByPeer, members); err != nil {
			return Result{}, err
		}
		whole, err := a.freeReplacedPieces(commit, byteBudget)
		if err != nil {
			return Result{}, err
		}
		more = more || !whole
	}

	keys, err := caughtUpKeys(a.tx, syncedByPeer, members, DropMax)

	// If no commit was synced, a repetition would read the same records again and change nothing.
	return Result{More: (more && len(synced) > 0) || len(keys) == DropMax}, a.deleteAll(keys, err)
}

// WouldSettle reports whether op would change this state: it would make a commit stable, or find that a peer has synced
// the files that it had missed.
func (v *StateView) WouldSettle(op MarkCommitsDurable) (settles bool, err error) {
	members, err := readMembers(v.r)
	if err != nil {
		return false, err
	}

	syncedByPeer := op.syncedIndexByPeer()
	examined := 0
	err = scan(v.r, keyPrefix('v'), nil, func(k, b []byte) (more bool, err error) {
		examined++
		if examined > stableReadMax {
			return false, nil
		}
		part, err := decodeUnsyncedPart(k, b)
		settles = err == nil && isStable(part, syncedByPeer, op.Absent, members)
		return !settles, err
	})
	if err != nil || settles {
		return settles, err
	}

	keys, err := caughtUpKeys(v.r, syncedByPeer, members, 1)
	return len(keys) > 0, err
}

// syncedIndexByPeer returns the highest mark of each peer.
func (o MarkCommitsDurable) syncedIndexByPeer() map[cluster.PeerID]uint64 {
	marks := map[cluster.PeerID]uint64{}
	for _, m := range o.Marks {
		marks[m.Peer] = max(marks[m.Peer], m.Index)
	}
	return marks
}

// isStable reports whether the data of a commit survives a power cut. Every member with a replica must have synced it
// or be absent, and at least one must have synced. If none of its peers is a member any more, there is nothing to wait
// for.
func isStable(
	commit unsyncedCommitPart, syncedByPeer map[cluster.PeerID]uint64, absent, members []cluster.PeerID,
) bool {
	synced := false
	anyMemberLeft := false
	for _, p := range commit.peers {
		if !isMember(members, p) {
			continue
		}
		anyMemberLeft = true
		if syncedByPeer[p] >= commit.index {
			synced = true
		} else if !slices.Contains(absent, p) {
			return false
		}
	}
	return synced || !anyMemberLeft
}

// freeReplacedPieces frees the pieces that a stable commit has replaced, and deletes its record. If the op reaches
// byteBudget first, complete is false, and the record keeps the remaining pieces for the next op.
func (a *opApplier) freeReplacedPieces(commit unsyncedCommitPart, byteBudget int) (complete bool, err error) {
	a.pendingBytes += (2 + len(commit.peers)) * keyBytes
	for len(commit.replaced) > 0 && a.pendingBytes < byteBudget {
		if err := a.freeBlocks(commit.replaced[0]); err != nil {
			return false, err
		}
		commit.replaced = commit.replaced[1:]
	}

	key := unsyncedKey(commit.index, commit.op, commit.number)
	if complete = len(commit.replaced) == 0; complete {
		err = a.tx.Delete(key)
	} else {
		err = a.tx.Set(key, commit.encode())
	}
	if err != nil {
		return false, err
	}
	return complete, a.tx.Delete(unsyncedByInoKey(commit.ino, commit.index, commit.op))
}
