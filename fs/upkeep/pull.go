package upkeep

import (
	"context"

	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
	"dfs/net/cluster"
	"dfs/net/wire"
)

// KindPull is the kind of requests to copy an extent.
const KindPull = wire.KindAdmin + 25

// pullRequest asks a peer to copy an extent from its holders into its own store.
type pullRequest pool.CopyRequest

// pullReply confirms that the new replica is on disk.
type pullReply struct{}

func (*pullRequest) Kind() wire.Kind { return KindPull }
func (m *pullRequest) Append(b []byte) []byte {
	b = wire.AppendUint(append(b, m.Span.Extent[:]...), uint64(m.Span.Count))
	b = wire.AppendInt(wire.AppendUint(b, m.Note.Ino), m.Note.Off)
	b = wire.AppendInt(wire.AppendUint(b, m.Note.Session), m.Note.Time)
	return m.From.Append(b)
}

func (m *pullRequest) Decode(b []byte) error {
	r := wire.NewReader(b)
	copy(m.Span.Extent[:], r.Fixed(len(m.Span.Extent)))
	m.Span.Count = r.Uint32()
	m.Note.Ino, m.Note.Off, m.Note.Session, m.Note.Time = r.Uint(), r.Int(), r.Uint(), r.Int()
	m.From = placement.ReadLocation(r)
	return r.Done()
}

func (*pullReply) Kind() wire.Kind        { return KindPull }
func (*pullReply) Append(b []byte) []byte { return b }
func (*pullReply) Decode(b []byte) error  { return wire.NewReader(b).Done() }

// AskToPull implements pool.Options.Ask. It asks a peer to fetch an extent directly from its holders.
func (sm *StoreMaintainer) AskToPull(ctx context.Context, to cluster.PeerID, request pool.CopyRequest) error {
	return sm.Net.Call(ctx, to, (*pullRequest)(&request), &pullReply{})
}

// ServePull handles the requests of AskToPull.
func (sm *StoreMaintainer) ServePull(
	ctx context.Context, _ cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage,
) (wire.Message, error) {
	var m pullRequest
	if err := body.DecodeInto(&m); err != nil {
		return nil, err
	}
	if !m.From.IsStriped() && sm.indexedBlocks(ctx, sm.ID.ID(), m.Span.Extent).Len() == m.Span.Count {
		// A returned disk still has the extent, and the pool reads a local replica first.
		m.From.Peers = append(m.From.Peers, sm.ID.ID())
	}
	if err := sm.Pool.Pull(ctx, pool.CopyRequest(m)); err != nil {
		return nil, err
	}
	return &pullReply{}, nil
}
