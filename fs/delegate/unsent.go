package delegate

import (
	"dfs/blockstore/kv"
	"dfs/fs/delegate/journal"
	"dfs/fs/meta"
)

// UnsentCounts describes the records of journals that never reached the log.
type UnsentCounts struct {
	Ops     uint64 // changes in delegated directories
	Files   uint64 // files that were closed before they were flushed
	Bytes   int64  // of their records, and of the commits among Ops
	Unknown bool   // there may be more: the state does not know a journal, or a journal may have gaps
}

// Any reports whether there may be such records.
func (u UnsentCounts) Any() bool { return u.Ops+u.Files > 0 || u.Unknown }

// CountUnsent counts the records in leftovers that the state r lacks. The arguments files and skip are those of Redo.
func CountUnsent(
	r kv.Reader, leftovers []journal.Leftover, files FileReplayer, skip func(journal.Record) bool,
) (u UnsentCounts, err error) {
	unsentFiles := map[meta.Ino]bool{}
	for _, leftover := range leftovers {
		upto, err := meta.LastAppliedOp(r, leftover.Session)
		if err != nil {
			return u, err
		}
		failedOps, err := meta.FailedOpsOf(r, leftover.Session)
		if err != nil {
			return u, err
		}

		u.Ops += uint64(len(failedOps))
		u.Unknown = u.Unknown || leftover.Gaps || (upto == 0 && len(leftover.Records) > 0)
		u.Files += uint64(len(pendingCopyRecords(leftover)))

		last := newestRecords(leftover, files)
		for at, rec := range leftover.Records {
			if rec.Kind == KindOp {
				if n, op, err := readOp(rec); err != nil || n > upto {
					u.Ops++
					u.Bytes += committedBytes(op)
				}
			} else if ino, kept := files.FileOf(rec); kept && at >= last[ino] && !skip(rec) {
				unsentFiles[ino] = true
				u.Bytes += int64(len(rec.Body))
			}
		}
	}

	u.Files += uint64(len(unsentFiles))
	return u, nil
}

// committedBytes returns the number of bytes that op puts into a file.
func committedBytes(op meta.Op) (bytes int64) {
	c, _ := op.(meta.Commit)
	for _, e := range c.Extents {
		bytes += max(0, min(e.End(), c.End)-e.Off)
	}
	return bytes
}
