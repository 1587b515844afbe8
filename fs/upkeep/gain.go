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

// gainWithin limits that question, because a write waits for it.
const gainWithin = 2 * time.Second

// gainAsk is the request, and gainAnswer has the results of GainOn.
type (
	gainAsk    struct{ spans []blockstore.Span }
	gainAnswer struct {
		bytes  int64
		useful []bool
	}
)

func (m *gainAsk) fields(f *wire.FieldCodec) {
	wire.List(f, &m.spans, meta.FreedSpansMax, func(s *blockstore.Span) {
		for i := range s.Extent {
			wire.Byte(f, &s.Extent[i])
		}
		wire.Uint32s(f, &s.First, &s.Count)
	})
}

func (*gainAsk) Kind() wire.Kind          { return KindGain }
func (m *gainAsk) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }
func (m *gainAsk) Decode(b []byte) error  { return wire.ReadFields(b, m.fields) }

func (m *gainAnswer) fields(f *wire.FieldCodec) {
	wire.Ints(f, &m.bytes)
	wire.List(f, &m.useful, meta.FreedSpansMax, func(is *bool) { wire.Bools(f, is) })
}

func (*gainAnswer) Kind() wire.Kind          { return KindGain }
func (m *gainAnswer) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }
func (m *gainAnswer) Decode(b []byte) error  { return wire.ReadFields(b, m.fields) }

// ServeGain answers GainOn.
func (u *Upkeep) ServeGain(ctx context.Context, _ cluster.PeerID, _ wire.Kind, body wire.Body) (wire.Message, error) {
	var m gainAsk
	if err := body.Into(&m); err != nil {
		return nil, err
	}
	bytes, useful, err := u.Blocks.Gain(ctx, m.spans)
	return &gainAnswer{bytes, useful}, err
}

// GainOn is disks.Store.Gain on a member, for up to meta.FreedSpansMax spans.
func (u *Upkeep) GainOn(
	ctx context.Context, p cluster.PeerID, spans []blockstore.Span,
) (bytes int64, useful []bool, err error) {
	if u.Store.Machine.Level() < level.WayBack {
		return 0, nil, fault.New("gain", fault.Unsupported, "some peer runs an older version")
	}
	ctx, cancel := context.WithTimeout(ctx, u.Net.Stretch(gainWithin))
	defer cancel()

	var reply gainAnswer
	if err := u.Net.Call(ctx, p, &gainAsk{spans}, &reply); err != nil {
		return 0, nil, err
	}
	if len(reply.useful) != len(spans) {
		return 0, nil, fault.New("gain", fault.Invalid, "%d answers for %d spans", len(reply.useful), len(spans))
	}
	return reply.bytes, reply.useful, nil
}
