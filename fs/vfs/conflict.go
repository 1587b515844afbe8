package vfs

import (
	"context"
	"errors"
	"time"

	"dfs/fs/meta"
	"dfs/fs/writeback"
	"dfs/net/fault"
	"dfs/net/progress"
)

// Late bytes are those that could not be committed in time, as after a lost lease (late_bytes.go). If another mount has
// written the file meanwhile, it has overtaken them: the file keeps the newer bytes, and the late ones go into a
// conflict copy beside it. If the other mount has removed the file, the copy goes into its owner's lost+found
// directory. So does a copy of bytes that only tasks have written: a later attempt has replaced them, and programs
// would take a copy beside the file for one of the results.

// FileLabels remembers the names and owners of the files in new directories, even after their delegation is lost.
// fs/delegate implements it.
type FileLabels interface {
	// Label returns the last known name and owner of a file. It has no name if the file is unknown, or if this mount
	// has removed it.
	Label(ino meta.Ino) meta.LastKnownFileAttrs
	// RemovedByOthers reports whether a file has lost its last name since this mount lost its delegation.
	RemovedByOthers(ino meta.Ino) bool
}

// conflictCopy is a conflict copy that is still to be made. It keeps its progress between tries.
type conflictCopy struct {
	rescueCopy
	original    meta.LastKnownFileAttrs // name and owner of the original, in case it is gone
	attrs       meta.SetAttr            // uncommitted attributes that came with the bytes
	byTasks     bool                    // only tasks have written the bytes
	tasks       []uint32                // that may have written them; see Options.LateLoss
	moreFollows bool                    // further bytes will follow, so the copy is not announced yet
	fromReplay  bool                    // an earlier daemon may have put the bytes into the file itself
	rightsSet   bool                    // the original has got its rights; a retry must not undo a later chmod
	onCopied    func()                  // called when the copy has the bytes
}

// Pauses between the tries of a conflict copy.
const (
	conflictPauseMin = time.Second
	conflictPauseMax = 16 * time.Second
)

// newConflictCopy returns a copy, not yet begun, for the changes in r.
func (f *FS) newConflictCopy(r writeback.Changes) *conflictCopy {
	c := &conflictCopy{original: f.lastKnownFile(r.Ino), attrs: r.Attrs(), onCopied: func() {}}
	c.ino = r.Ino
	c.tasks = f.writers.tasks(c.ino)
	c.add(r)
	return c
}

// lastKnownFile returns the last known name and owner of ino. The name is empty if they are unknown.
func (f *FS) lastKnownFile(ino meta.Ino) meta.LastKnownFileAttrs {
	if f.opts.Labels == nil {
		return meta.LastKnownFileAttrs{}
	}
	return f.opts.Labels.Label(ino)
}

// removedByOthers reports whether another mount has removed ino since this mount lost its delegation.
func (f *FS) removedByOthers(ino meta.Ino) bool {
	return f.opts.Labels != nil && f.opts.Labels.RemovedByOthers(ino)
}

// rescueIfRemoved returns the answer that a flush gets for its last action. Usually that is answer itself. But if the
// flush has committed or has found its file gone, and others have removed that file, it first puts the bytes into a
// conflict copy. If that fails and the file is gone, it returns an error as the answer, so that the flush keeps its
// bytes.
func (f *FS) rescueIfRemoved(ctx context.Context, run *flushRun, answer writeback.ActionResult) writeback.ActionResult {
	stopped, _ := answer.(writeback.ActionStopped)
	proposed, isProposed := answer.(writeback.ProposeResult)
	outcome, _ := answer.(writeback.CommitOutcomeResult)
	gone := stopped.Gone || proposed.Gone
	committed := (isProposed && proposed.Err == nil) || outcome.Happened
	if !gone && !committed {
		return answer
	}

	if gone && run.node.rescueOnly { // the rescue must not count these bytes as stored
		return writeback.ActionStopped{Err: fault.New("vfs rescue", fault.Busy, "the copy %d is gone", run.node.ino)}
	}

	// Bytes whose close has succeeded are copied first. The others need a copy too if nobody would find them in the
	// file: it is deleted, or they are late and it has lost its name.
	c, err := f.copyIfRemoved(ctx, run)
	deleted := gone || f.awaitsDeletion(run.node, proposed.Result.Inode)
	if err == nil && (deleted || f.isLateForNameless(run)) {
		c, err = f.copyUnclosed(ctx, run, deleted)
	}

	switch {
	case err == nil:
	case !gone:
		// The commit has succeeded, so the flush will drop its bytes. The copy keeps them until a retry succeeds.
		run.closedBytesRescued = true
		run.unclosedBytesCopied = true
		f.copyFromMemory(c)
	case isProposed:
		return rescueFailedAnswer(err)
	default:
		return writeback.ActionStopped{Err: err}
	}
	return answer
}

