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

// chainedPutHeader describes an encoded put that travels in parts: first its payload, then its fields. Each request
// about it has the whole description, because any of them may arrive first.
type chainedPutHeader struct {
	id                       transferID
	payloadBytes, fieldBytes uint32 // bytes
	fieldsSum                uint32 // of the fields, which have the sums of the payload
	remainingHops            uint8  // holders after the receiver
}

func (h chainedPutHeader) bytes() int { return int(h.payloadBytes) + int(h.fieldBytes) }
func (h chainedPutHeader) parts() int { return (h.bytes() + partBytes - 1) / partBytes }

// bounds returns the range of bytes of part i.
func (h chainedPutHeader) bounds(i int) (from, to int) {
	return i * partBytes, min((i+1)*partBytes, h.bytes())
}

func (h *chainedPutHeader) list(f *wire.FieldCodec) {
	wire.Fixed(f, h.id[:])
	wire.Uint32s(f, &h.payloadBytes, &h.fieldBytes, &h.fieldsSum)
	wire.Byte(f, &h.remainingHops)
	limit := wire.DefaultLimits(kindPut)
	if f.Reading() &&
		(h.payloadBytes == 0 || h.payloadBytes > uint32(limit.Payload) || h.fieldBytes > uint32(limit.Fields)) {
		f.Fail(fault.New("decode transfer", fault.Invalid, "%d+%d bytes", h.fieldBytes, h.payloadBytes))
	}
}

// uploadPartRequest carries bytes of a transfer into the receiver's memory.
type uploadPartRequest struct {
	chainedPutHeader
	partNumber uint32
	data       [][]byte
}

func (*uploadPartRequest) Kind() wire.Kind          { return kindPart }
func (m *uploadPartRequest) Append(b []byte) []byte { return wire.AppendFields(b, m.list) }
func (m *uploadPartRequest) Decode(b []byte) error  { return wire.ReadFields(b, m.list) }
func (m *uploadPartRequest) Payload() [][]byte      { return m.data }

func (m *uploadPartRequest) list(f *wire.FieldCodec) {
	m.chainedPutHeader.list(f)
	wire.Uint32s(f, &m.partNumber)
}

func (m *uploadPartRequest) SetPayload(p []byte) error {
	if from, to := m.bounds(int(m.partNumber)); m.partNumber >= uint32(m.parts()) || len(p) != to-from {
		return fault.New("decode part", fault.Invalid, "%d bytes as part %d of %d", len(p), m.partNumber, m.parts())
	}
	m.data = [][]byte{p}
	return nil
}

// relayRequest asks the receiver to send each part on as it arrives. The answer says that the next holder has
// them all.
type relayRequest struct {
	chainedPutHeader
	nextPeer cluster.PeerID
}

func (*relayRequest) Kind() wire.Kind          { return kindForward }
func (m *relayRequest) Append(b []byte) []byte { return wire.AppendFields(b, m.list) }
func (m *relayRequest) Decode(b []byte) error  { return wire.ReadFields(b, m.list) }

func (m *relayRequest) list(f *wire.FieldCodec) {
	m.chainedPutHeader.list(f)
	wire.Fixed(f, m.nextPeer[:])
}

// completeUploadRequest asks the receiver to await all parts, and then to carry out their put.
type completeUploadRequest struct {
	chainedPutHeader
	withSync bool
}

var _ peer.UploadAwaitingRequest = (*completeUploadRequest)(nil)

func (*completeUploadRequest) Kind() wire.Kind          { return kindPutParts }
func (m *completeUploadRequest) Append(b []byte) []byte { return wire.AppendFields(b, m.list) }
func (m *completeUploadRequest) Decode(b []byte) error  { return wire.ReadFields(b, m.list) }

// AwaitedBytes implements peer.UploadAwaitingRequest.
func (m *completeUploadRequest) AwaitedBytes() int64 { return int64(m.bytes()) }

func (m *completeUploadRequest) list(f *wire.FieldCodec) {
	m.chainedPutHeader.list(f)
	wire.Bools(f, &m.withSync)
}
