package delegate

import (
	"slices"
	"time"

	"dfs/fs/extent"
	"dfs/fs/meta"
)

const (
	bulkBytes   = 256 << 10 // an extent of this size suggests that large files are being copied
	pauseFactor = 10        // a pause lasts this multiple of the time of the batch before it
)

// pauseAfter returns how long later ops should wait after a batch that took the given time, unless a caller waits for
// them. While large files are copied, each sync of the log takes the head of a hard disk away from their bytes. An op
// that has waited already also needs the pause and its own batch; the sum stays well within queueAgeMax.
func pauseAfter(batch []queuedOp, took, waited time.Duration) time.Duration {
	if !slices.ContainsFunc(batch, commitsBulk) {
		return 0
	}
	return max(0, min(pauseFactor*took, queueAgeMax*7/10-waited-took))
}

func commitsBulk(q queuedOp) bool {
	c, ok := q.op.(meta.Commit)
	return ok && slices.ContainsFunc(c.Extents, func(e extent.Extent) bool { return e.Span.Bytes() >= bulkBytes })
}
