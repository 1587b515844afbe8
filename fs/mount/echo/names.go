package echo

import (
	"context"
	"time"

	"dfs/fs/meta"
)

// replayNames repeats creates, removals and renames.
func (r *Replayer) replayNames(ctx context.Context, items []item) {
	for _, it := range items {
		from, to := r.judgeParent(it.from.Dir, it), r.judgeParent(it.to.Dir, it)
		if it.typ == meta.Dir && to == unknown {
			r.undecided[it.ino] = true
		}
		if !r.ready(ctx, it, max(from, to)) {
			continue
		}
		err := r.replayName(ctx, it)
		if it.typ == meta.Dir && to == watched {
			r.watches.announced[it.ino] = time.Now()
		}
		r.settle(it, err)
	}
}

// judgeParent lets an event wait for the earlier event of its directory, after which that may be watched.
func (r *Replayer) judgeParent(dir meta.Ino, it item) verdict {
	v := r.watches.judge(dir, it.at)
	if v == unwatched && r.undecided[dir] {
		return unknown
	}
	return v
}

// replayName repeats as much of an event as is still true, and safe.
func (r *Replayer) replayName(ctx context.Context, it item) (err error) {
	if it.from.Dir != 0 && it.to.Dir != 0 {
		if err := r.repeat(ctx, Move, it.event, it.from, it.to, 0); err == nil || transient(err) {
			return err
		}
	}
	if it.from.Dir != 0 {
		if err = r.repeat(ctx, Remove, it.event, it.from, meta.Entry{}, 0); needsTouch(err) {
			err = r.touchDir(ctx, it.from.Dir)
		}
	}
	if it.to.Dir == 0 || transient(err) {
		return err
	}
	if err = r.repeat(ctx, Create, it.event, meta.Entry{}, it.to, 0); needsTouch(err) {
		err = r.repeat(ctx, Touch, it.event, meta.Entry{}, it.to, 0)
	}
	if err == nil && it.typ == meta.File {
		r.Queue.appeared(it.ino, it.news)
	}
	return err
}

// needsTouch reports whether a failed step must be replaced by ATTRIB.
func needsTouch(err error) bool { return err != nil && err != Outdated && !transient(err) }
