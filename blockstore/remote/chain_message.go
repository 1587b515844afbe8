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

// transferID names a transfer.
type transferID [16]byte

// scopedTo returns the name under which a receiver keeps the parts that sender has sent under t. So no third peer can
// add parts to a transfer, even if it knows the name.
func (t transferID) scopedTo(sender cluster.PeerID) transferID {
	sum := sha256.Sum256(slices.Concat(t[:], sender[:]))
	return transferID(sum[:len(t)])
}

// chainTransfer describes an encoded put that travels in parts: first its payload, then its fields. Each request about
// it has the whole description, because any of them may arrive first.
type chainTransfer struct {
	ticket          transferID
	payload, fields uint32 // bytes
	sum             uint32 // of the fields, which have the sums of the payload
	further         uint8  // holders after the receiver
}

func (t chainTransfer) bytes() int { return int(t.payload) + int(t.fields) }
func (t chainTransfer) parts() int { return (t.bytes() + partBytes - 1) / partBytes }

// bounds returns the range of bytes of part i.
func (t chainTransfer) bounds(i int) (from, to int) {
	return i * partBytes, min((i+1)*partBytes, t.bytes())
}

func (t *chainTransfer) list(f *wire.FieldCodec) {
	wire.Fixed(f, t.ticket[:])
	wire.Uint32s(f, &t.payload, &t.fields, &t.sum)
	wire.Byte(f, &t.further)
	limit := wire.DefaultLimits(kindPut)
	if f.Reading() && (t.payload == 0 || t.payload > uint32(limit.Payload) || t.fields > uint32(limit.Fields)) {
		f.Fail(fault.New("decode transfer", fault.Invalid, "%d+%d bytes", t.fields, t.payload))
	}
}

// partRequest carries bytes of a transfer into the receiver's memory.
type partRequest struct {
	chainTransfer
	number uint32
	data   [][]byte
}

func (*partRequest) Kind() wire.Kind          { return kindPart }
func (m *partRequest) Append(b []byte) []byte { return wire.AppendFields(b, m.list) }
func (m *partRequest) Decode(b []byte) error  { return wire.ReadFields(b, m.list) }
func (m *partRequest) Payload() [][]byte      { return m.data }

func (m *partRequest) list(f *wire.FieldCodec) {
	m.chainTransfer.list(f)
	wire.Uint32s(f, &m.number)
}

func (m *partRequest) SetPayload(p []byte) error {
	if from, to := m.bounds(int(m.number)); m.number >= uint32(m.parts()) || len(p) != to-from {
		return fault.New("decode part", fault.Invalid, "%d bytes as part %d of %d", len(p), m.number, m.parts())
	}
	m.data = [][]byte{p}
	return nil
}

// forwardRequest asks the receiver to send each part on as it arrives. The answer says that the next holder has them
// all.
type forwardRequest struct {
	chainTransfer
	to cluster.PeerID
}

func (*forwardRequest) Kind() wire.Kind          { return kindForward }
func (m *forwardRequest) Append(b []byte) []byte { return wire.AppendFields(b, m.list) }
func (m *forwardRequest) Decode(b []byte) error  { return wire.ReadFields(b, m.list) }

func (m *forwardRequest) list(f *wire.FieldCodec) {
	m.chainTransfer.list(f)
	wire.Fixed(f, m.to[:])
}

// putPartsRequest asks the receiver to await all parts, and then to carry out their put.
type putPartsRequest struct {
	chainTransfer
	withSync bool
}

var _ peer.UploadAwaitingRequest = (*putPartsRequest)(nil)

func (*putPartsRequest) Kind() wire.Kind          { return kindPutParts }
func (m *putPartsRequest) Append(b []byte) []byte { return wire.AppendFields(b, m.list) }
func (m *putPartsRequest) Decode(b []byte) error  { return wire.ReadFields(b, m.list) }

// AwaitedBytes implements peer.UploadAwaitingRequest.
func (m *putPartsRequest) AwaitedBytes() int64 { return int64(m.bytes()) }

func (m *putPartsRequest) list(f *wire.FieldCodec) {
	m.chainTransfer.list(f)
	wire.Bools(f, &m.withSync)
}
