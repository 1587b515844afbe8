package upkeep

import (
	"context"
	"time"

	"dfs/blockstore"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// KindFreeableSpace asks a peer how much space the deletion of some spans would free.
const KindFreeableSpace = wire.KindAdmin + 68

// freeableSpaceTimeout is short, because a write is waiting for the reply.
const freeableSpaceTimeout = 2 * time.Second

// The messages of FreeableSpaceOn.
type (
	freeableSpaceRequest struct{ spans []blockstore.Span }
	freeableSpaceReply   struct {
		bytes          int64
		spanFreesSpace []bool
	}
)

func (m *freeableSpaceRequest) fields(f *wire.FieldCodec) {
	wire.List(f, &m.spans, meta.FreedSpansMax, func(s *blockstore.Span) {
		for i := range s.Extent {
			wire.Byte(f, &s.Extent[i])
		}
		wire.Uint32s(f, &s.First, &s.Count)
	})
}

func (*freeableSpaceRequest) Kind() wire.Kind          { return KindFreeableSpace }
func (m *freeableSpaceRequest) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }
func (m *freeableSpaceRequest) Decode(b []byte) error  { return wire.ReadFields(b, m.fields) }

func (m *freeableSpaceReply) fields(f *wire.FieldCodec) {
	wire.Ints(f, &m.bytes)
	wire.List(f, &m.spanFreesSpace, meta.FreedSpansMax, func(frees *bool) { wire.Bools(f, frees) })
}

func (*freeableSpaceReply) Kind() wire.Kind          { return KindFreeableSpace }
func (m *freeableSpaceReply) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }
func (m *freeableSpaceReply) Decode(b []byte) error  { return wire.ReadFields(b, m.fields) }

// ServeFreeableSpace handles the requests of FreeableSpaceOn.
func (sm *StoreMaintainer) ServeFreeableSpace(
	ctx context.Context, _ cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage,
) (wire.Message, error) {
	var m freeableSpaceRequest
	if err := body.DecodeInto(&m); err != nil {
		return nil, err
	}
	bytes, spanFreesSpace, err := sm.Blocks.PredictGain(ctx, m.spans)
	return &freeableSpaceReply{bytes, spanFreesSpace}, err
}

// FreeableSpaceOn asks a member how many bytes it would free by deleting spans, and which of the spans contribute. It
// takes at most meta.FreedSpansMax spans. See disks.Store.PredictGain.
func (sm *StoreMaintainer) FreeableSpaceOn(
	ctx context.Context, p cluster.PeerID, spans []blockstore.Span,
) (bytes int64, spanFreesSpace []bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, sm.Net.ScaleTimeout(freeableSpaceTimeout))
	defer cancel()

	var reply freeableSpaceReply
	if err := sm.Net.Call(ctx, p, &freeableSpaceRequest{spans}, &reply); err != nil {
		return 0, nil, err
	}
	if len(reply.spanFreesSpace) != len(spans) {
		return 0, nil, fault.New("gain", fault.Invalid, "%d answers for %d spans",
			len(reply.spanFreesSpace), len(spans))
	}
	return reply.bytes, reply.spanFreesSpace, nil
}
