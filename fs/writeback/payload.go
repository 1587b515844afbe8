package writeback

import (
	"dfs/blockstore"
	"dfs/fs/extent"
)

// Pieces smaller than sharedExtentBelow share one extent, wherever they are in the file. So a thousand scattered writes
// of 4 KiB need only one request to each peer. The file's map still has an entry for each piece.
const sharedExtentBelow = 64 << 10

// Payload is a portion of a flush's bytes that is stored with one write to the peers. It is one large range of the
// file, or several small ranges joined together, and has at most WindowBytes. It becomes one extent, or several if the
// layout asks for smaller extents.
type Payload struct {
	pieces []*piece
	size   int64
}

// groupPayloads groups the parts that are not stored at peers yet into payloads.
func groupPayloads(pieces []*piece) []Payload {
	var payloads []Payload
	sharedIndex := -1 // index of the payload that collects small parts; -1: none yet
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
// payload joins several ranges of the file, the flag blockstore.FlagScattered is set in the result.
func (pl Payload) Off() int64 {
	if len(pl.pieces) > 1 {
		return pl.pieces[0].off | blockstore.FlagScattered
	}
	return pl.pieces[0].off
}

// assignExtents gives each part its share of the payload's extents. They cover the payload in order, with
// offsets relative to the payload's start.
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
