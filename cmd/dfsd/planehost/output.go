package planehost

import (
	"context"

	"dfs/net/cluster"
	"dfs/net/wire"
	"dfs/sched/plane/link"
)

// Kinds of a request for a task's output as plain bytes. A small part travels on the control connection, where it
// waits behind no extents. A large one would delay the leases there.
const (
	KindSmallOutput = wire.KindPlane + 3
	KindLargeOutput = wire.KindPlaneBulk
)

var _ link.OutputFetcher = (*SidecarBackend)(nil)

// outputRequest has the arguments of link.OutputFetcher.
type outputRequest struct {
	limit int64
	ask   []byte
}

func (o *outputRequest) Kind() wire.Kind {
	if o.limit > link.OutputPartMin {
		return KindLargeOutput
	}
	return KindSmallOutput
}

func (o *outputRequest) Append(b []byte) []byte { return append(wire.AppendInt(b, o.limit), o.ask...) }

func (o *outputRequest) Decode(b []byte) error {
	r := wire.NewReader(b)
	o.limit = r.Int()
	o.ask = r.Rest()
	return r.Err()
}

// outputReply has the answer of a sidecar as its payload.
type outputReply struct {
	kind   wire.Kind
	answer []byte
}

var _ wire.BulkMessage = (*outputReply)(nil)

func (o *outputReply) Kind() wire.Kind      { return o.kind }
func (*outputReply) Append(b []byte) []byte { return b }
func (*outputReply) Decode([]byte) error    { return nil }
func (o *outputReply) Payload() [][]byte    { return [][]byte{o.answer} }

func (o *outputReply) SetPayload(b []byte) error {
	o.answer = b
	return nil
}

// FetchOutput implements link.OutputFetcher.
func (p *SidecarBackend) FetchOutput(ctx context.Context, peer string, ask []byte, limit int64) ([]byte, error) {
	member, err := p.Roster.Find("relay", peer)
	if err != nil {
		return nil, err
	}

	req := &outputRequest{limit: limit, ask: ask}
	reply := &outputReply{kind: req.Kind()}
	err = p.Net.Call(ctx, member.ID, req, reply)
	return reply.answer, err
}

// ServeOutput passes another peer's request for output to this machine's sidecar.
func (p *SidecarBackend) ServeOutput(
	ctx context.Context, _ cluster.PeerID, kind wire.Kind, body wire.UndecodedMessage,
) (wire.Message, error) {
	var req outputRequest
	if err := body.DecodeInto(&req); err != nil {
		return nil, err
	}
	answer, err := p.sidecar.RelayOutput(ctx, req.ask, req.limit)
	return &outputReply{kind: kind, answer: answer}, err
}
