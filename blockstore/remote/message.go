package remote

import (
	"bytes"
	"encoding/binary"
	"slices"

	"dfs/blockstore"
	"dfs/net/bufpool"
	"dfs/net/fault"
	"dfs/net/wire"
)

type wireMessage = wire.Message

// Message kinds, all within wire.KindBlock's range. The numbers are sent: append only.
const (
	kindPut       = wire.KindBlock + 0
	kindGet       = wire.KindBlock + 1
	kindDelete    = wire.KindBlock + 2
	kindSync      = wire.KindBlock + 3
	kindList      = wire.KindBlock + 4
	kindPutSynced = wire.KindBlock + 5
	kindDone      = wire.KindBlock + 8
	kindBlocks    = wire.KindBlock + 9
	kindPage      = wire.KindBlock + 10
	kindStored    = wire.KindBlock + 11

	// For chains and probes.
	kindPart     = wire.KindBlock + 12
	kindForward  = wire.KindBlock + 13
	kindPutParts = wire.KindBlock + 14
	kindProbe    = wire.KindBlock + 15

	// Since level.TrueResults. These were the last free numbers of the range.
	kindGetBatch = wire.KindBlock + 6
	kindBatch    = wire.KindBlock + 7
)

// storedReply answers putRequest and syncRequest. runID identifies the run of the store that answers.
type storedReply struct{ runID uint64 }

func (*storedReply) Kind() wire.Kind             { return kindStored }
func (m *storedReply) Append(b []byte) []byte    { return wire.AppendFields(b, m.fields) }
func (m *storedReply) Decode(b []byte) error     { return wire.ReadFields(b, m.fields) }
func (m *storedReply) fields(f *wire.FieldCodec) { wire.Uints(f, &m.runID) }

// emptyReply answers requests that have no result.
type emptyReply struct{}

func (*emptyReply) Kind() wire.Kind        { return kindDone }
func (*emptyReply) Append(b []byte) []byte { return b }
func (*emptyReply) Decode(b []byte) error  { return wire.NewReader(b).Done() }

// putRequest carries whole extents, at most MaxBlocks blocks in all. The fields hold their sums, the payload their
// bytes.
type putRequest struct {
	extents  []blockstore.Extent
	blocks   int   // number of blocks that the fields announce
	bytes    int64 // length of these blocks
	withSync bool  // sync after storing; sent as a kind of its own, not as a field
}

func (m *putRequest) Kind() wire.Kind {
	if m.withSync {
		return kindPutSynced
	}
	return kindPut
}

func (m *putRequest) Append(b []byte) []byte {
	size := 0
	for i := range m.extents {
		size += 64 + 4*len(m.extents[i].Sums)
	}
	return wire.AppendFields(slices.Grow(b, size), m.fields)
}

func (m *putRequest) Decode(b []byte) error {
	err := wire.ReadFields(b, m.fields)
	m.blocks = 0
	m.bytes = 0
	for i := range m.extents {
		extent := &m.extents[i]
		m.blocks += len(extent.Sums)
		m.bytes += blockstore.BytesOf(uint32(len(extent.Sums)), extent.Key != 0)
	}
	return err
}

func (m *putRequest) fields(f *wire.FieldCodec) {
	blocksLeft := blockstore.MaxBlocks
	readNextSums := func(r *wire.Reader) []blockstore.Sum { return readSums(r, blocksLeft) }
	wire.List(f, &m.extents, blockstore.MaxBlocks, func(extent *blockstore.Extent) {
		wire.Fixed(f, extent.ID[:])
		wire.Uints(f, &extent.Note.Ino)
		wire.Ints(f, &extent.Note.Off)
		wire.Uints(f, &extent.Note.Session)
		wire.Ints(f, &extent.Note.Time)
		wire.Field(f, &extent.Sums, appendSums, readNextSums)
		blocksLeft -= len(extent.Sums)
		if len(extent.Sums) == 0 {
			f.Fail(fault.New("decode put", fault.Invalid, "extent %v is empty", extent.ID))
		}
	})

	anySealed := slices.ContainsFunc(m.extents, func(x blockstore.Extent) bool { return x.Key != 0 })
	if f.More(anySealed) { // since level.Sealed
		for i := range m.extents {
			wire.Uint32s(f, &m.extents[i].Key)
		}
	}
}

func (m *putRequest) Payload() [][]byte {
	parts := make([][]byte, len(m.extents))
	for i := range m.extents {
		parts[i] = m.extents[i].Data
	}
	return parts
}

func (m *putRequest) SetPayload(p []byte) error {
	if int64(len(p)) != m.bytes {
		return fault.New("decode put", fault.Invalid, "%d bytes for %d blocks", len(p), m.blocks)
	}
	for i := range m.extents {
		extent := &m.extents[i]
		n := blockstore.BytesOf(uint32(len(extent.Sums)), extent.Key != 0)
		extent.Data = p[:n:n]
		p = p[n:]
	}
	return nil
}

// getRequest asks for one span.
type getRequest struct {
	span   blockstore.Span
	sealed bool // of a sealed extent
}

func (*getRequest) Kind() wire.Kind          { return kindGet }
func (m *getRequest) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }

