package peertest

import "dfs/net/wire"

// Message kinds of the suite: requests and notices in a control range, payloads in the bulk one.
const (
	kindText     = wire.KindRecall
	kindTextLast = wire.KindRecall + 15
	kindBlob     = wire.KindBlock
	kindBlobLast = wire.KindBlock + 15
)

// TextMessage is a small message.
type TextMessage struct {
	Verb string // command for the suite's handler
	N    uint64
}

func (m *TextMessage) Kind() wire.Kind { return kindText }

func (m *TextMessage) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }
func (m *TextMessage) Decode(b []byte) error  { return wire.ReadFields(b, m.fields) }

func (m *TextMessage) fields(f *wire.FieldCodec) {
	wire.String(f, &m.Verb, 1<<20)
	wire.Uints(f, &m.N)
}

// BlobMessage is a message with a payload.
type BlobMessage struct {
	Name  string
	Parts [][]byte
}

func (m *BlobMessage) Kind() wire.Kind           { return kindBlob }
func (m *BlobMessage) Append(b []byte) []byte    { return wire.AppendFields(b, m.fields) }
func (m *BlobMessage) Decode(b []byte) error     { return wire.ReadFields(b, m.fields) }
func (m *BlobMessage) fields(f *wire.FieldCodec) { wire.String(f, &m.Name, 1<<10) }

func (m *BlobMessage) Payload() [][]byte { return m.Parts }

func (m *BlobMessage) SetPayload(p []byte) error {
	m.Parts = [][]byte{p}
	return nil
}

var (
	_ wire.Message     = (*TextMessage)(nil)
	_ wire.BulkMessage = (*BlobMessage)(nil)
)
