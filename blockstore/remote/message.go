package remote

import (
	"encoding/binary"
	"slices"

	"dfs/blockstore"
	"dfs/net/bufpool"
	"dfs/net/fault"
	"dfs/net/wire"
)

type message = wire.Message

// Message kinds, all within wire.KindBlock's range. The numbers are sent: append only.
const (
	kindPut    = wire.KindBlock + 0
	kindGet    = wire.KindBlock + 1
	kindDelete = wire.KindBlock + 2
	kindSync   = wire.KindBlock + 3
	kindList   = wire.KindBlock + 4
	kindHard   = wire.KindBlock + 5
	kindDone   = wire.KindBlock + 8
	kindBlocks = wire.KindBlock + 9
	kindPage   = wire.KindBlock + 10
	kindStored = wire.KindBlock + 11

	// Since level.Homes.
	kindPart     = wire.KindBlock + 12
	kindForward  = wire.KindBlock + 13
	kindPutParts = wire.KindBlock + 14
	kindProbe    = wire.KindBlock + 15
)

// stored answers put and sync. start identifies the run of the store that answers.
type stored struct{ start uint64 }

func (*stored) Kind() wire.Kind          { return kindStored }
func (m *stored) Append(b []byte) []byte { return wire.AppendUint(b, m.start) }
func (m *stored) Decode(b []byte) error {
	r := wire.NewReader(b)
	m.start = r.Uint()
	return r.Done()
}

// done answers requests that have no result.
type done struct{}

func (*done) Kind() wire.Kind        { return kindDone }
func (*done) Append(b []byte) []byte { return b }
func (*done) Decode(b []byte) error  { return wire.NewReader(b).Done() }

// put carries whole extents, at most MaxBlocks blocks in all. The fields hold their sums, the payload their bytes.
type put struct {
	extents []blockstore.Extent
	blocks  int   // number of blocks that the fields announce
	bytes   int64 // length of these blocks
	hard    bool  // sync after storing; sent as a kind of its own, not as a field
}

func (m *put) Kind() wire.Kind {
	if m.hard {
		return kindHard
	}
	return kindPut
}

func (m *put) Append(b []byte) []byte {
	size := 0
	for i := range m.extents {
		size += 64 + 4*len(m.extents[i].Sums)
	}
	b = slices.Grow(b, size)

	b = wire.AppendUint(b, uint64(len(m.extents)))
	for i := range m.extents {
		x := &m.extents[i]
		b = append(b, x.ID[:]...)
		b = wire.AppendUint(b, x.Note.Ino)
		b = wire.AppendInt(b, x.Note.Off)
		b = wire.AppendUint(b, x.Note.Session)
		b = wire.AppendInt(b, x.Note.Time)
		b = appendSums(b, x.Sums)
	}
	// The keys of sealed extents follow. Without any nothing does, as before level.Sealed.
	if slices.ContainsFunc(m.extents, func(x blockstore.Extent) bool { return x.Key != 0 }) {
		for i := range m.extents {
			b = wire.AppendUint(b, uint64(m.extents[i].Key))
		}
	}
	return b
}

func (m *put) Decode(b []byte) error {
	r := wire.NewReader(b)
	n := r.Count(blockstore.MaxBlocks)
	m.extents = nil
	m.blocks = 0
	m.bytes = 0

	for range n {
		x := blockstore.Extent{ID: blockstore.ID(r.Fixed(len(blockstore.ID{})))}
		x.Note = blockstore.Note{Ino: r.Uint(), Off: r.Int(), Session: r.Uint(), Time: r.Int()}
		x.Sums = readSums(r, blockstore.MaxBlocks-m.blocks)
		if r.Err() != nil {
			break
		}
		if len(x.Sums) == 0 {
			return fault.New("decode put", fault.Invalid, "extent %v is empty", x.ID)
		}
		m.blocks += len(x.Sums)
		m.extents = append(m.extents, x)
	}

	sealed := r.Len() > 0
	for i := range m.extents {
		x := &m.extents[i]
		if sealed {
			x.Key = r.Uint32()
		}
		m.bytes += blockstore.BytesOf(uint32(len(x.Sums)), x.Key != 0)
	}
	return r.Done()
}

func (m *put) Payload() [][]byte {
	parts := make([][]byte, len(m.extents))
	for i := range m.extents {
		parts[i] = m.extents[i].Data
	}
	return parts
}

func (m *put) SetPayload(p []byte) error {
	if int64(len(p)) != m.bytes {
		return fault.New("decode put", fault.Invalid, "%d bytes for %d blocks", len(p), m.blocks)
	}
	for i := range m.extents {
		x := &m.extents[i]
		n := blockstore.BytesOf(uint32(len(x.Sums)), x.Key != 0)
		x.Data = p[:n:n]
		p = p[n:]
	}
	return nil
}

