package message

import "dfs/net/wire"

// KindFlush is the kind of FlushRequest and FlushReply.
const KindFlush = wire.KindRecall + 1

// FlushRequest asks a mount to bring its closed files and its queued ops into the log. The mount keeps its delegations.
type FlushRequest struct {
	// Hold, if not 0, names a period in which the mount answers each change only when it is in the log. The period
	// begins before the flush.
	Hold uint64
	End  bool // only end that period
	Owed bool // also fail while the journal has changes that cannot be sent now
}

// FlushReply is its answer.
type FlushReply struct{}

var _ = []wire.Message{&FlushRequest{}, &FlushReply{}}

// Kind implements wire.Message.
func (*FlushRequest) Kind() wire.Kind { return KindFlush }

// Append implements wire.Message.
func (m *FlushRequest) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }

// Decode implements wire.Message.
func (m *FlushRequest) Decode(b []byte) error { return wire.ReadFields(b, m.fields) }

func (m *FlushRequest) fields(f *wire.FieldCodec) {
	wire.Uints(f, &m.Hold)
	wire.Bools(f, &m.End)
	if f.More(m.Owed) {
		wire.Bools(f, &m.Owed)
	}
}

// Kind implements wire.Message.
func (*FlushReply) Kind() wire.Kind { return KindFlush }

// Append implements wire.Message.
func (*FlushReply) Append(b []byte) []byte { return b }

// Decode implements wire.Message.
func (*FlushReply) Decode(b []byte) error { return wire.NewReader(b).Done() }
