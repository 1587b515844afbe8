package raft

import (
	"dfs/cluster/raft/wal"
	"dfs/net/fault"
	"dfs/net/wire"
)

// snapshotOpenRequest asks a peer to reserve a snapshot that contains at least the entry minIndex.
type snapshotOpenRequest struct{ minIndex uint64 }

func (*snapshotOpenRequest) Kind() wire.Kind             { return kindSnapOpen }
func (m *snapshotOpenRequest) Append(b []byte) []byte    { return wire.AppendFields(b, m.fields) }
func (m *snapshotOpenRequest) Decode(b []byte) error     { return wire.ReadFields(b, m.fields) }
func (m *snapshotOpenRequest) fields(f *wire.FieldCodec) { wire.Uints(f, &m.minIndex) }

// snapshotOpenReply describes the snapshot that the peer will pull.
type snapshotOpenReply struct {
	id, index, term uint64 // id names it in requests for chunks; index and term are those of its newest entry
	conf            []byte // the encoded groupConfig as of index
}

func (*snapshotOpenReply) Kind() wire.Kind          { return kindSnapOpen }
func (m *snapshotOpenReply) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }
func (m *snapshotOpenReply) Decode(b []byte) error  { return wire.ReadFields(b, m.fields) }

func (m *snapshotOpenReply) fields(f *wire.FieldCodec) {
	wire.Uints(f, &m.id, &m.index, &m.term)
	wire.Bytes(f, &m.conf, wal.ConfMax)
}

// snapshotChunkRequest asks for a chunk of the snapshot id. Chunks count from 1. The request has a payload of one byte,
// so that it and its answer use the bulk connection.
type snapshotChunkRequest struct{ id, number uint64 }

func (*snapshotChunkRequest) Kind() wire.Kind             { return kindSnapChunk }
func (m *snapshotChunkRequest) Append(b []byte) []byte    { return wire.AppendFields(b, m.fields) }
func (m *snapshotChunkRequest) Decode(b []byte) error     { return wire.ReadFields(b, m.fields) }
func (m *snapshotChunkRequest) fields(f *wire.FieldCodec) { wire.Uints(f, &m.id, &m.number) }
func (m *snapshotChunkRequest) Payload() [][]byte         { return [][]byte{{0}} }
func (m *snapshotChunkRequest) SetPayload(p []byte) error { return nil }

// snapshotChunk answers a snapshotChunkRequest. A chunk without data marks the end of the snapshot.
type snapshotChunk struct {
	number uint64
	data   []byte
}

func (*snapshotChunk) Kind() wire.Kind             { return kindSnapChunk }
func (m *snapshotChunk) Append(b []byte) []byte    { return wire.AppendFields(b, m.fields) }
func (m *snapshotChunk) Decode(b []byte) error     { return wire.ReadFields(b, m.fields) }
func (m *snapshotChunk) fields(f *wire.FieldCodec) { wire.Uints(f, &m.number) }
func (m *snapshotChunk) Payload() [][]byte         { return [][]byte{m.data} }

func (m *snapshotChunk) SetPayload(p []byte) error {
	if len(p) > chunkMax {
		return fault.New("snapshot", fault.TooBig, "chunk of %d bytes", len(p))
	}
	m.data = p
	return nil
}
