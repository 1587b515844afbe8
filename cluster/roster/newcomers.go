package roster

import (
	"dfs/net/cluster"
	"dfs/net/wire"
)

var _ = []wire.Message{&NewcomersRequest{}, &NewcomersReply{}}

// KindNewcomers is the kind of NewcomersRequest and NewcomersReply.
const KindNewcomers = wire.KindAdmin + 15

// NewcomersMax is the most peers in one answer, as many as a cluster may have.
const NewcomersMax = 1024

const newcomerAddrMax = 300 // bytes

// NewcomersRequest asks for the members that the log admitted after an index.
type NewcomersRequest struct{ Index uint64 }

// NewcomersReply is the answer.
type NewcomersReply struct{ Peers []Newcomer }

// Newcomer is a member that the asking peer may not know.
type Newcomer struct {
	ID   cluster.PeerID
	Addr string
}

// Kind implements wire.Message.
func (*NewcomersRequest) Kind() wire.Kind { return KindNewcomers }

// Append implements wire.Message.
func (m *NewcomersRequest) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }

// Decode implements wire.Message.
func (m *NewcomersRequest) Decode(b []byte) error { return wire.ReadFields(b, m.fields) }

func (m *NewcomersRequest) fields(f *wire.FieldCodec) { wire.Uints(f, &m.Index) }

// Kind implements wire.Message.
func (*NewcomersReply) Kind() wire.Kind { return KindNewcomers }

// Append implements wire.Message.
func (r *NewcomersReply) Append(b []byte) []byte { return wire.AppendFields(b, r.fields) }

// Decode implements wire.Message.
func (r *NewcomersReply) Decode(b []byte) error { return wire.ReadFields(b, r.fields) }

func (r *NewcomersReply) fields(f *wire.FieldCodec) {
	wire.List(f, &r.Peers, NewcomersMax, func(p *Newcomer) {
		wire.Fixed(f, p.ID[:])
		wire.String(f, &p.Addr, newcomerAddrMax)
	})
}
