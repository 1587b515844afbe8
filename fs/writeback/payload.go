package writeback

import (
	"dfs/blockstore"
	"dfs/fs/extent"
)

// Pieces smaller than sharedExtentBelow share one extent, wherever they are in the file. So a thousand scattered writes
// of 4 KiB need only one request to each peer. The file's map still has an entry for each piece.
const sharedExtentBelow = 64 << 10

// Payload has the bytes of a flush that are stored with one write to the peers: one large piece, or several small ones,
// with at most WindowBytes in all. It becomes one extent, or several if the layout asks for smaller extents.
type Payload struct {
	pieces []*piece
	size   int64
}

// groupPayloads returns the payloads for the pieces that are not placed yet.
func groupPayloads(pieces []*piece) []Payload {
	var payloads []Payload
	sharedIndex := -1 // index of the payload that collects small pieces; -1: none yet
	for _, p := range pieces {
		if p.extents != nil {
			continue
		}

		small := p.size < sharedExtentBelow
		if small && sharedIndex >= 0 && payloads[sharedIndex].size+p.size <= WindowBytes {
			payloads[sharedIndex].pieces = append(payloads[sharedIndex].pieces, p)
			payloads[sharedIndex].size += p.size
			continue
		}
		payloads = append(payloads, Payload{pieces: []*piece{p}, size: p.size})
		if small {
			sharedIndex = len(payloads) - 1
		}
	}
	return payloads
}

// Bytes returns the contents of the payload. The result may share memory with the flush, so the caller must not change
// it.
func (pl Payload) Bytes() []byte {
	if len(pl.pieces) == 1 {
		return pl.pieces[0].fill(pl.pieces[0].oldBytes)
	}

	data := make([]byte, pl.size)
	off := int64(0)
	for _, p := range pl.pieces {
		p.fillInto(data[off:off+p.size], p.oldBytes)
		off += p.size
	}
	return data
}

// Off returns the file offset of the payload's first block, for the note that is stored with its extents. If the
// payload has several pieces, the flag blockstore.FlagScattered is set in the result.
func (pl Payload) Off() int64 {
	if len(pl.pieces) > 1 {
		return pl.pieces[0].off | blockstore.FlagScattered
	}
	return pl.pieces[0].off
}

// assignExtents marks the pieces as placed, and gives each its share of the extents. The extents must cover the payload
// in order, with offsets from the payload's start.
func (pl Payload) assignExtents(extents []extent.Extent, session, restartMark uint64) {
	from := int64(0)
	for _, p := range pl.pieces {
		p.samePayload = pl.pieces
		p.session = session
		p.restartMark = restartMark
		p.extents = make([]extent.Extent, 0, max(1, len(extents)/len(pl.pieces)))

		end := from + p.size
		for len(extents) > 0 {
			if c, ok := extents[0].Clip(from, end); ok {
				c.Off += p.off - from
				p.extents = append(p.extents, c)
			}
			if extents[0].End() > end {
				break
			}
			extents = extents[1:]
		}
		from = end
	}
}
