package check

import (
	"context"
	"slices"

	"dfs/fs/meta"
)

// LostFiles returns those of the files that have blocks which no member has, not even an absent one. It asks the
// members' indexes, but only if data was ever given up and some copies may be missing now.
func (c Checker) LostFiles(ctx context.Context, files []meta.Ino) (map[meta.Ino]bool, error) {
	if losses, err := c.Store.Losses(); err != nil || losses == 0 || !c.mayLackCopies() {
		return nil, err
	}
	lost := map[meta.Ino]bool{}
	run := &fsckRun{Checker: c, replicaReader: replicaReader{stores: c.Upkeep, quick: true}}
	run.send = func(r FsckReport) {
		for _, d := range r.Damaged {
			if slices.ContainsFunc(d.Ranges, func(r DamagedRange) bool { return r.State != Unreachable }) {
				lost[d.Ino] = true
			}
		}
	}

	run.skipDead()
	for _, ino := range files {
		if err := run.addFile(ctx, &checkedFile{ino: ino}); err != nil {
			return nil, err
		}
	}

	err := run.checkBatch(ctx)
	run.sendReport()
	return lost, err
}

func (c Checker) mayLackCopies() bool {
	for _, h := range c.Roster.AllHints() {
		if h.Surveying || h.Bad > 0 || h.Damaged > 0 {
			return true
		}
	}
	return c.Store.Safety().Below.Extents > 0
}
