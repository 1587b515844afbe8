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
	dataGen  uint64
	closable bool
	names    []meta.NameInDir // through which watchers see it
}

// replayChanges repeats changes of bytes and attributes.
func (r *Replayer) replayChanges(ctx context.Context, items []eventSnapshot) {
	written := map[Writer][]inodeChange{}
	for _, it := range items {
		// The watcher must hear of the file's name before it hears of its bytes.
		if r.Queue.awaitsName(it.ino) {
			r.schedulePass(2 * passIntervalMin)
			continue
		}

		n, names, err := r.statWithNames(it.ino)
		if err != nil {
			r.finishOrRetry(it, err)
			continue
		}

		names, v := r.watchedNames(it, names)
		switch c := (inodeChange{it, n.DataGen, CanReplayClose(&n), names}); {
		case !r.isReady(ctx, it, v):
		case it.writer == Writer{} || n.Type != meta.File:
			r.finishOrRetry(it, r.touch(ctx, c))
		case n.Size == 0 && time.Since(it.at) < lateAfter: // no gap yet, because its bytes may follow
			_ = r.touch(ctx, c) // the next try repeats it
			r.postpone(it)
		default:
			written[it.writer] = append(written[it.writer], c)
		}
	}

	for w, files := range written {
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
func (r *Replayer) watchedNames(it eventSnapshot, names []meta.NameInDir) (selected []meta.NameInDir, v watchStatus) {
	for _, name := range names {
		parentStatus := r.judgeParent(name.Dir, it)
		v = max(v, parentStatus)
		if parentStatus == watched {
			selected = append(selected, name)
		}
	}
	if v == watched {
		return selected, v
	}
	return names[:1], max(v, r.watches.statusOf(it.ino, it.at))
}

// replayCloses gives CLOSE_WRITE to the files that w has closed. The others get ATTRIB, and wait.
func (r *Replayer) replayCloses(ctx context.Context, w Writer, files []inodeChange) {
	inos := make([]meta.Ino, len(files))
	for i, c := range files {
		inos[i] = c.ino
	}

	closed, redone, closedErr := r.Writers.Closed(ctx, w, inos)
	for _, c := range files {
		switch {
		case errors.Is(closedErr, fault.Ended), c.wrote && c.dataGen <= redone:
			r.finishOrRetry(c.eventSnapshot, cmp.Or[error](r.touch(ctx, c), InUse))
		case closedErr == nil && slices.Contains(closed, c.ino) && r.Queue.stateOf(c.queuedEvent) == c.eventState:
			err := error(InUse)
			if c.closable {
				err = r.repeatAll(ctx, Close, c)
			}
			if needsTouch(err) {
				err = cmp.Or(r.touch(ctx, c), err)
			}
			r.finishOrRetry(c.eventSnapshot, err)
		default:
			_ = r.touch(ctx, c) // the next try repeats it
			r.postpone(c.eventSnapshot)
		}
	}
}

// touch gives an inode ATTRIB, if it has changed since the last one.
func (r *Replayer) touch(ctx context.Context, c inodeChange) (err error) {
	if c.notifiedChanges != c.changes {
		err = r.repeatAll(ctx, Touch, c)
	}
	if err == nil {
		c.notifiedChanges = c.changes
	}
	return err
}

func (r *Replayer) repeatAll(ctx context.Context, call CallKind, c inodeChange) (err error) {
	for _, name := range c.names {
		if stepErr := r.repeat(ctx, call, c.queuedEvent, meta.NameInDir{}, name, c.dataGen); stepErr != nil &&
			!isTransient(err) {
			err = stepErr
		}
	}
	return err
}
