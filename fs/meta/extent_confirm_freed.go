package meta

import (
	"slices"

	"dfs/blockstore"
	"dfs/net/cluster"
	"dfs/net/wire"
)

// ConfirmFreed says that a peer's store has deleted the blocks that were freed up to the log index Index. The state
// then drops its lists of these blocks. One op does limited work; repeat it while Result.More is true.
type ConfirmFreed struct {
	Peer  cluster.PeerID
	Index uint64
}

func (ConfirmFreed) kind() *opDescriptor { return confirmFreedOp }

var confirmFreedOp = registerOp(opSpec[ConfirmFreed]{
	number:   13,
	name:     "confirm deletions",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *ConfirmFreed) {
		wire.Fixed(f, o.Peer[:])
		wire.Uints(f, &o.Index)
	},
	apply: (*opApplier).confirmFreed,
})

// confirmFreed deletes up to DropMax of the peer's lists of freed blocks, the oldest first.
func (a *opApplier) confirmFreed(op ConfirmFreed) (Result, error) {
	keys, more, err := a.firstKeys(freedPrefix(op.Peer), nil, func(k []byte) bool {
		return uint64At(k, 22) <= op.Index
	})
	return Result{More: more}, a.deleteAll(keys, err)
}

// freeSpan tells the peers to delete the blocks of s: writeFreed stores that when the op ends. It ignores reference
// counts, so use freeBlocks for the blocks of a record.
func (a *opApplier) freeSpan(s blockstore.Span, peers []cluster.PeerID) {
	if len(peers) == 0 {
		return
	}
	if a.freedSpans == nil {
		a.freedSpans = map[cluster.PeerID][]blockstore.Span{}
	}

	a.change.Freed = append(a.change.Freed, FreedSpan{Span: s, Peers: peers})
	a.pendingBytes += len(peers) * spanBytes
	for _, p := range peers {
		list := a.freedSpans[p]

		// Adjacent spans of one extent are joined, which keeps the stored list short.
		if i := len(list) - 1; i >= 0 && list[i].Extent == s.Extent && list[i].First+list[i].Count == s.First {
			list[i].Count += s.Count
			continue
		}
		a.freedSpans[p] = append(list, s)
	}
}

// spansMax is the most spans in one stored value: at most 26 bytes each, and 64 KiB per value.
const spansMax = 1024

// writeFreed stores, for each peer, the spans that the op has freed there. They stay until the peer's ConfirmFreed.
// Peers that were removed get no list.
func (a *opApplier) writeFreed() error {
	if len(a.freedSpans) == 0 {
		return nil
	}
	members, err := a.peersThatFree()
	if err != nil {
		return err
	}

	for p, list := range a.freedSpans {
		if !isMember(members, p) {
			continue
		}
		n := uint16(0)
		for part := range slices.Chunk(list, spansMax) {
			if err := a.tx.Set(freedKey(p, a.proposal.Index, a.proposal.Op, n), encodeSpans(part)); err != nil {
				return err
			}
			n++
		}
	}
	return nil
}

func spansFields(f *wire.FieldCodec, list *[]blockstore.Span) {
	wire.List(f, list, spansMax, func(s *blockstore.Span) { spanField(f, s) })
}

func encodeSpans(list []blockstore.Span) []byte {
	return wire.AppendFields(nil, func(f *wire.FieldCodec) { spansFields(f, &list) })
}

func decodeSpans(b []byte) (list []blockstore.Span, err error) {
	err = wire.ReadFields(b, func(f *wire.FieldCodec) { spansFields(f, &list) })
	return list, wrapCorrupt("freed spans", err)
}
