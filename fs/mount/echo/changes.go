package echo

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// inodeChange is the event of an inode, with the inode's state before its writer was asked.
type inodeChange struct {
	eventSnapshot
	dataGen        uint64
	canReplayClose bool
	names          []meta.NameInDir // through which watchers see it
}

// replayChanges repeats changes of bytes and attributes.
func (r *Replayer) replayChanges(ctx context.Context, events []eventSnapshot) {
	changesByWriter := map[FileWriterSessions][]inodeChange{}
	for _, event := range events {
		// The watcher must hear of the file's name before it hears of its bytes.
		if r.Queue.awaitsName(event.ino) {
			r.schedulePass(2 * passIntervalMin)
			continue
		}

		n, names, err := r.statWithNames(event.ino)
		if err != nil {
			r.finishOrRetry(event, err)
			continue
		}

		names, status := r.watchedNames(event, names)
		switch change := (inodeChange{event, n.DataGen, CanReplayClose(&n), names}); {
		case !r.isReady(ctx, event, status):
		case event.writer == FileWriterSessions{} || n.Type != meta.File:
			r.finishOrRetry(event, r.replayAttrib(ctx, change))
		case n.Size == 0 && time.Since(event.at) < gapTimeout: // no gap yet, because its bytes may follow
			_ = r.replayAttrib(ctx, change) // the next try repeats it
			r.postpone(event)
		default:
			changesByWriter[event.writer] = append(changesByWriter[event.writer], change)
		}
	}

	for w, files := range changesByWriter {
		r.replayCloses(ctx, w, files)
	}
}

// statWithNames returns the newest state of an inode, and its names.
func (r *Replayer) statWithNames(ino meta.Ino) (n meta.Inode, names []meta.NameInDir, err error) {
	v, err := r.State.NewestFullView()
	if err != nil {
		return n, nil, err
	}
	defer v.Close()
	if n, err = v.Stat(ino); err == nil {
		names, _, err = v.Names(ino)
	}
	if ino == meta.Root {
		names = []meta.NameInDir{dotEntry(ino)}
	}
	if errors.Is(err, fault.NotExist) || (err == nil && len(names) == 0) {
		err = Outdated
	}
	return n, names, err
}

// watchedNames selects the names of an inode that are in watched directories. Any name serves the inode's own watchers.
func (r *Replayer) watchedNames(
	event eventSnapshot, names []meta.NameInDir,
) (selected []meta.NameInDir, status eventWatchVerdict) {
	for _, name := range names {
		parentStatus := r.parentWatchStatus(name.Dir, event)
		status = max(status, parentStatus)
		if parentStatus == watched {
			selected = append(selected, name)
		}
	}
	if status == watched {
		return selected, status
	}
	return names[:1], max(status, r.watches.statusOf(event.ino, event.at))
}

// replayCloses gives CLOSE_WRITE to the files that writer has closed. The others get ATTRIB, and wait.
func (r *Replayer) replayCloses(ctx context.Context, writer FileWriterSessions, files []inodeChange) {
	inos := make([]meta.Ino, len(files))
	for i, c := range files {
		inos[i] = c.ino
	}

	closed, redoneIndex, closedErr := r.Writers.ClosedFiles(ctx, writer, inos)
	for _, change := range files {
		switch {
		case errors.Is(closedErr, fault.Ended), change.wroteBytes && change.dataGen <= redoneIndex:
			r.finishOrRetry(change.eventSnapshot, cmp.Or[error](r.replayAttrib(ctx, change), InUse))
		case closedErr == nil && slices.Contains(closed, change.ino) &&
			r.Queue.stateOf(change.queuedEvent) == change.latestInodeChange:
			err := error(InUse)
			if change.canReplayClose {
				err = r.repeatForAllNames(ctx, Close, change)
			}
			if needsTouch(err) {
				err = cmp.Or(r.replayAttrib(ctx, change), err)
			}
			r.finishOrRetry(change.eventSnapshot, err)
		default:
			_ = r.replayAttrib(ctx, change) // the next try repeats it
			r.postpone(change.eventSnapshot)
		}
	}
}

// replayAttrib gives an inode ATTRIB, if it has changed since the last one.
func (r *Replayer) replayAttrib(ctx context.Context, c inodeChange) (err error) {
	if c.notifiedChanges != c.changes {
		err = r.repeatForAllNames(ctx, Touch, c)
	}
	if err == nil {
		c.notifiedChanges = c.changes
	}
	return err
}

func (r *Replayer) repeatForAllNames(ctx context.Context, call CallKind, c inodeChange) (err error) {
	for _, name := range c.names {
		if stepErr := r.runStep(ctx, call, c.queuedEvent, meta.NameInDir{}, name, c.dataGen); stepErr != nil &&
			!isTransient(err) {
			err = stepErr
		}
	}
	return err
}
