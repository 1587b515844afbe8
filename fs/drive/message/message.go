// Package message defines the messages that mounts send to each other and to the leader. It is separate from package
// drive, so that its fuzz targets need few other packages.
package message

import (
	"dfs/fs/meta"
	"dfs/net/wire"
)

// RecallRequest asks a mount to flush a delegated inode and to end the delegation.
type RecallRequest struct {
	Session uint64
	Ino     meta.Ino
	PassOn  bool // the session belongs to another peer, which the sender cannot reach: forward the request
	Closes  bool // only finish the closes of the file, and end no delegation
	InUse   bool // instead of Ino, recall the files that are in use, and log all other changes
	Tree    bool // recall the acquired inodes in and below the directory Ino
}

// RecallReply is its answer.
type RecallReply struct{}

var _ = []wire.Message{&RecallRequest{}, &RecallReply{}}

// Kind implements wire.Message.
func (*RecallRequest) Kind() wire.Kind { return wire.KindRecall }

// Append implements wire.Message.
func (m *RecallRequest) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }

// Decode implements wire.Message.
func (m *RecallRequest) Decode(b []byte) error { return wire.ReadFields(b, m.fields) }

func (m *RecallRequest) fields(f *wire.FieldCodec) {
	wire.Uints(f, &m.Session, (*uint64)(&m.Ino))
	wire.Bools(f, &m.PassOn)
	if f.More(m.Closes || m.InUse || m.Tree) {
		wire.Bools(f, &m.Closes)
	}
	if f.More(m.InUse || m.Tree) {
		wire.Bools(f, &m.InUse)
	}
	if f.More(m.Tree) {
		wire.Bools(f, &m.Tree)
	}
}

// Kind implements wire.Message.
func (*RecallReply) Kind() wire.Kind { return wire.KindRecall }

// Append implements wire.Message.
func (*RecallReply) Append(b []byte) []byte { return b }

// Decode implements wire.Message.
func (*RecallReply) Decode(b []byte) error { return wire.NewReader(b).Done() }
