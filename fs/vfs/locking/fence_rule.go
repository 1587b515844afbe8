package locking

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/fault"
)

// A fence protects the directory of the locked file, its names and its files. Further down it protects the files and
// directories that others have changed since. Files that a covered process has created exclusively are exempt, and so
// are their names.

// fencedChange describes a change of a program, as far as fences must check it.
type fencedChange struct {
	ino                meta.Ino         // it changes this inode, or gives it a name; may be 0
	names              []meta.NameInDir // it adds, removes or replaces these
	createsExclusively bool             // it creates a file with O_EXCL, or without a name
	onlyOpens          bool             // it only opens ino for writing
	onlyAcknowledges   bool             // it only reports success for earlier writes to ino
}

// isChange reports whether c changes anything, and does not only open a file or acknowledge earlier writes.
func (c fencedChange) isChange() bool { return !c.onlyOpens && !c.onlyAcknowledges }

// changeOf returns the change that op makes. It is empty for ops that no fence refuses.
func changeOf(op meta.Op) fencedChange {
	switch op := op.(type) {
	case meta.Create:
		if op.Name == meta.Nameless {
			return fencedChange{createsExclusively: true}
		}
		return fencedChange{names: []meta.NameInDir{{Dir: op.Dir, Name: op.Name}}}
	case meta.Link:
		return fencedChange{ino: op.Ino, names: []meta.NameInDir{{Dir: op.Dir, Name: op.Name}}}
	case meta.Unlink:
		return fencedChange{names: []meta.NameInDir{{Dir: op.Dir, Name: op.Name}}}
	case meta.Rmdir:
		return fencedChange{names: []meta.NameInDir{{Dir: op.Dir, Name: op.Name}}}
	case meta.Rename:
		return fencedChange{names: []meta.NameInDir{
			{Dir: op.OldDir, Name: op.OldName},
			{Dir: op.NewDir, Name: op.NewName},
		}}
	case meta.SetAttr:
		return fencedChange{ino: op.Ino}
	case meta.SetXattr:
		return fencedChange{ino: op.Ino}
	case meta.RemoveXattr:
		return fencedChange{ino: op.Ino}
	case meta.PunchHole:
		return fencedChange{ino: op.Ino}
	case meta.CloneRange:
		return fencedChange{ino: op.Dst}
	}
	return fencedChange{}
}

// inodes returns the existing inodes that c changes, and the directories of its names.
func (c fencedChange) inodes(v meta.View) (subjects, dirs []meta.Inode, statErr error) {
	existing := func(st meta.Inode, err error) []meta.Inode {
		if err == nil {
			return []meta.Inode{st}
		}
		if !errors.Is(err, fault.NotExist) {
			statErr = err
		}
		return nil
	}

	if c.ino != 0 {
		subjects = existing(v.Stat(c.ino))
	}
	for _, n := range c.names {
		subjects = append(subjects, existing(v.Lookup(n.Dir, n.Name))...)
		dirs = append(dirs, existing(v.Stat(n.Dir))...)
	}
	return subjects, dirs, statErr
}

// fenceVerdict is the answer of a fence to a change of a covered process.
type fenceVerdict struct {
	refused         bool
	unprotectedInos []meta.Ino // the change's inodes further down that others have not changed
}

// evaluate returns the verdict of f on a change, assuming that f covers its process. It reads the newest state.
func (set *fenceSet) evaluate(f *lostLockFence, change fencedChange) (verdict fenceVerdict, err error) {
	if change.onlyOpens && change.ino == f.ino { // the program may want to read, or to ask for the lock
		return verdict, nil
	}

	err = set.mount.Newest(func(v meta.View) error {
		subjects, dirs, err := change.inodes(v)
		// A change is exempt if it creates a file exclusively, or if it concerns only files that were created so.
		exempt := change.createsExclusively ||
			(len(subjects) > 0 && !slices.ContainsFunc(subjects, func(st meta.Inode) bool {
				_, created := set.lookupFact(f, factCreated, uint64(st.Ino))
				return !created
			}))

		for _, st := range append(subjects, dirs...) {
			inside, below, failed := locateInTree(v, st, f.lockedDir)
			err = cmp.Or(err, failed)
			if inside || (below && set.changedByOthers(f, st)) {
				verdict.refused = !exempt
			} else if below {
				verdict.unprotectedInos = append(verdict.unprotectedInos, st.Ino)
			}
		}
		return err
	})
	return verdict, err
}

// locateInTree reports where st lies. inside says that it is the directory lockedDir or one of its files. below says
// that it lies anywhere in that tree.
func locateInTree(v meta.View, st meta.Inode, lockedDir meta.Ino) (inside, below bool, err error) {
	names := []meta.NameInDir{{Dir: st.FirstDir()}}
	switch {
	case st.Nlink == 0 || lockedDir == 0:
		return false, false, nil
	case st.Type == meta.Dir:
		names[0].Dir = st.Ino
	case st.Nlink > 1:
		names, _, err = v.Names(st.Ino)
	}

	for _, n := range names {
		dir := n.Dir
		for ; err == nil && dir != lockedDir && dir != meta.Root && dir != 0 && !dir.InSnapshot(); dir = st.Parent {
			st, err = v.Stat(dir)
		}
		inside = inside || n.Dir == lockedDir
		below = below || dir == lockedDir
	}
	return inside, below, err
}