// rescueFailedAnswer returns an answer to ProposeCommit that makes the flush keep its bytes. It hides the kind of err,
// except for fault.NoSpace, so that the flush does not take the error for one about its own file.
func rescueFailedAnswer(err error) writeback.ProposeResult {
	if errors.Is(err, fault.NoSpace) {
		return writeback.ProposeResult{Err: fault.New("vfs rescue", fault.NoSpace, "%v", err)}
	}
	return writeback.ProposeResult{Err: fault.New("vfs rescue", fault.Other, "%v", err)}
}

// wasRemovedUnnoticed reports whether another mount has removed a file whose flush has failed, although Options.Labels
// does not know of that. It happens on a full drive, where a recall ends the delegation before the bytes are stored.
func (f *FS) wasRemovedUnnoticed(n *node) bool {
	n.mu.Lock()
	failing := n.file.Failing()
	n.mu.Unlock()
	return failing && n.lastName.Load() != nil && f.lostLastName(n.ino)
}

// copyIfRemoved puts the bytes of a flush into a conflict copy if their close has succeeded and others have removed the
// file. It does so at most once for each flush. With an error it also returns the unfinished copy.
func (f *FS) copyIfRemoved(ctx context.Context, run *flushRun) (*conflictCopy, error) {
	if run.closedBytesRescued || !(f.removedByOthers(run.node.ino) || f.wasRemovedUnnoticed(run.node)) {
		return nil, nil
	}

	size := f.lastKnownFile(run.node.ino).Size
	if size == meta.SizeMax { // the size is unknown; see rememberName
		size = 0
	}

	run.node.mu.Lock()
	r := run.node.file.Changes(run.flush, size)
	promised := run.flush.Promised() && !run.flush.MustDrop()
	run.node.mu.Unlock()
	if promised {
		c := f.newConflictCopy(r)
		if known := run.node.lastName.Load(); known != nil && c.original.Name == "" {
			c.original = known.LastKnownFileAttrs
		}
		if err := f.makeConflictCopy(ctx, c); err != nil {
			return c, err
		}
	}

	run.closedBytesRescued = true
	return nil, nil
}

// Overtaken makes a conflict copy from queued commits of one file that the log has refused, and calls done when the
// copy has the bytes. With wait, it makes the first try before it returns. It implements delegate.Options.Overtaken.
//
// The copy cannot share the extents of the commits, because their notes name the original file.
func (f *FS) Overtaken(
	ctx context.Context, file meta.LastKnownFileAttrs, commits []meta.Commit, wait bool, done func(),
) {
	c := &conflictCopy{original: file, fromReplay: wait, onCopied: done}
	c.ino = commits[0].Ino

	var end int64
	for _, op := range commits {
		end = max(end, op.End)
		c.attrs = c.attrs.Merge(op.Attrs)
		c.mtime = op.Time
		for _, e := range op.Extents {
			padded := max(0, e.End()-max(op.End, e.Off)) // after op.End come older bytes of the file, and then padding
			c.pieces = append(c.pieces, rescuedPiece{off: e.Off, end: e.End(), extent: e, paddingBytes: padded})
		}
	}

	f.failIfOpenForWrite(c.ino)
	c.tasks = f.writers.tasks(c.ino)
	f.divertLateChanges(c, end)
	c.byTasks = f.IsTaskFile(c.ino) // now that it is known which late changes follow
	if wait {
		f.copyNowOrLater(ctx, c)
	} else {
		f.copyLater(c)
	}
}