// get asks for one span.
type get struct {
	span   blockstore.Span
	sealed bool // of a sealed extent
}

func (*get) Kind() wire.Kind { return kindGet }

// Append ends a request for a plain span with the span, as before level.Sealed.
func (m *get) Append(b []byte) []byte {
	b = appendSpan(b, m.span)
	if m.sealed {
		b = wire.AppendBool(b, true)
	}
	return b
}

func (m *get) Decode(b []byte) error {
	r := wire.NewReader(b)
	m.span = readSpan(r)
	m.sealed = r.Len() > 0 && r.Bool()
	if err := r.Done(); err != nil {
		return err
	}
	if s := m.span; s.Count == 0 || s.Count > blockstore.MaxBlocks || s.First > blockstore.MaxBlocks-s.Count {
		return fault.New("decode get", fault.Invalid, "%v", s)
	}
	return nil
}

// blocks answers get with the bytes and the sums they were stored with.
type blocks struct {
	sums []blockstore.Sum
	data []byte
	most uint32    // number of blocks requested
	body wire.Body // has the memory of data
}

var _ wire.PayloadCopier = (*blocks)(nil)

// Received implements wire.PayloadCopier.
func (m *blocks) Received(b wire.Body) { m.body = b }

func (*blocks) Kind() wire.Kind { return kindBlocks }

func (m *blocks) Append(b []byte) []byte { return appendSums(slices.Grow(b, 4*len(m.sums)+4), m.sums) }

func (m *blocks) Decode(b []byte) error {
	r := wire.NewReader(b)
	m.sums = readSums(r, int(m.most))
	return r.Done()
}

func (m *blocks) Payload() [][]byte { return [][]byte{m.data} }

func (m *blocks) SetPayload(p []byte) error {
	n := uint32(len(m.sums))
	if size := int64(len(p)); size != blockstore.BytesOf(n, false) && size != blockstore.BytesOf(n, true) {
		return fault.New("decode blocks", fault.Invalid, "%d bytes for %d blocks", len(p), n)
	}
	m.data = p
	return nil
}

// lent is a reply whose data is a spare buffer.
type lent struct{ blocks }

var _ wire.PayloadLender = (*lent)(nil)

// Sent implements wire.PayloadLender.
func (m *lent) Sent() { bufpool.Put(m.data) }

// remove deletes at most spansMax spans.
type remove struct{ spans []blockstore.Span }

func (*remove) Kind() wire.Kind { return kindDelete }

func (m *remove) Append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(m.spans)))
	for _, s := range m.spans {
		b = appendSpan(b, s)
	}
	return b
}

func (m *remove) Decode(b []byte) error {
	r := wire.NewReader(b)
	m.spans = nil
	for range r.Count(spansMax) {
		m.spans = append(m.spans, readSpan(r))
		if r.Err() != nil {
			break
		}
	}
	return r.Done()
}

// syncStore asks for a sync.
type syncStore struct{}

func (*syncStore) Kind() wire.Kind        { return kindSync }
func (*syncStore) Append(b []byte) []byte { return b }
func (*syncStore) Decode(b []byte) error  { return wire.NewReader(b).Done() }

// list asks for one page of the store's extents.
type list struct {
	after blockstore.ID
	most  uint32
}

func (*list) Kind() wire.Kind { return kindList }

func (m *list) Append(b []byte) []byte {
	return wire.AppendUint(append(b, m.after[:]...), uint64(m.most))
}

func (m *list) Decode(b []byte) error {
	r := wire.NewReader(b)
	m.after = blockstore.ID(r.Fixed(len(m.after)))
	m.most = r.Uint32()
	if err := r.Done(); err != nil {
		return err
	}
	if m.most == 0 || m.most > pageExtents {
		return fault.New("decode list", fault.Invalid, "page of %d", m.most)
	}
	return nil
}

// page answers list, in ID order.
type page struct{ items []item }

type item struct {
	id     blockstore.ID
	blocks uint32
}

func (*page) Kind() wire.Kind { return kindPage }

func (m *page) Append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(m.items)))
	for _, i := range m.items {
		b = wire.AppendUint(append(b, i.id[:]...), uint64(i.blocks))
	}
	return b
}

func (m *page) Decode(b []byte) error {
	r := wire.NewReader(b)
	m.items = nil
	for range r.Count(pageExtents) {
		i := item{id: blockstore.ID(r.Fixed(len(blockstore.ID{}))), blocks: r.Uint32()}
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

func readSums(r *wire.Reader, most int) []blockstore.Sum {
	n := r.Count(most)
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