// changedByOthers reports whether a process that f does not cover has changed st since the loss of the lock.
func (set *fenceSet) changedByOthers(f *lostLockFence, st meta.Inode) bool {
	ctime, changedByCovered := set.lookupFact(f, factChanged, uint64(st.Ino))
	_, writtenHere := set.lookupFact(f, factSession, st.Writer)
	written := st.Type == meta.File && st.DataGen > f.lockHeldUntil.index

	switch {
	case changedByCovered && st.Type == meta.File: // only a write of another mount counts after its own
		return written && !writtenHere && st.Writer != 0 && st.Writer != set.mount.Session()
	case changedByCovered: // any further change of the directory has moved its ctime
		return st.Ctime != meta.Time(ctime)
	case written:
		return true
	case st.Type == meta.File && st.Ctime == st.Mtime && st.Btime <= f.lockHeldUntil.time:
		// A write from before the loss has set the ctime, so the attributes have not changed since.
		return false
	}
	// The index alone proves nothing, because reads and delegations change it too.
	return st.Changed > f.lockHeldUntil.index && st.Ctime > f.lockHeldUntil.time
}

// noteChanged records that a covered process has changed inos, so that changedByOthers does not count these changes.
func (set *fenceSet) noteChanged(f *lostLockFence, inos []meta.Ino) {
	set.setFact(f, factSession, set.mount.Session(), 0)
	for _, ino := range inos {
		_ = set.mount.Newest(func(v meta.View) error { // without that fact, the next change is refused
			st, err := v.Stat(ino)
			if err == nil {
				set.setFact(f, factChanged, uint64(ino), uint64(st.Ctime))
			}
			return err
		})
	}
}

// fencePermits has the fences that cover the maker of a change and permit it, each with its
// fenceVerdict.unprotectedInos.
type fencePermits map[*lostLockFence][]meta.Ino

// check returns fault.Ended if a fence refuses the change of a thread. Otherwise it returns the permits, which the
// caller passes to recordChange once the change is made.
func (set *fenceSet) check(
	ctx context.Context, thread uint32, change fencedChange,
) (permits fencePermits, err error) {
	for _, f := range set.list() {
		verdict, err := set.evaluate(f, change)
		switch {
		// The fence has nothing to refuse or to record, so it need not find out whether it covers the thread.
		case err == nil && !verdict.refused && !change.createsExclusively && len(verdict.unprotectedInos) == 0:
		case !set.covers(f, thread):
			if change.isChange() {
				set.forgetChanged(f, verdict.unprotectedInos)
			}
		case err != nil:
			return nil, err
		case verdict.refused:
			clock.Sleep(ctx, closeSettleDelay) // the program may just have closed the descriptor
			if covering := set.coveringProcess(f, thread, false); covering != 0 {
				f.reportOnce.Do(func() { set.reportRefusal(f, covering) })
				return nil, fault.New("vfs", fault.Ended, "the process has lost its lock on inode %d", f.ino)
			}
		case permits == nil:
			permits = fencePermits{f: verdict.unprotectedInos}
		default:
			permits[f] = verdict.unprotectedInos
		}
	}

	return permits, nil
}

// createdBy returns the inode that op has created, or 0.
func createdBy(op meta.Op, res meta.Result) meta.Ino {
	if _, creates := op.(meta.Create); creates {
		return res.Inode.Ino
	}
	return 0
}

// recordChange records a permitted change in the facts of its fences. created is the inode that it has created, or 0.
func (set *fenceSet) recordChange(permits fencePermits, change fencedChange, created meta.Ino) {
	for f, inos := range permits {
		if created != 0 && change.createsExclusively {
			set.setFact(f, factCreated, uint64(created), 0)
		} else if created != 0 {
			inos = append(inos, created)
		}
		set.noteChanged(f, inos)
	}
}

// admit returns nil if the caller may make a change that needs no op of its own, and records that change.
func (set *fenceSet) admit(ctx context.Context, change fencedChange) error {
	return set.admitFor(ctx, set.mount.Thread(ctx), change)
}

// admitFor is admit for the given thread. No fence covers thread 0.
func (set *fenceSet) admitFor(ctx context.Context, thread uint32, change fencedChange) error {
	if !set.inUse.Load() || thread == 0 {
		return nil
	}
	if err := set.manager.awaitConfirmed(ctx); err != nil {
		return err
	}

	permits, err := set.check(ctx, thread, change)
	if change.isChange() {
		set.recordChange(permits, change, 0)
	}
	return err
}
