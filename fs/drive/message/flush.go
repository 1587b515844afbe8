package message

import "dfs/net/wire"

// KindFlush is the kind of Flush and Flushed. It is sent from level.Safety on.
const KindFlush = wire.KindRecall + 1

// Flush asks a mount to bring its closed files and its queued ops into the log. The mount keeps its delegations.
type Flush struct {
	// Hold, if not 0, names a period in which the mount answers each change only when it is in the log. The period
	// begins before the flush.
	Hold uint64
	End  bool // only end that period
	Owed bool // also fail while the journal has changes that cannot be sent now; needs level.OnlyCopy
}

// Flushed is its answer.
type Flushed struct{}

var _ = []wire.Message{&Flush{}, &Flushed{}}

// Kind implements wire.Message.
func (*Flush) Kind() wire.Kind { return KindFlush }

// Append implements wire.Message.
func (m *Flush) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }

// Decode implements wire.Message.
func (m *Flush) Decode(b []byte) error { return wire.ReadFields(b, m.fields) }

func (m *Flush) fields(f *wire.FieldCodec) {
	wire.Uints(f, &m.Hold)
	wire.Bools(f, &m.End)
	if f.More(m.Owed) {
		wire.Bools(f, &m.Owed)
	}
}

// Kind implements wire.Message.
func (*Flushed) Kind() wire.Kind { return KindFlush }

// Append implements wire.Message.
func (*Flushed) Append(b []byte) []byte { return b }

// Decode implements wire.Message.
func (*Flushed) Decode(b []byte) error { return wire.NewReader(b).Done() }
