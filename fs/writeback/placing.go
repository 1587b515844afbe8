package writeback

import "dfs/blockstore"

// placingExtentsMax limits the extents of a file that are being placed at once. It matters only if the layout has a
// small unit, and allows two windows of single blocks. Each such window keeps several goroutines computing, so without
// a limit the log and the leases would wait long for a processor.
const placingExtentsMax = 2 * WindowBytes / blockstore.Size

// payloadsWithinLimit returns as many of the first payloads of fl as placingExtentsMax allows now. Only earlier flushes
// count against fl, so the oldest flush never waits.
func (f *File) payloadsWithinLimit(fl *Flush, payloads []Payload) []Payload {
	room := placingExtentsMax * int64(fl.try.base.inode.Layout.Unit()) * blockstore.Size
	for _, earlier := range f.flushes {
		if earlier == fl {
			break
		}
		room -= earlier.unplacedBytes()
	}

	for i, pl := range payloads {
		room -= pl.size
		if room < 0 {
			return payloads[:i]
		}
	}
	return payloads
}

// unplacedBytes returns the size of the pieces that are not placed yet.
func (fl *Flush) unplacedBytes() (bytes int64) {
	for _, p := range fl.pieces {
		if p.extents == nil {
			bytes += p.size
		}
	}
	return bytes
}
