package upkeep

import (
	"context"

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

func (*pullRequest) Kind() wire.Kind          { return KindPull }
func (m *pullRequest) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }
func (m *pullRequest) Decode(b []byte) error  { return wire.ReadFields(b, m.fields) }

func (m *pullRequest) fields(f *wire.FieldCodec) {
	wire.Fixed(f, m.Span.Extent[:])
	wire.Uint32s(f, &m.Span.Count)
	wire.Uints(f, &m.Note.Ino)
	wire.Ints(f, &m.Note.Off)
	wire.Uints(f, &m.Note.Session)
	wire.Ints(f, &m.Note.Time)
	m.From.Fields(f)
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
