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

// KindFreeableSpace asks a peer how much room a deletion would bring.
const KindFreeableSpace = wire.KindAdmin + 68

// freeableSpaceTimeout limits that question, because a write waits for it.
const freeableSpaceTimeout = 2 * time.Second

// freeableSpaceRequest is the request, and freeableSpaceReply has the results of FreeableSpaceOn.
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

// ServeFreeableSpace answers FreeableSpaceOn.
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

// FreeableSpaceOn is disks.Store.PredictGain on a member, for up to meta.FreedSpansMax spans.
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
