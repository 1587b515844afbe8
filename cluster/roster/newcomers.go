package roster

import (
	"dfs/net/cluster"
	"dfs/net/wire"
)

var _ = []wire.Message{&JoinedSince{}, &Newcomers{}}

// KindNewcomers is the kind of JoinedSince and Newcomers.
const KindNewcomers = wire.KindAdmin + 15

// NewcomersMax is the most peers in one answer, as many as a cluster may have.
const NewcomersMax = 1024

const newcomerAddrMax = 300 // bytes

// JoinedSince asks for the members that the log admitted after an index.
type JoinedSince struct{ Index uint64 }

// Newcomers is the answer.
type Newcomers struct{ Peers []Newcomer }

// Newcomer is a member that the asking peer may not know.
type Newcomer struct {
	ID   cluster.PeerID
	Addr string
}

// Kind implements wire.Message.
func (*JoinedSince) Kind() wire.Kind { return KindNewcomers }

// Append implements wire.Message.
func (m *JoinedSince) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }

// Decode implements wire.Message.
func (m *JoinedSince) Decode(b []byte) error { return wire.ReadFields(b, m.fields) }

func (m *JoinedSince) fields(f *wire.FieldCodec) { wire.Uints(f, &m.Index) }

// Kind implements wire.Message.
func (*Newcomers) Kind() wire.Kind { return KindNewcomers }

// Append implements wire.Message.
func (m *Newcomers) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }

// Decode implements wire.Message.
func (m *Newcomers) Decode(b []byte) error { return wire.ReadFields(b, m.fields) }

func (m *Newcomers) fields(f *wire.FieldCodec) {
	wire.List(f, &m.Peers, NewcomersMax, func(p *Newcomer) {
		wire.Fixed(f, p.ID[:])
		wire.String(f, &p.Addr, newcomerAddrMax)
	})
}
