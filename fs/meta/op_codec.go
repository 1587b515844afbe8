package meta

import (
	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// appendUints appends each number as a varint.
func appendUints(b []byte, vs ...uint64) []byte {
	for _, v := range vs {
		b = wire.AppendUint(b, v)
	}
	return b
}

// flagIf returns flag if set is true, and 0 otherwise.
func flagIf(set bool, flag byte) byte {
	if set {
		return flag
	}
	return 0
}

// appendSpan appends the ID of the span's extent, its first block and its number of blocks.
func appendSpan(b []byte, s blockstore.Span) []byte {
	b = append(b, s.Extent[:]...)
	return wire.AppendUint(wire.AppendUint(b, uint64(s.First)), uint64(s.Count))
}

func readSpan(d *wire.Reader) blockstore.Span {
	return blockstore.Span{Extent: blockstore.ID(d.Fixed(16)), First: d.Uint32(), Count: d.Uint32()}
}

func spanField(f *wire.FieldCodec, s *blockstore.Span) { wire.Field(f, s, appendSpan, readSpan) }

// appendExtents appends a list of extents, which is short if neighbours are similar. Offsets are relative to the end of
// the previous extent, and a location is written only if it differs from the previous one. An extent of one block takes
// some 21 bytes.
func appendExtents(b []byte, list []extent.Extent) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	var last extent.Extent
	for i, e := range list {
		sameLocation := i > 0 && e.Location.Equal(last.Location)
		b = wire.AppendBool(b, sameLocation)
		b = wire.AppendInt(b, e.Off-last.End())
		b = appendSpan(b, e.Span)
		b = wire.AppendUint(b, uint64(e.Tail))
		if !sameLocation {
			b = e.Location.Append(b)
		}
		last = e
	}
	return b
}

// readExtents is the inverse of appendExtents. It does not validate the extents; see checkExtents.
func readExtents(d *wire.Reader) []extent.Extent {
	var list []extent.Extent
	var last extent.Extent
	for range d.Count(CommitExtentsMax) {
		sameLocation := d.Bool()
		e := extent.Extent{
			Off:      last.End() + d.Int(),
			Span:     readSpan(d),
			Tail:     uint16(min(d.Uint(), 1<<16-1)),
			Location: last.Location,
		}
		if !sameLocation {
			e.Location = placement.ReadLocation(d)
		}
		if d.Err() != nil {
			return nil
		}
		list = append(list, e)
		last = e
	}
	return list
}

// encodePeers returns the stored form of a list of peers.
func encodePeers(peers []cluster.PeerID) []byte {
	return wire.AppendFields(nil, func(f *wire.FieldCodec) { wire.Peers(f, &peers, peersMax) })
}

// readPeers returns the list of peers that is stored under key, or nil.
func readPeers(r stateReader, key []byte, what string) (peers []cluster.PeerID, err error) {
	_, err = readValue(r, key, what, func(f *wire.FieldCodec) { wire.Peers(f, &peers, peersMax) })
	return peers, err
}

// readValue decodes the fields of the value that is stored under key, if there is one. A value that cannot be decoded
// is fault.Corrupt, and what names it in the error.
func readValue(r stateReader, key []byte, what string, fields func(*wire.FieldCodec)) (found bool, err error) {
	b, found, err := r.Get(key)
	if err != nil || !found {
		return false, err
	}
	return true, wrapCorrupt(what, wire.ReadFields(b, fields))
}

// wrapCorrupt returns err as fault.Corrupt, for a stored value that cannot be decoded. It returns nil if err is nil.
func wrapCorrupt(what string, err error) error {
	if err == nil {
		return nil
	}
	return fault.WrapKind("meta read "+what, fault.Corrupt, err)
}
