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
	parts []*blockRangeUpload
	size  int64
}

// groupPayloads groups the parts that are not stored at peers yet into payloads.
func groupPayloads(parts []*blockRangeUpload) []Payload {
	var payloads []Payload
	sharedIndex := -1 // index of the payload that collects small parts; -1: none yet
	for _, part := range parts {
		if part.extents != nil {
			continue
		}

		small := part.size < sharedExtentBelow
		if small && sharedIndex >= 0 && payloads[sharedIndex].size+part.size <= WindowBytes {
			payloads[sharedIndex].parts = append(payloads[sharedIndex].parts, part)
			payloads[sharedIndex].size += part.size
			continue
		}
		payloads = append(payloads, Payload{parts: []*blockRangeUpload{part}, size: part.size})
		if small {
			sharedIndex = len(payloads) - 1
		}
	}
	return payloads
}

// Bytes returns the contents of the payload. The result may share memory with the flush, so the caller must not change
// it.
func (l Payload) Bytes() []byte {
	if len(l.parts) == 1 {
		return l.parts[0].fill(l.parts[0].oldBytes)
	}

	data := make([]byte, l.size)
	off := int64(0)
	for _, part := range l.parts {
		part.fillInto(data[off:off+part.size], part.oldBytes)
		off += part.size
	}
	return data
}

// Off returns the file offset of the payload's first block, for the note that is stored with its extents. If the
// payload joins several ranges of the file, the flag blockstore.FlagScattered is set in the result.
func (l Payload) Off() int64 {
	if len(l.parts) > 1 {
		return l.parts[0].off | blockstore.FlagScattered
	}
	return l.parts[0].off
}

// assignExtents gives each part its share of the payload's extents. They cover the payload in order, with
// offsets relative to the payload's start.
func (l Payload) assignExtents(extents []extent.Extent, session, since uint64) {
	from := int64(0)
	for _, part := range l.parts {
		part.samePayload = l.parts
		part.session = session
		part.restartMark = since
		part.extents = make([]extent.Extent, 0, max(1, len(extents)/len(l.parts)))

		end := from + part.size
		for len(extents) > 0 {
			if c, ok := extents[0].Clip(from, end); ok {
				c.Off += part.off - from
				part.extents = append(part.extents, c)
			}
			if extents[0].End() > end {
				break
			}
			extents = extents[1:]
		}
		from = end
	}
}
