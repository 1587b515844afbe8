package echo

import (
	"context"
	"time"

	"dfs/fs/meta"
)

// These limit how long an event waits for the programs in its directory.
const (
	lateAfter   = 5 * time.Second  // until it counts as a gap
	busyTimeout = 10 * time.Minute // until it is dropped
)

// replayNames repeats creates, removals and renames.
func (r *Replayer) replayNames(ctx context.Context, items []eventSnapshot) {
	for _, it := range items {
		from, to := r.judgeParent(it.from.Dir, it), r.judgeParent(it.to.Dir, it)
		if it.typ == meta.Dir && to == unknown {
			r.undecided[it.ino] = true
		}

		if !r.isReady(ctx, it, max(from, to)) {
			continue
		}

		err := r.replayName(ctx, it)
		if err == Busy {
			r.postponeBusy(ctx, it)
			continue
		}
		if it.typ == meta.Dir && to == watched {
			r.watches.announced[it.ino] = time.Now()
		}
		r.finishOrRetry(it, err)
	}
}

// postponeBusy leaves the event of a busy directory for another try.
func (r *Replayer) postponeBusy(ctx context.Context, it eventSnapshot) {
	if it.busySince.IsZero() {
		it.busySince = time.Now()
	}
	if time.Since(it.busySince) >= lateAfter && !it.countedAsGap {
		it.countedAsGap = true
		_ = r.replaceWithAttrib(ctx, it) // the gap is counted
	}
	if time.Since(it.busySince) < busyTimeout {
		r.postpone(it)
	} else {
		r.finishOrRetry(it, nil)
	}
}

// replaceWithAttrib counts an event as a gap, and gives ATTRIB to its old directory and its new name.
func (r *Replayer) replaceWithAttrib(ctx context.Context, it eventSnapshot) (err error) {
	r.Counts.addGap()
	if it.from.Dir != 0 {
		err = r.touchDir(ctx, it.from.Dir)
	}
	if it.to.Dir != 0 {
		err = r.repeat(ctx, Touch, it.queuedEvent, meta.NameInDir{}, it.to, 0)
	}
	if !isTransient(err) {
		return nil
	}
	return err
}

// judgeParent lets an event wait for the earlier event of its directory, after which that may be watched.
func (r *Replayer) judgeParent(dir meta.Ino, it eventSnapshot) watchStatus {
	v := r.watches.statusOf(dir, it.at)
	if v == unwatched && r.undecided[dir] {
		return unknown
	}
	return v
}

// replayName repeats as much of an event as is still true, and safe.
func (r *Replayer) replayName(ctx context.Context, it eventSnapshot) (err error) {
	if it.from.Dir != 0 && it.to.Dir != 0 {
		if err = r.replayMove(ctx, it); needsTouch(err) { // a mirror would obey a DELETE
			return r.replaceWithAttrib(ctx, it)
		} else if err != Outdated {
			return err
		}
	}

	// A rename that is no longer true is repeated as a removal and a creation, as far as each of them still is.
	if it.from.Dir != 0 {
		if err = r.repeat(ctx, Remove, it.queuedEvent, it.from, meta.NameInDir{}, 0); needsTouch(err) {
			return r.replaceWithAttrib(ctx, it)
		}
	}
	if it.to.Dir == 0 || isTransient(err) {
		return err
	}

	if err = r.repeat(ctx, Create, it.queuedEvent, meta.NameInDir{}, it.to, 0); needsTouch(err) {
		err = r.replaceWithAttrib(ctx, it)
	}
	if err == nil && it.typ == meta.File {
		r.Queue.noteCreated(it.ino, it.eventState)
	}
	return err
}

// replayMove repeats a rename. If a further one has followed, it leads to the present name.
func (r *Replayer) replayMove(ctx context.Context, it eventSnapshot) error {
	if err := r.repeat(ctx, Move, it.queuedEvent, it.from, it.to, 0); err != Outdated {
		return err
	}
	_, names, err := r.statWithNames(it.ino)
	if err != nil {
		return err
	}
	if waits, _ := r.Queue.Has(names[0]); !waits || len(names) > 1 || names[0] == it.from || names[0] == it.to {
		return Outdated
	}
	return r.repeat(ctx, Move, it.queuedEvent, it.from, names[0], 0)
}

// needsTouch reports whether a failed step must be replaced by ATTRIB.
func needsTouch(err error) bool { return err != nil && err != Outdated && !isTransient(err) }