// CopyRecord makes a conflict copy from the journal record body, and calls done when the copy has the bytes. If the
// first try fails, it goes on in the background. The record's attributes count only if rights is true and the file
// still exists. CopyRecord implements delegate.ConflictCopier.
func (f *FS) CopyRecord(ctx context.Context, body []byte, rights bool, done func()) error {
	r, err := writeback.ReadChanges(body)
	if err != nil {
		return err
	}

	if !rights || f.awaitNewest(ctx, func(v meta.View) error {
		st, err := v.Stat(r.Ino)
		r = r.ForInode(st)
		return err
	}) != nil {
		r = r.WithoutAttrs()
	}

	c := f.newConflictCopy(r)
	c.onCopied = done
	f.divertLateChanges(c, r.Commit(meta.Inode{}).End)
	f.copyNowOrLater(ctx, c)
	return nil
}

// copyNowOrLater makes a conflict copy. After an error it continues in the background.
func (f *FS) copyNowOrLater(ctx context.Context, c *conflictCopy) {
	if f.makeConflictCopy(ctx, c) == nil {
		c.onCopied()
	} else if ctx.Err() == nil {
		f.copyLater(c)
	}
}

// copyLater makes a conflict copy in the background, and retries until Run ends.
func (f *FS) copyLater(c *conflictCopy) { f.retryConflictCopy(c, conflictPauseMin) }

// retryConflictCopy tries to make c in the background. After a failure it waits for pause, and tries again with a
// longer one. While this peer is cut off, it only waits.
func (f *FS) retryConflictCopy(c *conflictCopy, pause time.Duration) {
	started := f.background.start(func() {
		next := conflictPauseMin
		if f.opts.CutOff() == nil {
			err := f.makeConflictCopy(f.backgroundCtx, c)
			if err == nil {
				c.onCopied()
				return
			}
			f.opts.Log.Warn("cannot make a conflict copy yet", "ino", c.ino, "cause", fault.KindOf(err))
			next = min(2*pause, conflictPauseMax)
		}
		time.AfterFunc(pause, func() { f.retryConflictCopy(c, next) })
	})
	if !started {
		f.opts.Log.Error("a conflict copy is unfinished at the stop", "ino", c.ino)
	}
}

// copyFromMemory is copyLater for bytes that neither a journal nor a buffer has any more. PendingCopies lists them
// until their copy is made.
func (f *FS) copyFromMemory(c *conflictCopy) {
	f.pendingCopies.Store(c, nil)
	c.onCopied = func() { f.pendingCopies.Delete(c) }
	f.copyLater(c)
}

// PendingCopies returns the removed files whose last bytes wait for their copy in memory alone, with their former
// names.
func (f *FS) PendingCopies() map[meta.Ino]string {
	names := map[meta.Ino]string{}
	for key := range f.pendingCopies.Range {
		c := key.(*conflictCopy)
		names[c.ino] = c.original.Name
	}
	return names
}

// makeConflictCopy returns when the copy has the bytes. A file that this mount has removed gets no copy.
func (f *FS) makeConflictCopy(ctx context.Context, c *conflictCopy) (err error) {
	ctx, cancel := progress.WithIdleTimeout(ctx, f.opts.Stretch(f.opts.FlushTimeout))
	defer cancel()

	// An earlier try or flush may have made the copy. It gets the bytes, unless it has been removed since.
	if c.copyIno != 0 && !f.lostLastName(c.copyIno) {
		err = f.storeRescuedBytes(ctx, c.copyIno, &c.rescuedBytes)
	} else {
		c.copyIno = 0
		err = f.beginCopy(ctx, c)
	}

	if err == nil && c.copyIno != 0 && f.opts.Rescued != nil && !c.moreFollows {
		f.reportLateLoss(c.tasks)
		f.opts.Rescued(c.copyIno, c.anyLost() || c.completeUpTo() < max(c.end(), c.original.Size))
	}
	return err
}

