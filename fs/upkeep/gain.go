package upkeep

import (
	"context"
	"time"

	"dfs/blockstore"
	"dfs/cluster/level"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// KindGain asks a peer how much room a deletion would bring. It needs level.WayBack.
const KindGain = wire.KindAdmin + 68

// gainTimeout limits that question, because a write waits for it.
const gainTimeout = 2 * time.Second

// gainRequest is the request, and gainReply has the results of GainOn.
type (
	gainRequest struct{ spans []blockstore.Span }
	gainReply   struct {
		bytes  int64
		useful []bool
	}
)

func (m *gainRequest) fields(f *wire.FieldCodec) {
	wire.List(f, &m.spans, meta.FreedSpansMax, func(s *blockstore.Span) {
		for i := range s.Extent {
			wire.Byte(f, &s.Extent[i])
		}
		wire.Uint32s(f, &s.First, &s.Count)
	})
}

func (*gainRequest) Kind() wire.Kind          { return KindGain }
func (m *gainRequest) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }
func (m *gainRequest) Decode(b []byte) error  { return wire.ReadFields(b, m.fields) }

func (m *gainReply) fields(f *wire.FieldCodec) {
	wire.Ints(f, &m.bytes)
	wire.List(f, &m.useful, meta.FreedSpansMax, func(is *bool) { wire.Bools(f, is) })
}

func (*gainReply) Kind() wire.Kind          { return KindGain }
func (m *gainReply) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }
func (m *gainReply) Decode(b []byte) error  { return wire.ReadFields(b, m.fields) }

// ServeGain answers GainOn.
func (sm *StoreMaintainer) ServeGain(
	ctx context.Context, _ cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage,
) (wire.Message, error) {
	var m gainRequest
	if err := body.DecodeInto(&m); err != nil {
		return nil, err
	}
	bytes, useful, err := sm.Blocks.Gain(ctx, m.spans)
	return &gainReply{bytes, useful}, err
}

// GainOn is disks.Store.Gain on a member, for up to meta.FreedSpansMax spans.
func (sm *StoreMaintainer) GainOn(
	ctx context.Context, p cluster.PeerID, spans []blockstore.Span,
) (bytes int64, useful []bool, err error) {
	if sm.Store.Machine.Level() < level.WayBack {
		return 0, nil, fault.New("gain", fault.Unsupported, "some peer runs an older version")
	}
	ctx, cancel := context.WithTimeout(ctx, sm.Net.ScaleTimeout(gainTimeout))
	defer cancel()

	var reply gainReply
	if err := sm.Net.Call(ctx, p, &gainRequest{spans}, &reply); err != nil {
		return 0, nil, err
	}
	if len(reply.useful) != len(spans) {
		return 0, nil, fault.New("gain", fault.Invalid, "%d answers for %d spans", len(reply.useful), len(spans))
	}
	return reply.bytes, reply.useful, nil
}
