package peertest

import "dfs/net/wire"

// Message kinds of the suite: requests and notices in a control range, payloads in the bulk one.
const (
	kindText = wire.KindRecall
	kindLast = wire.KindRecall + 15
	kindBlob = wire.KindBlock
	blobLast = wire.KindBlock + 15
)

// Text is a small message.
type Text struct {
	Verb string // command for the suite's handler
	N    uint64
}

func (m *Text) Kind() wire.Kind { return kindText }

func (m *Text) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }
func (m *Text) Decode(b []byte) error  { return wire.ReadFields(b, m.fields) }

func (m *Text) fields(f *wire.Fields) {
	wire.String(f, &m.Verb, 1<<20)
	wire.Uints(f, &m.N)
}

// Blob is a message with a payload.
type Blob struct {
	Name  string
	Parts [][]byte
}

func (m *Blob) Kind() wire.Kind        { return kindBlob }
func (m *Blob) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }
func (m *Blob) Decode(b []byte) error  { return wire.ReadFields(b, m.fields) }
func (m *Blob) fields(f *wire.Fields)  { wire.String(f, &m.Name, 1<<10) }

func (m *Blob) Payload() [][]byte { return m.Parts }

func (m *Blob) SetPayload(p []byte) error {
	m.Parts = [][]byte{p}
	return nil
}

var (
	_ wire.Message = (*Text)(nil)
	_ wire.Bulk    = (*Blob)(nil)
)