// beginCopy gives the original file the rights in c, and makes the copy if one is needed. Only the owner may use the
// copy, because it lacks the ACL of the original.
func (f *FS) beginCopy(ctx context.Context, c *conflictCopy) error {
	var st, dir meta.Inode
	var names []meta.NameInDir
	err := f.awaitNewest(ctx, func(v meta.View) (err error) {
		if st, err = v.Stat(c.ino); err == nil {
			names, _, err = v.Names(c.ino)
		}
		if len(names) > 0 {
			dir, err = v.Stat(names[0].Dir)
		}
		return err
	})
	if err != nil && !errors.Is(err, fault.NotExist) {
		return err
	}

	if len(names) > 0 {
		err := f.beginCopyOfNamed(ctx, c, st, dir, names[0])
		if !isPlaceRefused(err) {
			return err
		}
	}

	// The original has no name, or the copy may not lie beside it. So the copy goes into lost+found.
	original := c.original
	if original.Name == "" && len(names) > 0 {
		original.Name = names[0].Name
		original.UID = st.UID
		original.GID = st.GID
	}
	original.Set(c.attrs)
	if len(c.pieces) == 0 || original.Name == "" {
		return nil
	}
	return f.rescueInLostFound(ctx, &c.rescueCopy, original)
}

// isPlaceRefused reports whether err says that rights or a quota keep a copy out of its directory.
func isPlaceRefused(err error) bool {
	return errors.Is(err, fault.Permission) || errors.Is(err, fault.Quota)
}

// beginCopyOfNamed is beginCopy for an original st that still has a name in dir.
func (f *FS) beginCopyOfNamed(ctx context.Context, c *conflictCopy, st, dir meta.Inode, name meta.NameInDir) error {
	rights := c.attrs
	rights.Ino = c.ino
	rights.Mask = rights.Mask & meta.SetRights
	if rights.Mask != 0 && !c.rightsSet {
		// The rights travel in a commit, because there they yield to rights that another peer has set since.
		op := meta.Commit{Ino: c.ino, TruncGen: st.TruncGen, Attrs: rights, Time: f.now(), Partial: true}
		if _, err := f.proposer.ApplyUnreleased(ctx, op); err != nil {
			return err
		}
		c.rightsSet = true
	}

	if len(c.pieces) == 0 {
		return nil
	}

	// If the earlier daemon has committed exactly these bytes, there is no conflict, and no copy is needed.
	if c.fromReplay && !c.willGrow {
		if has, err := f.containsBytes(ctx, c.ino, &c.rescuedBytes); err != nil ||
			(has && !c.anyLost() && st.Size == c.end()) {
			return err
		}
	}

	// A copy that is created in a shared directory is shared like it. That must not expose the bytes of an original
	// that is not.
	isSharedLikeDir := dir.Shared == 0 || st.IsSharedLike(&dir)
	rights.ApplyTo(&st)
	// The bytes of tasks go into lost+found, and lie beside the file only if that directory refuses them.
	if c.byTasks {
		original := meta.LastKnownFileAttrs{Name: name.Name, UID: st.UID, GID: st.GID}
		if err := f.rescueInLostFound(ctx, &c.rescueCopy, original); !isPlaceRefused(err) {
			return err
		}
	}

	if !isSharedLikeDir {
		return fault.New("conflict copy", fault.Permission, "it would be shared, unlike its original")
	}
	return f.rescueBeside(ctx, &c.rescueCopy, meta.Create{
		Dir:  name.Dir,
		Name: name.Name,
		Type: meta.File,
		Mode: st.Mode & 0o700,
		UID:  st.UID,
		GID:  st.GID,
		Time: f.now(),
	})
}
