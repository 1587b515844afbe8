package echo

import (
	"context"
	"time"

	"dfs/fs/meta"
)

// These limit how long an event waits for the programs in its directory.
const (
	gapTimeout  = 5 * time.Second  // until it counts as a gap
	busyTimeout = 10 * time.Minute // until it is dropped
)

// replayNames repeats creates, removals and renames.
func (r *Replayer) replayNames(ctx context.Context, events []eventSnapshot) {
	for _, event := range events {
		from, to := r.parentWatchStatus(event.from.Dir, event), r.parentWatchStatus(event.to.Dir, event)
		if event.typ == meta.Dir && to == unknown {
			r.postponedDirs[event.ino] = true
		}

		if !r.isReady(ctx, event, max(from, to)) {
			continue
		}

		err := r.replayName(ctx, event)
		if err == Busy {
			r.postponeBusy(ctx, event)
			continue
		}
		if event.typ == meta.Dir && to == watched {
			r.watches.newDirTimes[event.ino] = time.Now()
		}
		r.finishOrRetry(event, err)
	}
}

// postponeBusy leaves the event of a busy directory for another try.
func (r *Replayer) postponeBusy(ctx context.Context, event eventSnapshot) {
	if event.busySince.IsZero() {
		event.busySince = time.Now()
	}
	if time.Since(event.busySince) >= gapTimeout && !event.countedAsGap {
		event.countedAsGap = true
		_ = r.replaceWithAttrib(ctx, event) // the gap is counted
	}
	if time.Since(event.busySince) < busyTimeout {
		r.postpone(event)
	} else {
		r.finishOrRetry(event, nil)
	}
}

// replaceWithAttrib counts an event as a gap, and gives ATTRIB to its old directory and its new name.
func (r *Replayer) replaceWithAttrib(ctx context.Context, event eventSnapshot) (err error) {
	r.Counts.addGap()
	if event.from.Dir != 0 {
		err = r.touchDir(ctx, event.from.Dir)
	}
	if event.to.Dir != 0 {
		err = r.runStep(ctx, Touch, event.queuedEvent, meta.NameInDir{}, event.to, 0)
	}
	if !isTransient(err) {
		return nil
	}
	return err
}

// parentWatchStatus lets an event wait for the earlier event of its directory, after which that may be watched.
func (r *Replayer) parentWatchStatus(dir meta.Ino, event eventSnapshot) eventWatchVerdict {
	v := r.watches.statusOf(dir, event.at)
	if v == unwatched && r.postponedDirs[dir] {
		return unknown
	}
	return v
}

// replayName repeats as much of an event as is still true, and safe.
func (r *Replayer) replayName(ctx context.Context, event eventSnapshot) (err error) {
	if event.from.Dir != 0 && event.to.Dir != 0 {
		if err = r.replayMove(ctx, event); needsTouch(err) { // a mirror would obey a DELETE
			return r.replaceWithAttrib(ctx, event)
		} else if err != Outdated {
			return err
		}
	}

	// A rename that is no longer true is repeated as a removal and a creation, as far as each of them still is.
	if event.from.Dir != 0 {
		if err = r.runStep(ctx, Remove, event.queuedEvent, event.from, meta.NameInDir{}, 0); needsTouch(err) {
			return r.replaceWithAttrib(ctx, event)
		}
	}
	if event.to.Dir == 0 || isTransient(err) {
		return err
	}

	if err = r.runStep(ctx, Create, event.queuedEvent, meta.NameInDir{}, event.to, 0); needsTouch(err) {
		err = r.replaceWithAttrib(ctx, event)
	}
	if err == nil && event.typ == meta.File {
		r.Queue.noteCreated(event.ino, event.latestInodeChange)
	}
	return err
}

// replayMove repeats a rename. If a further one has followed, it leads to the present name.
func (r *Replayer) replayMove(ctx context.Context, event eventSnapshot) error {
	if err := r.runStep(ctx, Move, event.queuedEvent, event.from, event.to, 0); err != Outdated {
		return err
	}
	_, names, err := r.statWithNames(event.ino)
	if err != nil {
		return err
	}
	if waits, _ := r.Queue.IsNamePending(names[0]); !waits || len(names) > 1 || names[0] == event.from ||
		names[0] == event.to {
		return Outdated
	}
	return r.runStep(ctx, Move, event.queuedEvent, event.from, names[0], 0)
}

// needsTouch reports whether a failed step must be replaced by ATTRIB.
func needsTouch(err error) bool { return err != nil && err != Outdated && !isTransient(err) }
