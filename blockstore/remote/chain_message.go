package remote

import (
	"crypto/sha256"
	"slices"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
	"dfs/net/wire"
)

// partBytes is the size of each part of a transfer but the last. A holder is one part behind its predecessor.
const partBytes = 64 << 10

// ticket names a transfer.
type ticket [16]byte

// from returns the name under which a receiver keeps the parts that sender has sent under t. So no third peer can add
// parts to a transfer, even if it knows the name.
func (t ticket) from(sender cluster.PeerID) ticket {
	sum := sha256.Sum256(slices.Concat(t[:], sender[:]))
	return ticket(sum[:len(t)])
}

// transfer describes an encoded put that travels in parts: first its payload, then its fields. Each request about it
// has the whole description, because any of them may arrive first.
type transfer struct {
	ticket          ticket
	payload, fields uint32 // bytes
	sum             uint32 // of the fields, which have the sums of the payload
	further         uint8  // holders after the receiver
}

func (t transfer) bytes() int { return int(t.payload) + int(t.fields) }
func (t transfer) parts() int { return (t.bytes() + partBytes - 1) / partBytes }

// bounds returns the range of bytes of part i.
func (t transfer) bounds(i int) (from, to int) { return i * partBytes, min((i+1)*partBytes, t.bytes()) }

func (t *transfer) list(f *wire.FieldCodec) {
	wire.Fixed(f, t.ticket[:])
	wire.Uint32s(f, &t.payload, &t.fields, &t.sum)
	wire.Byte(f, &t.further)
	most := wire.DefaultLimits(kindPut)
	if f.Reading() && (t.payload == 0 || t.payload > uint32(most.Payload) || t.fields > uint32(most.Fields)) {
		f.Fail(fault.New("decode transfer", fault.Invalid, "%d+%d bytes", t.fields, t.payload))
	}
}

// part carries bytes of a transfer into the receiver's memory.
type part struct {
	transfer
	number uint32
	data   [][]byte
}

func (*part) Kind() wire.Kind          { return kindPart }
func (m *part) Append(b []byte) []byte { return wire.AppendFields(b, m.list) }
func (m *part) Decode(b []byte) error  { return wire.ReadFields(b, m.list) }
func (m *part) Payload() [][]byte      { return m.data }

func (m *part) list(f *wire.FieldCodec) {
	m.transfer.list(f)
	wire.Uint32s(f, &m.number)
}

func (m *part) SetPayload(p []byte) error {
	if from, to := m.bounds(int(m.number)); m.number >= uint32(m.parts()) || len(p) != to-from {
		return fault.New("decode part", fault.Invalid, "%d bytes as part %d of %d", len(p), m.number, m.parts())
	}
	m.data = [][]byte{p}
	return nil
}

// forward asks the receiver to send each part on as it arrives. The answer says that the next holder has them all.
type forward struct {
	transfer
	to cluster.PeerID
}

func (*forward) Kind() wire.Kind          { return kindForward }
func (m *forward) Append(b []byte) []byte { return wire.AppendFields(b, m.list) }
func (m *forward) Decode(b []byte) error  { return wire.ReadFields(b, m.list) }

func (m *forward) list(f *wire.FieldCodec) {
	m.transfer.list(f)
	wire.Fixed(f, m.to[:])
}

// putParts asks the receiver to await all parts, and then to carry out their put.
type putParts struct {
	transfer
	hard bool
}

var _ peer.DependentRequest = (*putParts)(nil)

func (*putParts) Kind() wire.Kind          { return kindPutParts }
func (m *putParts) Append(b []byte) []byte { return wire.AppendFields(b, m.list) }
func (m *putParts) Decode(b []byte) error  { return wire.ReadFields(b, m.list) }

// Awaits implements peer.DependentRequest.
func (m *putParts) Awaits() int64 { return int64(m.bytes()) }

func (m *putParts) list(f *wire.FieldCodec) {
	m.transfer.list(f)
	wire.Bools(f, &m.hard)
}
