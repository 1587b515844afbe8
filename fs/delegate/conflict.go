package delegate

import (
	"context"
	"errors"
	"slices"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// addRemovedFileFailures returns the failures of a batch of count ops, and among them the commits that went into a file
// which others had removed. The log accepts these while the file is in the trash or open.
func (m *Manager) addRemovedFileFailures(
	failures []meta.BatchFailure, count int, op func(int) meta.Op,
) (merged []meta.BatchFailure) {
	m.lock()
	defer m.mu.Unlock()
	if len(m.lostFiles) == 0 {
		return failures
	}
	for i := range count {
		if len(failures) > 0 && failures[0].At == i {
			merged, failures = append(merged, failures[0]), failures[1:]
		} else if c, is := op(i).(meta.Commit); is && m.lostFiles[c.Ino].Name != "" && m.isNamelessInLog(c.Ino) {
			merged = append(merged, meta.BatchFailure{
				At:  i,
				Err: fault.New("batch", fault.Stale, "inode %d was removed", c.Ino),
			})
		}
	}
	return merged
}

func (m *Manager) isNamelessInLog(ino meta.Ino) bool {
	return isNameless(meta.NewView(m.metadata.Newest()), ino)
}

// rescuedFileLocations has the inodes that were created after all. Their later ops may come in further batches. Only
// the sender of batches uses it.
type rescuedFileLocations struct {
	actualNames map[meta.Ino]meta.NameInDir // where they are
	wantedNames map[meta.Ino]meta.NameInDir // where programs have put them
}

// lateBatchFileRescuer keeps the files of one late batch.
type lateBatchFileRescuer struct {
	rescuedFileLocations
	manager *Manager
	apply   func(meta.Op) (meta.Result, error)
	commits map[meta.Ino][]meta.Commit
	refused []refusedOp
}

// rescueRefused keeps the files of a late batch, whatever other mounts have done to them or their directories. The
// callers of these ops have been told of success. wait is passed to Options.Overtaken.
func (m *Manager) rescueRefused(ctx context.Context, refused []refusedOp, wait bool) {
	if m.opts.Overtaken == nil || len(refused) == 0 {
		return
	}
	if m.rescuedFiles.actualNames == nil {
		m.rescuedFiles = rescuedFileLocations{map[meta.Ino]meta.NameInDir{}, map[meta.Ino]meta.NameInDir{}}
	}
	apply := func(op meta.Op) (meta.Result, error) { return m.applyWithRetries(ctx, op) }
	rescue := lateBatchFileRescuer{m.rescuedFiles, m, apply, map[meta.Ino][]meta.Commit{}, refused}
	refusedNames := map[meta.Ino]meta.NameInDir{} // the last name of each inode that the log has refused
	for _, refusal := range refused {
		if err := rescue.rescueOp(refusal); err != nil {
			m.opts.Log.Error("a conflict copy lacks a change", "op", meta.Describe(refusal.op), "err", err)
		}
		if ino, name := nameGivenBy(refusal.op); ino != 0 && !refusal.awaited {
			refusedNames[ino] = name
		}
	}

	for ino, commits := range rescue.commits {
		m.copyRefusedCommits(ctx, m.Label(ino), commits, wait)
	}

	for ino, name := range refusedNames {
		if m.opts.Rescued != nil && rescue.actualNames[ino] != name && !m.isNamelessInLog(ino) &&
			!m.isWrittenElsewhere(ino) {
			m.opts.Rescued(ino, false)
		}
	}
}

// rescueOp carries out a refused op in another place, or notes it for a copy.
func (k *lateBatchFileRescuer) rescueOp(refusal refusedOp) (err error) {
	commit, isCommit := refusal.op.(meta.Commit)
	if refusal.awaited && !(isCommit && isGoneOrForbidden(refusal.err) && k.isRescued(commit.Ino)) {
		return nil // the caller is told, unless the file of a commit seems gone
	}

	switch o := refusal.op.(type) {
	case meta.Create:
		return k.create(o, refusal.err)
	case meta.Rename:
		return k.rename(o)
	case meta.Unlink:
		if k.isRescued(o.Ino) && k.wantedNames[o.Ino] == (meta.NameInDir{Dir: o.Dir, Name: o.Name}) {
			o.Dir = k.actualNames[o.Ino].Dir
			o.Name = k.actualNames[o.Ino].Name
			_, err = k.apply(o)
		}
		return err
	case meta.Link:
		delete(k.wantedNames, o.Ino) // the new name may be taken too, so the copy must stay
	}

	if isGoneOrForbidden(refusal.err) && slices.ContainsFunc(meta.Touches(refusal.op).Inos, k.isRescued) {
		_, refusal.err = k.apply(refusal.op)
		err = refusal.err
	}
	if isCommit && refusal.err != nil {
		k.commits[commit.Ino] = append(k.commits[commit.Ino], commit)
		return nil
	}
	return err
}

func (k *lateBatchFileRescuer) isRescued(ino meta.Ino) bool {
	return k.actualNames[ino].Dir != 0 && !k.manager.isNamelessInLog(ino)
}

// isGoneOrForbidden reports whether an op has failed because others have removed its inode, or closed it to this peer.
func isGoneOrForbidden(err error) bool {
	kind := fault.KindOf(err)
	return kind == fault.NotExist || kind == fault.Stale || kind == fault.Permission
}

// create creates an inode that the log has refused for the given reason.
func (k *lateBatchFileRescuer) create(op meta.Create, reason error) (err error) {
	place := meta.NameInDir{Dir: op.Dir, Name: op.Name}
	k.wantedNames[op.Ino] = place
	op.Delegate = false
	switch {
	case errors.Is(reason, fault.Exist):
		place, err = k.createUnderOtherName(op)
	case k.isRescued(op.Dir):
		_, err = k.apply(op)
	case isGoneOrForbidden(reason):
		place, _, err = meta.CreateInLostFound(op, k.manager, k.apply)
	default:
		return nil
	}

	if err == nil {
		k.actualNames[op.Ino] = place
	}
	return err
}

// createUnderOtherName creates an inode whose name is taken. A result of tasks goes into lost+found, because programs
// would take a copy beside the other file for a further result.
func (k *lateBatchFileRescuer) createUnderOtherName(op meta.Create) (place meta.NameInDir, err error) {
	if k.hasOnlyTaskFiles(op) {
		place, _, err = meta.CreateInLostFound(op, k.manager, k.apply)
		if !errors.Is(err, fault.Permission) && !errors.Is(err, fault.Quota) {
			return place, err
		}
	}

	place.Dir = op.Dir
	place.Name, _, err = meta.CreateConflictCopy(op, k.apply)
	return place, err
}

// hasOnlyTaskFiles reports whether op creates a file of tasks, or a directory that gets such files and no others.
func (k *lateBatchFileRescuer) hasOnlyTaskFiles(op meta.Create) bool {
	isTaskFile := k.manager.opts.IsTaskFile
	switch {
	case isTaskFile == nil:
		return false
	case op.Type != meta.Dir:
		return isTaskFile(op.Ino)
	}

	dirs := map[meta.Ino]bool{op.Ino: true}
	hasFiles := false
	for _, later := range k.unloggedOps() {
		ino, name := nameGivenBy(later)
		create, isCreate := later.(meta.Create)
		switch {
		case !dirs[name.Dir] || dirs[ino]:
		case isCreate && create.Type == meta.Dir:
			dirs[ino] = true
		case isCreate && create.Type != meta.File: // it has no bytes
		case isTaskFile(ino):
			hasFiles = true
		default:
			return false
		}
	}
	return hasFiles
}

// unloggedOps returns the refused ops of this batch, and the queued ones.
func (k *lateBatchFileRescuer) unloggedOps() (ops []meta.Op) {
	for _, refusal := range k.refused {
		ops = append(ops, refusal.op)
	}

	k.manager.lock()
	defer k.manager.mu.Unlock()
	for i := range k.manager.queue {
		ops = append(ops, k.manager.queue[i].op)
	}
	return ops
}

// rename renames an inode that was created after all. If the new directory is gone, it stays in its present one.
func (k *lateBatchFileRescuer) rename(op meta.Rename) error {
	if !k.isRescued(op.Ino) {
		return nil
	}

	k.wantedNames[op.Ino] = meta.NameInDir{Dir: op.NewDir, Name: op.NewName}
	op.OldDir = k.actualNames[op.Ino].Dir
	op.OldName = k.actualNames[op.Ino].Name
	if k.manager.isNamelessInLog(op.NewDir) {
		op.NewDir = op.OldDir
	}
	if !k.isRescued(op.Over) { // outside a batch nothing would protect a replaced file that others have written to
		op.Over = meta.Nothing
	}

	_, err := k.apply(op)
	if err == nil {
		k.actualNames[op.Ino] = meta.NameInDir{Dir: op.NewDir, Name: op.NewName}
	}
	return err
}

// applyWithRetries sends op to the log, past the queue. It waits while this mount is cut off, as just after a sleep.
func (m *Manager) applyWithRetries(ctx context.Context, op meta.Op) (meta.Result, error) {
	for {
		r, err := m.withRecalls(m.metadata.ApplyUnreleased)(ctx, op)
		if _, unknown := errors.AsType[*meta.UnknownOutcome](err); unknown { // no extent may be committed twice
			return r, err
		}
		if ctx.Err() != nil || (!errors.Is(err, fault.CutOff) && (m.hasLease() || !errors.Is(err, fault.ReadOnly))) {
			return r, err
		}
		pauseBeforeRetry(ctx)
	}
}
