package repair

import (
	"cmp"
	"context"
	"time"

	"dfs/cluster/job"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
)

// trashJob purges expired trash entries, which turns them into orphans, and marks the entries that are still open.
func (j *Jobs) trashJob() job.Job {
	began := time.Now()
	purger := &trash.Purger{
		Running: func() time.Duration { return time.Since(began) },
		View:    j.repairer.opts.View,
		Members: j.hooks.Roster,
		Cramped: j.hooks.MetadataFull,
		Open:    j.openFiles,
		Recall:  j.repairer.Recall,
		Propose: func(ctx context.Context, op meta.Op) (meta.Result, error) {
			ctx, cancel := context.WithTimeout(ctx, reapTimeout)
			defer cancel()
			return j.repairer.opts.Propose(ctx, op)
		},
		Stuck:   func() bool { return j.isStuck.Load() && j.hooks.Safety().Repairable.Extents > 0 },
		Event:   j.hooks.Event,
		Now:     time.Now,
		Changes: &j.Trash,
		Size:    j.hooks.TrashSize,
		Gain:    j.hooks.FreeableSpace,
	}

	marker := &trash.OpenFileMarker{
		View:    purger.View,
		Propose: purger.Propose,
		Reports: j.openFilesByPeer,
		Running: purger.Running,
	}

	return job.Job{
		Name:    "trash",
		Begin:   purger.Begin,
		Failure: "the trash is not cleared",
		Step: func(ctx context.Context) (job.StepResult, error) {
			markErr := marker.Step(ctx) // first, because the purger may drop an open file's entry
			_, err := purger.Step(ctx)
			return job.More, cmp.Or(err, markErr)
		},
	}
}

// openFilesByPeer implements trash.OpenFileMarker.Reports.
func (j *Jobs) openFilesByPeer() (trash.OpenFileReports, error) {
	sessions, err := j.hooks.Sessions()
	reports := j.hooks.Reports()
	byPeer := trash.OpenFileReports{}
	for _, s := range sessions {
		byPeer[s.Peer] = nil
		if _, ok := reportOf(reports, s.ID); ok {
			byPeer[s.Peer] = openOrphans(reports, []uint64{s.ID})
		}
	}
	return byPeer, err
}

// openFiles returns the unlinked files that mounts have reported as open.
func (j *Jobs) openFiles() map[meta.Ino]bool {
	sessions, _ := j.hooks.Sessions() // on error all files count as closed, so less trash is purged
	var ids []uint64
	for _, s := range sessions {
		ids = append(ids, s.ID)
	}
	return openOrphans(j.hooks.Reports(), ids)
}
