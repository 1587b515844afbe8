package meta

import (
	"encoding/binary"
	"math"
	"slices"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// unsyncedCommitPart is a stored record of an unsynced commit. If the commit replaced many pieces, it has several
// records, numbered by part.
type unsyncedCommitPart struct {
	index    uint64
	op       uint32
	part     uint16
	ino      Ino
	peers    []cluster.PeerID // peers with replicas of the committed extents
	replaced []FreedSpan
}

// replacedMax is the most replaced pieces in one part: 64 KiB per value.
const replacedMax = 512

func (a *opApplier) putUnsynced(ino Ino, commit unsyncedAppend, replaced []FreedSpan) error {
	if len(commit.peers) > peersMax {
		return fault.New("commit", fault.TooBig, "%d peers", len(commit.peers))
	}
	replaced = slices.DeleteFunc(replaced, func(f FreedSpan) bool { return len(f.Peers) == 0 }) // it was in the inode
	record := unsyncedCommitPart{index: a.proposal.Index, op: a.proposal.Op, ino: ino, peers: commit.peers}
	if err := a.tx.Set(unsyncedByInoKey(ino, record.index, record.op), commit.encode()); err != nil {
		return err
	}

	// A stored value has a size limit, so a long list is split into several parts.
	for {
		record.replaced = replaced
		if b := record.encode(); len(b) <= 60<<10 {
			return a.tx.Set(unsyncedKey(record.index, record.op, record.part), b)
		}

		record.replaced = replaced[:min(replacedMax, (len(replaced)+1)/2)]
		if len(record.encode()) > 60<<10 {
			record.replaced = record.replaced[:min(len(record.replaced), 32)]
		}
		if err := a.tx.Set(unsyncedKey(record.index, record.op, record.part), record.encode()); err != nil {
			return err
		}
		replaced = replaced[len(record.replaced):]
		record.part++
	}
}

// Properties of a replaced piece.
const (
	samePeers   = 1 << iota // the same peers as the previous piece
	sharedPiece             // its blocks are counted
)

func (w unsyncedCommitPart) encode() []byte {
	b := appendPeers(wire.AppendUint(nil, uint64(w.ino)), w.peers)
	b = wire.AppendUint(b, uint64(len(w.replaced)))
	var last []cluster.PeerID
	for i, f := range w.replaced {
		same := i > 0 && slices.Equal(last, f.Peers)
		flags := byte(0)
		if same {
			flags |= samePeers
		}
		if f.shared {
			flags |= sharedPiece
		}
		b = appendSpan(append(b, flags), f.Span)
		if !same {
			b = appendPeers(b, f.Peers)
		}
		last = f.Peers
	}
	return b
}

func decodeUnsynced(k, v []byte) (unsyncedCommitPart, error) {
	if len(k) != 16 {
		return unsyncedCommitPart{}, wrapCorrupt("unsynced commit", fault.New("key", fault.Invalid, "%x", k))
	}

	d := wire.NewReader(v)
	w := unsyncedCommitPart{
		index: uint64At(k, 2),
		op:    binary.BigEndian.Uint32(k[10:]),
		part:  binary.BigEndian.Uint16(k[14:]),
	}
	w.ino = Ino(d.Uint())
	w.peers = readPeers(d, peersMax)
	var last []cluster.PeerID
	for range d.Count(1 << 16) {
		flags := d.Byte()
		if d.Err() == nil && flags > samePeers|sharedPiece {
			return w, wrapCorrupt("unsynced commit", fault.New("replaced piece", fault.Invalid, "%d", flags))
		}
		f := FreedSpan{Span: readSpan(d), Peers: last, shared: flags&sharedPiece != 0}
		if flags&samePeers == 0 {
			f.Peers = readPeers(d, peersMax)
		}
		last = f.Peers
		w.replaced = append(w.replaced, f)
	}
	return w, wrapCorrupt("unsynced commit", d.Done())
}

// Limits of one MarkCommitsDurable op: the parts that it reads, the pieces and missed peers in them, and the
// approximate number of bytes that it writes. They are part of the format.
const (
	stableReadMax  = 4 * DropMax
	stableFreeMax  = 4 * DropMax
	stableBytesMax = 256 << 10
)

// The least cost of a write, whatever its length, and that of a span in a list of freed ones. With these, the limit on
// bytes also limits the keys.
const (
	keyBytes  = 64
	spanBytes = 26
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
		w, err := decodeUnsynced(k, v)
		if err == nil && isSynced(w, syncedByPeer, op.Absent, members) {
			synced = append(synced, w)
			freed += 1 + len(w.peers) + len(w.replaced)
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

// WouldSettle reports whether op, applied to this state, would find commits that are synced now, or a peer that has
// synced the data that it had missed.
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
		w, err := decodeUnsynced(k, b)
		settles = err == nil && isSynced(w, syncedByPeer, op.Absent, members)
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

// isSynced reports whether the data of a commit survives a power cut. Every peer with a replica must have synced it, or
// not be waited for, and at least one must have synced. If no peer is a member any more, there is nothing to wait for.
func isSynced(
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

// freeReplacedPieces frees the pieces that a commit has replaced, because it is synced now, and deletes its record. If
// there is not enough room for all of them, complete is false, and the rest waits for the next op.
func (a *opApplier) freeReplacedPieces(commit unsyncedCommitPart, byteBudget int) (complete bool, err error) {
	a.pendingBytes += (2 + len(commit.peers)) * keyBytes
	for len(commit.replaced) > 0 && a.pendingBytes < byteBudget {
		if err := a.freeBlocks(commit.replaced[0]); err != nil {
			return false, err
		}
		commit.replaced = commit.replaced[1:]
	}

	key := unsyncedKey(commit.index, commit.op, commit.part)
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

// confirmFreed deletes the records of blocks that a peer has deleted.
func (a *opApplier) confirmFreed(op ConfirmFreed) (Result, error) {
	keys, more, err := a.firstKeys(freedPrefix(op.Peer), nil, func(k []byte) bool {
		return uint64At(k, 22) <= op.Index
	})
	return Result{More: more}, a.deleteAll(keys, err)
}

// firstKeys returns up to DropMax keys with a prefix while they satisfy ok, and whether there are more.
func (a *opApplier) firstKeys(prefix, from []byte, ok func(k []byte) bool) (keys [][]byte, more bool, err error) {
	err = a.tx.Scan(prefix, from, func(k, _ []byte) bool {
		if !ok(k) {
			return false
		}
		if more = len(keys) >= DropMax; more {
			return false
		}
		keys = append(keys, slices.Clone(k))
		return true
	})
	return keys, more, err
}

func (a *opApplier) deleteAll(keys [][]byte, err error) error {
	for _, k := range keys {
		if err == nil {
			err = a.tx.Delete(k)
		}
	}
	return err
}
