package placement

import (
	"slices"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// The first byte of a stored Layout is its format. The second format means CommitClose, which was added later.
const (
	layoutFormat      = 1
	layoutCommitClose = 2
)

// Append appends l's stored form to b. An explicit default is stored like the default.
func (l Layout) Append(b []byte) []byte {
	l = l.normalized()
	format := byte(layoutFormat)
	if l.CommitClose {
		format = layoutCommitClose
	}
	b = append(b, format, l.Copies, l.Zones, l.Data, l.Parity)
	b = wire.AppendUint(b, uint64(l.UnitBlocks))
	return wire.AppendString(b, string(l.Policy))
}

// ReadLayout decodes the output of Append from a larger message. A decoding error stays in r. If the layout decodes but
// is not valid, ReadLayout returns fault.Invalid.
func ReadLayout(r *wire.Reader) (Layout, error) {
	format := r.Byte()
	l := Layout{
		Copies:     r.Byte(),
		Zones:      r.Byte(),
		Data:       r.Byte(),
		Parity:     r.Byte(),
		UnitBlocks: r.Uint32(),
		Policy:     PolicyName(r.String(64)),
	}
	if err := r.Err(); err != nil {
		return Layout{}, err
	}
	l.CommitClose = format == layoutCommitClose
	if format != layoutFormat && !l.CommitClose {
		return Layout{}, fault.New("decode layout", fault.Invalid, "format %d", format)
	}
	if err := l.check(); err != nil {
		return Layout{}, err
	}
	return l, nil
}

// sealedBit is set in the first byte of a sealed location, whose key and blocks follow the peers. The form of others is
// that before level.Sealed.
const sealedBit = 1 << 7

// Append appends l's stored form to b.
func (l ExtentLocation) Append(b []byte) []byte {
	b = slices.Grow(b, 16+len(l.Peers)*len(cluster.PeerID{}))
	if l.IsSealed() {
		b = append(b, l.Data|sealedBit, l.Parity)
	} else {
		b = append(b, l.Data, l.Parity)
	}
	b = wire.AppendUint(b, uint64(len(l.Peers)))
	for _, id := range l.Peers {
		b = append(b, id[:]...)
	}
	if l.IsSealed() {
		b = wire.AppendUint(wire.AppendUint(b, uint64(l.Key)), uint64(l.Blocks))
	}
	return b
}

// ReadLocation decodes the output of ExtentLocation.Append. An error stays in r.
func ReadLocation(r *wire.Reader) ExtentLocation {
	l := ExtentLocation{Data: r.Byte(), Parity: r.Byte()}
	n := r.Count(MaxData + MaxParity)
	if n > 0 {
		l.Peers = make([]cluster.PeerID, n)
	}
	for i := range l.Peers {
		l.Peers[i] = cluster.PeerID(r.Fixed(len(cluster.PeerID{})))
	}
	if l.Data&sealedBit != 0 {
		l.Data &^= sealedBit
		l.Key = r.Uint32()
		l.Blocks = r.Uint32()
	}
	return l
}

// Fields encodes or decodes l among the fields of a larger value.
func (l *ExtentLocation) Fields(f *wire.FieldCodec) {
	wire.Field(f, l, func(b []byte, l ExtentLocation) []byte { return l.Append(b) }, ReadLocation)
}
