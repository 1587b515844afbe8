package writeback

import "dfs/blockstore"

// placingExtentsMax limits the extents of a file that are being stored at once. It matters only for a small unit, and
// allows two windows of single blocks. Each such window keeps several goroutines computing, and the log and the leases
// wait behind all of them for a processor.
const placingExtentsMax = 2 * WindowBytes / blockstore.Size

// payloadsWithinLimit returns the first payloads of fl, as many as may be stored now. Earlier flushes go first, so the
// oldest one never waits.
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

// unplacedBytes returns the size of the parts that are not stored at peers yet.
func (fl *Flush) unplacedBytes() (bytes int64) {
	for _, p := range fl.pieces {
		if p.extents == nil {
			bytes += p.size
		}
	}
	return bytes
}
