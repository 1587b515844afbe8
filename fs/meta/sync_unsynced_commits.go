package meta

import (
	"encoding/binary"
	"slices"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// unsyncedCommitPart is a stored record of a commit that its peers may not have synced yet. It keeps the pieces that
// the commit has replaced, until MarkCommitsDurable frees them. A commit that has replaced many pieces has several
// parts.
type unsyncedCommitPart struct {
	index    uint64 // log index of the commit
	op       uint32 // number of the commit in its log entry
	number   uint16 // of this part, from 0
	ino      Ino
	peers    []cluster.PeerID // peers with replicas of the committed extents
	replaced []FreedSpan
}

// replacedMax is the most replaced pieces in a part of a list that was split. A stored value may have 64 KiB.
const replacedMax = 512

// putUnsynced records the op as an unsynced commit to ino: once by inode, and once by log index with the replaced
// pieces. These stay allocated until the commit is stable.
func (a *opApplier) putUnsynced(ino Ino, commit unsyncedCommit, replaced []FreedSpan) error {
	if len(commit.peers) > peersMax {
		return fault.New("commit", fault.TooBig, "%d peers", len(commit.peers))
	}

	// A piece without peers was inline, and has nothing to free.
	replaced = slices.DeleteFunc(replaced, func(f FreedSpan) bool { return len(f.Peers) == 0 })
	record := unsyncedCommitPart{index: a.proposal.Index, op: a.proposal.Op, ino: ino, peers: commit.peers}
	if err := a.tx.Set(unsyncedByInoKey(ino, record.index, record.op), commit.encode()); err != nil {
		return err
	}

	// A stored value has a size limit, so a long list is split into several parts.
	for {
		record.replaced = replaced
		if b := record.encode(); len(b) <= 60<<10 {
			return a.tx.Set(unsyncedKey(record.index, record.op, record.number), b)
		}

		record.replaced = replaced[:min(replacedMax, (len(replaced)+1)/2)]
		// Long lists of peers can make even that many pieces too large.
		if len(record.encode()) > 60<<10 {
			record.replaced = record.replaced[:min(len(record.replaced), 32)]
		}
		if err := a.tx.Set(unsyncedKey(record.index, record.op, record.number), record.encode()); err != nil {
			return err
		}
		replaced = replaced[len(record.replaced):]
		record.number++
	}
}

// The flags that are stored before each replaced piece.
const (
	samePeers   = 1 << iota // the same peers as the previous piece
	sharedPiece             // its blocks have reference counts
)

// fields lists the stored fields. The others are in the key.
func (part *unsyncedCommitPart) fields(f *wire.FieldCodec) {
	wire.Uints(f, &part.ino)
	wire.Peers(f, &part.peers, peersMax)

	first := true
	var lastPeers []cluster.PeerID
	wire.List(f, &part.replaced, 1<<16, func(piece *FreedSpan) {
		flags := flagIf(!first && slices.Equal(lastPeers, piece.Peers), samePeers) | flagIf(piece.shared, sharedPiece)
		wire.Byte(f, &flags)
		if flags > samePeers|sharedPiece {
			f.Fail(fault.New("replaced piece", fault.Invalid, "%d", flags))
		}
		if f.Reading() {
			piece.Peers = lastPeers
			piece.shared = flags&sharedPiece != 0
		}

		spanField(f, &piece.Span)
		if flags&samePeers == 0 {
			wire.Peers(f, &piece.Peers, peersMax)
		}
		first = false
		lastPeers = piece.Peers
	})
}

func (part unsyncedCommitPart) encode() []byte { return wire.AppendFields(nil, part.fields) }

func decodeUnsyncedPart(k, v []byte) (unsyncedCommitPart, error) {
	if len(k) != 16 {
		return unsyncedCommitPart{}, wrapCorrupt("unsynced commit", fault.New("key", fault.Invalid, "%x", k))
	}

	part := unsyncedCommitPart{
		index:  uint64At(k, 2),
		op:     binary.BigEndian.Uint32(k[10:]),
		number: binary.BigEndian.Uint16(k[14:]),
	}
	err := wire.ReadFields(v, part.fields)
	return part, wrapCorrupt("unsynced commit", err)
}

// isUnsynced reports whether a file has unsynced commits.
func isUnsynced(r stateReader, ino Ino) (unsynced bool, err error) {
	err = r.Scan(unsyncedPrefix(ino), nil, func(_, _ []byte) bool {
		unsynced = true
		return false
	})
	return unsynced, err
}
