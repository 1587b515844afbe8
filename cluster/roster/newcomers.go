package roster

import (
	"dfs/cluster"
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
func (m *JoinedSince) Append(b []byte) []byte { return wire.AppendUint(b, m.Index) }

// Decode implements wire.Message.
func (m *JoinedSince) Decode(b []byte) error {
	r := wire.NewReader(b)
	m.Index = r.Uint()
	return r.Done()
}

// Kind implements wire.Message.
func (*Newcomers) Kind() wire.Kind { return KindNewcomers }

// Append implements wire.Message.
func (m *Newcomers) Append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(m.Peers)))
	for _, p := range m.Peers {
		b = wire.AppendString(append(b, p.ID[:]...), p.Addr)
	}
	return b
}

// Decode implements wire.Message.
func (m *Newcomers) Decode(b []byte) error {
	r := wire.NewReader(b)
	for range r.Count(NewcomersMax) {
		var p Newcomer
		copy(p.ID[:], r.Fixed(len(p.ID)))
		p.Addr = r.String(newcomerAddrMax)
		m.Peers = append(m.Peers, p)
	}
	return r.Done()
}