func (m *getRequest) Decode(b []byte) error {
	err := wire.ReadFields(b, m.fields)
	if err == nil && !m.span.IsPossible() {
		return fault.New("decode get", fault.Invalid, "%v", m.span)
	}
	return err
}

func (m *getRequest) fields(f *wire.FieldCodec) {
	spanFields(f, &m.span)
	if f.More(m.sealed) { // since level.Sealed
		wire.Bools(f, &m.sealed)
	}
}

// blocksReply answers getRequest with the bytes and the sums they were stored with.
type blocksReply struct {
	sums  []blockstore.Sum
	data  []byte
	limit uint32                // number of blocks requested
	body  wire.UndecodedMessage // has the memory of data
}

var _ wire.PayloadCopier = (*blocksReply)(nil)

// Received implements wire.PayloadCopier.
func (m *blocksReply) Received(b wire.UndecodedMessage) { m.body = b }

func (*blocksReply) Kind() wire.Kind { return kindBlocks }

func (m *blocksReply) Append(b []byte) []byte {
	return appendSums(slices.Grow(b, 4*len(m.sums)+4), m.sums)
}

func (m *blocksReply) Decode(b []byte) error {
	r := wire.NewReader(b)
	m.sums = readSums(r, int(m.limit))
	return r.Done()
}

func (m *blocksReply) Payload() [][]byte { return [][]byte{m.data} }

func (m *blocksReply) SetPayload(p []byte) error {
	n := uint32(len(m.sums))
	if size := int64(len(p)); size != blockstore.BytesOf(n, false) && size != blockstore.BytesOf(n, true) {
		return fault.New("decode blocks", fault.Invalid, "%d bytes for %d blocks", len(p), n)
	}
	m.data = p
	return nil
}

// pooledBlocksReply is a reply whose data is a spare buffer.
type pooledBlocksReply struct{ blocksReply }

var _ wire.BufferReclaimingReply = (*pooledBlocksReply)(nil)

// Sent implements wire.BufferReclaimingReply.
func (m *pooledBlocksReply) Sent() { bufpool.Put(m.data) }

// deleteRequest deletes at most spansMax spans.
type deleteRequest struct{ spans []blockstore.Span }

func (*deleteRequest) Kind() wire.Kind          { return kindDelete }
func (d *deleteRequest) Append(b []byte) []byte { return wire.AppendFields(b, d.fields) }
func (d *deleteRequest) Decode(b []byte) error  { return wire.ReadFields(b, d.fields) }

func (d *deleteRequest) fields(f *wire.FieldCodec) {
	wire.List(f, &d.spans, spansMax, func(s *blockstore.Span) { spanFields(f, s) })
}

// syncRequest asks for a sync.
type syncRequest struct{}

func (*syncRequest) Kind() wire.Kind        { return kindSync }
func (*syncRequest) Append(b []byte) []byte { return b }
func (*syncRequest) Decode(b []byte) error  { return wire.NewReader(b).Done() }

// listRequest asks for one page of the store's extents.
type listRequest struct {
	after blockstore.ID
	limit uint32
}

func (*listRequest) Kind() wire.Kind          { return kindList }
func (m *listRequest) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }

func (m *listRequest) Decode(b []byte) error {
	err := wire.ReadFields(b, m.fields)
	if err == nil && (m.limit == 0 || m.limit > pageExtents) {
		return fault.New("decode list", fault.Invalid, "page of %d", m.limit)
	}
	return err
}

func (m *listRequest) fields(f *wire.FieldCodec) {
	wire.Fixed(f, m.after[:])
	wire.Uint32s(f, &m.limit)
}

// listReply answers listRequest, in ID order.
type listReply struct{ items []listedExtent }

type listedExtent struct {
	id     blockstore.ID
	blocks uint32
}

func (*listReply) Kind() wire.Kind          { return kindPage }
func (m *listReply) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }
func (m *listReply) Decode(b []byte) error  { return wire.ReadFields(b, m.fields) }

func (m *listReply) fields(f *wire.FieldCodec) {
	var previous []byte
	wire.List(f, &m.items, pageExtents, func(item *listedExtent) {
		wire.Fixed(f, item.id[:])
		wire.Uint32s(f, &item.blocks)
		if bytes.Compare(previous, item.id[:]) >= 0 { // such a page could make the caller ask in circles
			f.Fail(fault.New("decode page", fault.Invalid, "not in order"))
		}
		previous = item.id[:]
	})
}

func spanFields(f *wire.FieldCodec, s *blockstore.Span) {
	wire.Fixed(f, s.Extent[:])
	wire.Uint32s(f, &s.First, &s.Count)
}

// appendSums encodes the number of sums, then each in four bytes, little-endian.
func appendSums(b []byte, sums []blockstore.Sum) []byte {
	b = wire.AppendUint(b, uint64(len(sums)))
	for _, s := range sums {
		b = binary.LittleEndian.AppendUint32(b, uint32(s))
	}
	return b
}

func readSums(r *wire.Reader, limit int) []blockstore.Sum {
	n := r.Count(limit)
	b := r.Fixed(4 * n)
	if r.Err() != nil {
		return nil
	}
	sums := make([]blockstore.Sum, n)
	for i := range sums {
		sums[i] = blockstore.Sum(binary.LittleEndian.Uint32(b[4*i:]))
	}
	return sums
}
