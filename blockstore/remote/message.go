package remote

import (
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

func (*storedReply) Kind() wire.Kind          { return kindStored }
func (m *storedReply) Append(b []byte) []byte { return wire.AppendUint(b, m.runID) }
func (m *storedReply) Decode(b []byte) error {
	r := wire.NewReader(b)
	m.runID = r.Uint()
	return r.Done()
}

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
	b = slices.Grow(b, size)

	b = wire.AppendUint(b, uint64(len(m.extents)))
	for i := range m.extents {
		extent := &m.extents[i]
		b = append(b, extent.ID[:]...)
		b = wire.AppendUint(b, extent.Note.Ino)
		b = wire.AppendInt(b, extent.Note.Off)
		b = wire.AppendUint(b, extent.Note.Session)
		b = wire.AppendInt(b, extent.Note.Time)
		b = appendSums(b, extent.Sums)
	}
	// The keys of sealed extents follow. Without any nothing does, as before level.Sealed.
	if slices.ContainsFunc(m.extents, func(x blockstore.Extent) bool { return x.Key != 0 }) {
		for i := range m.extents {
			b = wire.AppendUint(b, uint64(m.extents[i].Key))
		}
	}
	return b
}

func (m *putRequest) Decode(b []byte) error {
	r := wire.NewReader(b)
	n := r.Count(blockstore.MaxBlocks)
	m.extents = slices.Grow([]blockstore.Extent(nil), n)
	m.blocks = 0
	m.bytes = 0

	for range n {
		extent := blockstore.Extent{ID: blockstore.ID(r.Fixed(len(blockstore.ID{})))}
		extent.Note = blockstore.ExtentOwner{Ino: r.Uint(), Off: r.Int(), Session: r.Uint(), Time: r.Int()}
		extent.Sums = readSums(r, blockstore.MaxBlocks-m.blocks)
		if r.Err() != nil {
			break
		}
		if len(extent.Sums) == 0 {
			return fault.New("decode put", fault.Invalid, "extent %v is empty", extent.ID)
		}
		m.blocks += len(extent.Sums)
		m.extents = append(m.extents, extent)
	}

	sealed := r.Len() > 0
	for i := range m.extents {
		extent := &m.extents[i]
		if sealed {
			extent.Key = r.Uint32()
		}
		m.bytes += blockstore.BytesOf(uint32(len(extent.Sums)), extent.Key != 0)
	}
	return r.Done()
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

func (*getRequest) Kind() wire.Kind { return kindGet }

// Append ends a request for a plain span with the span, as before level.Sealed.
func (m *getRequest) Append(b []byte) []byte {
	b = appendSpan(b, m.span)
	if m.sealed {
		b = wire.AppendBool(b, true)
	}
	return b
}

func (m *getRequest) Decode(b []byte) error {
	r := wire.NewReader(b)
	m.span = readSpan(r)
	m.sealed = r.Len() > 0 && r.Bool()
	if err := r.Done(); err != nil {
		return err
	}
	if !m.span.IsPossible() {
		return fault.New("decode get", fault.Invalid, "%v", m.span)
	}
	return nil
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

func (*deleteRequest) Kind() wire.Kind { return kindDelete }

func (d *deleteRequest) Append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(d.spans)))
	for _, s := range d.spans {
		b = appendSpan(b, s)
	}
	return b
}

func (d *deleteRequest) Decode(b []byte) error {
	r := wire.NewReader(b)
	d.spans = nil
	for range r.Count(spansMax) {
		d.spans = append(d.spans, readSpan(r))
		if r.Err() != nil {
			break
		}
	}
	return r.Done()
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

func (*listRequest) Kind() wire.Kind { return kindList }

func (m *listRequest) Append(b []byte) []byte {
	return wire.AppendUint(append(b, m.after[:]...), uint64(m.limit))
}

func (m *listRequest) Decode(b []byte) error {
	r := wire.NewReader(b)
	m.after = blockstore.ID(r.Fixed(len(m.after)))
	m.limit = r.Uint32()
	if err := r.Done(); err != nil {
		return err
	}
	if m.limit == 0 || m.limit > pageExtents {
		return fault.New("decode list", fault.Invalid, "page of %d", m.limit)
	}
	return nil
}

// listReply answers listRequest, in ID order.
type listReply struct{ items []listedExtent }

type listedExtent struct {
	id     blockstore.ID
	blocks uint32
}

func (*listReply) Kind() wire.Kind { return kindPage }

func (m *listReply) Append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(m.items)))
	for _, i := range m.items {
		b = wire.AppendUint(append(b, i.id[:]...), uint64(i.blocks))
	}
	return b
}

func (m *listReply) Decode(b []byte) error {
	r := wire.NewReader(b)
	m.items = nil
	for range r.Count(pageExtents) {
		i := listedExtent{id: blockstore.ID(r.Fixed(len(blockstore.ID{}))), blocks: r.Uint32()}
		if r.Err() != nil {
			break
		}
		m.items = append(m.items, i)
	}
	for i := 1; i < len(m.items); i++ { // without this check a bad page could make the caller ask in circles
		if string(m.items[i-1].id[:]) >= string(m.items[i].id[:]) {
			return fault.New("decode page", fault.Invalid, "not in order")
		}
	}
	return r.Done()
}

func appendSpan(b []byte, s blockstore.Span) []byte {
	b = append(b, s.Extent[:]...)
	b = wire.AppendUint(b, uint64(s.First))
	return wire.AppendUint(b, uint64(s.Count))
}

func readSpan(r *wire.Reader) blockstore.Span {
	return blockstore.Span{Extent: blockstore.ID(r.Fixed(len(blockstore.ID{}))), First: r.Uint32(), Count: r.Uint32()}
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
