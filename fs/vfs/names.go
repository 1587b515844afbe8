package vfs

import (
	"context"
	"errors"
	"slices"

	"dfs/fs/coherence"
	"dfs/fs/history/trash/origin"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// Lookup returns the inode that has the given name in dir. The kernel may cache the name and the attributes for
// different times. A missing name is not an error: the result then has the inode number 0.
func (f *FS) Lookup(ctx context.Context, dir meta.Ino, name string, refs KernelRefs) (Entry, error) {
	defer f.coherence.Hold(false, dir)()
	return f.lookup(ctx, dir, name, refs)
}

// lookup is Lookup for a caller that has already called Coherence.Hold.
func (f *FS) lookup(ctx context.Context, dir meta.Ino, name string, refs KernelRefs) (Entry, error) {
	for try := 0; ; try++ {
		var st meta.Inode
		lease := f.coherence.LeaseNumber()
		cacheUntil, err := f.readWithDeadline(ctx, coherence.Entry(dir, name), func(v meta.View) (err error) {
			st, err = v.Lookup(dir, name)
			return err
		})

		// The name may lead to the snapshots of a removed directory. No invalidation would announce a change of that.
		if meta.IsRemovedSnapshotsName(dir, name) {
			cacheUntil = 0
		}
		if errors.Is(err, fault.NotExist) {
			return Entry{EntryUntil: cacheUntil}, nil
		}
		if err != nil {
			return Entry{}, err
		}

		// While f.stat waits, the mount may lose its lease and miss a change of the name. So if the lease is no longer
		// the same afterwards, the kernel must not cache the name.
		a, err := f.stat(ctx, st.Ino, refs, nil)
		if f.coherence.LeaseNumber() != lease {
			cacheUntil = 0
		}
		if err == nil {
			return Entry{Inode: a.Inode, EntryUntil: cacheUntil, AttrUntil: a.Until}, nil
		}
		// fault.Stale means that the inode was removed after the first read: look the name up again.
		if !errors.Is(err, fault.Stale) || try == triesMax {
			return Entry{}, err
		}
	}
}

// entryForNewInode returns the reply to a request that has created the inode st. The caller has already added the inode
// to its KernelRefs. The kernel may cache the name and the attributes if no other mount is changing them.
//
// The kernel accepts the attributes of this reply even if a notify has overtaken it. That cannot happen while the
// kernel does not know the inode, because the notify is then repeated. So the attributes are not cached if the inode
// may ever have had another name. Its ctime tells, because every link and rename sets it.
func (f *FS) entryForNewInode(dir meta.Ino, name string, st meta.Inode) Entry {
	e := f.entryForNewName(dir, name, st)
	if e.EntryUntil == 0 {
		return e
	}

	until, err := f.readWithDeadline(noWait, coherence.Attr(st.Ino), func(v meta.View) (err error) {
		st, err = v.Stat(st.Ino)
		return err
	})
	if err == nil {
		e.Inode = st
		if st.Ctime == st.Btime && (st.Type == meta.Dir || st.Nlink == 1) {
			e.AttrUntil = until
		}
	}
	return e
}

// entryForNewName returns the entry of a name that this mount has just created for an existing inode. The kernel must
// not cache the attributes. It may cache the name if no other mount is changing it.
func (f *FS) entryForNewName(dir meta.Ino, name string, st meta.Inode) Entry {
	e := Entry{Inode: st}
	obj := coherence.Entry(dir, name)
	if !f.coherence.IsClean(obj) {
		return e
	}
	// The caller has added the inode to its KernelRefs, so waiting for a release could deadlock (see FS.stat).
	until, err := f.readWithDeadline(noWait, obj, func(v meta.View) error {
		current, err := v.Lookup(dir, name)
		if err == nil && current.Ino != st.Ino {
			return fault.Conflict
		}
		return err
	})
	if err == nil {
		e.EntryUntil = until
	}
	return e
}

// Create creates a regular file and opens it. If the name exists and mode.Excl is set, Create returns fault.Exist.
//
// If the name exists and mode.Excl is not set, the kernel has not checked the caller's permissions for that file. So
// Create opens the file only if it is a regular file, the caller owns it, and the mode bits allow the open. Otherwise
// Create returns fault.Stale, which makes the kernel look up the name again and do its own check.
func (f *FS) Create(
	ctx context.Context, caller Caller, dir meta.Ino, name string, perm uint32, mode OpenMode, refs KernelRefs,
) (Entry, OpenResult, error) {
	if name == meta.Nameless {
		return Entry{}, OpenResult{}, fault.New("vfs create", fault.Invalid, "%q", name)
	}

	defer f.coherence.Hold(true, dir)()
	if err := f.beginOpen(ctx, mode); err != nil {
		return Entry{}, OpenResult{}, err
	}
	defer f.endOpen(mode)

	if err := f.flushBeforeNameChange(ctx, nameChange{dirs: []meta.Ino{dir}}); err != nil {
		return Entry{}, OpenResult{}, err
	}

	for try := 0; ; try++ {
		// Another mount may recall the new file before the op returns its inode number.
		f.delegationEnds.beginCreate()
		res, err := f.locks.ApplyCreate(ctx, mode.Excl, meta.Create{
			Dir:      dir,
			Name:     name,
			Type:     meta.File,
			Mode:     perm,
			UID:      caller.UID,
			GID:      caller.GID,
			Umask:    caller.Umask,
			Time:     f.now(),
			Delegate: true,
		})
		if err == nil {
			opened := f.openNew(res.Inode, name, mode, refs)
			f.removalTracker.NoteWriteOpen(threadOf(ctx), uint64(opened.Handle), res.Inode.Ino, dir, true)
			return f.entryForNewInode(dir, name, res.Inode), opened, nil
		}

		f.delegationEnds.endCreate(0)
		if mode.Excl || !errors.Is(err, fault.Exist) {
			return Entry{}, OpenResult{}, err
		}
		e, o, err := f.openExisting(ctx, caller, dir, name, mode, refs)
		// fault.NotExist means that the name was removed meanwhile: try to create it again.
		if !errors.Is(err, fault.NotExist) || try == triesMax {
			return e, o, err
		}
	}
}

// Tmpfile creates a regular file without a name in dir and opens it. The file is deleted after its last close, unless
// Link has given it a name.
func (f *FS) Tmpfile(
	ctx context.Context, c Caller, dir meta.Ino, perm uint32, m OpenMode, refs KernelRefs,
) (Entry, OpenResult, error) {
	if err := f.beginOpen(ctx, m); err != nil {
		return Entry{}, OpenResult{}, err
	}
	defer f.endOpen(m)

	f.delegationEnds.beginCreate()
	res, err := f.locks.Apply(ctx, meta.Create{
		Dir:      dir,
		Name:     meta.Nameless,
		Type:     meta.File,
		Mode:     perm,
		UID:      c.UID,
		GID:      c.GID,
		Umask:    c.Umask,
		Time:     f.now(),
		Delegate: true,
	})
	if err != nil {
		f.delegationEnds.endCreate(0)
		return Entry{}, OpenResult{}, err
	}
	return Entry{Inode: res.Inode}, f.openNew(res.Inode, meta.Nameless, m, refs), nil
}

// openNew opens a file that this mount has just created. The caller has called delegationEndQueue.beginCreate before
// the creation, and openNew makes the matching call of endCreate.
func (f *FS) openNew(st meta.Inode, name string, m OpenMode, refs KernelRefs) OpenResult {
	addRef(refs, st.Ino)
	n := f.files.pin(st.Ino)
	if name != meta.Nameless {
		f.rememberName(n, st, name)
	}
	f.quotaAccount.inheritQuotas(n, st)

	recalled := f.delegationEnds.endCreate(st.Ino)
	n.mu.Lock()

	// If a recall has overtaken the answer, the delegation in st has already ended.
	if st.DelegatedTo != 0 && st.DelegatedTo == f.session.Load() && !recalled {
		n.file.Delegate(0)
	}
	n.createdInode = &st
	n.creatorHasOpen.Store(true)
	n.mu.Unlock()
	return f.createHandle(n, m)
}

// openExisting handles a Create whose name exists: it opens the existing file. It adds the inode to refs only after the
// open, which may wait for a release, as every truncation does (see FS.stat).
func (f *FS) openExisting(
	ctx context.Context, caller Caller, dir meta.Ino, name string, mode OpenMode, refs KernelRefs,
) (Entry, OpenResult, error) {
	lease := f.coherence.LeaseNumber()
	e, err := f.lookup(ctx, dir, name, nil)
	if err != nil {
		return Entry{}, OpenResult{}, err
	}

	switch {
	case e.Inode.Ino == 0:
		return Entry{}, OpenResult{}, fault.New("vfs create", fault.NotExist, "%q", name)
	case e.Inode.Type == meta.Dir:
		return Entry{}, OpenResult{}, fault.New("vfs create", fault.IsDir, "%q", name)
	case e.Inode.Type != meta.File || !ownerMayOpen(caller, e.Inode, mode):
		return Entry{}, OpenResult{}, fault.New("vfs create", fault.Stale, "%q has been made by somebody else", name)
	}

	opened, err := f.Open(ctx, e.Inode.Ino, mode)
	if err != nil {
		return Entry{}, OpenResult{}, err
	}

	a, err := f.stat(ctx, e.Inode.Ino, refs, nil)
	if err != nil {
		f.Release(opened.Handle)
		return Entry{}, OpenResult{}, err
	}

	// As in lookup, a new lease means that a change of the name may have been missed.
	if f.coherence.LeaseNumber() != lease {
		e.EntryUntil = 0
	}
	return Entry{Inode: a.Inode, EntryUntil: e.EntryUntil}, opened, nil
}

// ownerMayOpen reports whether c is the owner of st and may open it in the mode m. The rights of other users depend on
// groups, ACLs and capabilities, so only the kernel can check them.
func ownerMayOpen(c Caller, st meta.Inode, m OpenMode) bool {
	want := uint32(0)
	if m.Read {
		want |= 0o400
	}
	if m.Write || m.Trunc {
		want |= 0o200
	}
	return c.UID == st.UID && st.Mode&want == want
}

// Mkdir creates a directory. It may fail with fault.Exist.
func (f *FS) Mkdir(
	ctx context.Context, c Caller, dir meta.Ino, name string, perm uint32, refs KernelRefs,
) (Entry, error) {
	return f.createInode(ctx, meta.Create{
		Dir:      dir,
		Name:     name,
		Type:     meta.Dir,
		Mode:     perm,
		UID:      c.UID,
		GID:      c.GID,
		Umask:    c.Umask,
		Delegate: f.delegations != nil,
	}, refs)
}

// Mknod creates a file of any type except Dir and Symlink. It may fail with fault.Exist.
func (f *FS) Mknod(
	ctx context.Context, c Caller, dir meta.Ino, name string, t meta.InodeType, perm, rdev uint32, refs KernelRefs,
) (Entry, error) {
	return f.createInode(ctx, meta.Create{
		Dir:   dir,
		Name:  name,
		Type:  t,
		Mode:  perm,
		UID:   c.UID,
		GID:   c.GID,
		Umask: c.Umask,
		Rdev:  rdev,
	}, refs)
}

// Symlink creates a symbolic link. It may fail with fault.Exist or NameTooLong.
func (f *FS) Symlink(ctx context.Context, c Caller, dir meta.Ino, name, target string, refs KernelRefs) (Entry, error) {
	if target == "" || len(target) > meta.TargetMax {
		return Entry{}, fault.New("vfs symlink", fault.NameTooLong, "target of %d bytes", len(target))
	}
	return f.createInode(ctx, meta.Create{
		Dir:    dir,
		Name:   name,
		Type:   meta.Symlink,
		Mode:   0o777,
		UID:    c.UID,
		GID:    c.GID,
		Target: target,
	}, refs)
}

// createInode applies op, and returns the entry of the new inode, which has a reference in refs.
func (f *FS) createInode(ctx context.Context, op meta.Create, refs KernelRefs) (Entry, error) {
	defer f.coherence.Hold(true, op.Dir)()
	if err := f.flushBeforeNameChange(ctx, nameChange{dirs: []meta.Ino{op.Dir}}); err != nil {
		return Entry{}, err
	}

	op.Time = f.now()
	res, err := f.locks.Apply(ctx, op)
	if err != nil {
		return Entry{}, err
	}
	addRef(refs, res.Inode.Ino)
	return f.entryForNewInode(op.Dir, op.Name, res.Inode), nil
}

// Readlink returns the target of a symbolic link. For other files it returns fault.Invalid.
func (f *FS) Readlink(ctx context.Context, ino meta.Ino) (string, error) {
	a, err := f.Getattr(ctx, ino)
	if err != nil {
		return "", err
	}
	if a.Inode.Type != meta.Symlink {
		return "", fault.New("vfs readlink", fault.Invalid, "inode %d is no symbolic link", ino)
	}
	f.atimes.noteRead(&a.Inode)
	return a.Inode.Target, nil
}

// Link gives ino another name. It may fail with fault.Exist, IsDir or TooManyLinks.
func (f *FS) Link(ctx context.Context, ino, dir meta.Ino, name string, refs KernelRefs) (Entry, error) {
	defer f.coherence.Hold(true, dir)()
	if err := f.quotaAccount.flushBeforeCrossing(ctx, ino, dir); err != nil {
		return Entry{}, err
	}

	if err := f.flushBeforeLink(ctx, ino); err != nil {
		return Entry{}, err
	}
	if err := f.flushBeforeNameChange(ctx, nameChange{dirs: []meta.Ino{dir}, named: []meta.Ino{ino}}); err != nil {
		return Entry{}, err
	}

	addRef(refs, ino)
	res, err := f.locks.Apply(ctx, meta.Link{Ino: ino, Dir: dir, Name: name, Time: f.now()})
	if err != nil {
		dropRef(refs, ino)
		return Entry{}, err
	}

	f.quotaAccount.forgetNameless(ino)
	lease := f.coherence.LeaseNumber()
	e := f.entryForNewName(dir, name, res.Inode)
	a, err := f.overlayAttrs(ctx, Attr{Inode: e.Inode}, res.Index) // may wait
	e.Inode = a.Inode
	// An error only means that the wait in f.overlayAttrs was interrupted. The link exists, so Link still succeeds.
	if f.coherence.LeaseNumber() != lease || err != nil {
		e.EntryUntil = 0
	}
	return e, nil
}

// Unlink removes the name of a file. It may fail with fault.NotExist or IsDir.
func (f *FS) Unlink(ctx context.Context, dir meta.Ino, name string) (err error) {
	defer f.quotaAccount.unloggedChanges.Add(1)
	defer f.coherence.Hold(true, dir)()
	if err := f.flushBeforeNameChange(ctx, nameChange{dirs: []meta.Ino{dir}, isRemoval: true}); err != nil {
		return err
	}

	removal, done := f.beginRemoval(ctx, origin.RemovedName{Dir: dir, Ino: func() meta.Ino {
		return f.inoOf(dir, name)
	}})
	op := meta.Unlink{Dir: dir, Name: name, Time: f.now(), Origin: removal, By: f.actorOf(ctx)}
	f.removalsInFlight.Add(1)
	defer f.removalsInFlight.Add(-1)
	res, err := f.locks.ApplyUnlink(ctx, op)
	if err == nil && res.Inode.Nlink == 0 {
		f.noteRemovedHere(res.Inode.Ino)
		f.unlinks.total.Add(1)
	}

	done(err)
	return err
}

// Rmdir removes an empty directory. It may fail with fault.NotExist, NotDir or NotEmpty.
func (f *FS) Rmdir(ctx context.Context, dir meta.Ino, name string) error {
	// The kernel has also locked the directory that is removed, so Hold needs its inode. The op reports errors.
	var st meta.Inode
	_ = f.awaitNewest(ctx, func(v meta.View) (err error) {
		st, err = v.Lookup(dir, name)
		return err
	})

	defer f.coherence.Hold(true, appendIfDir([]meta.Ino{dir}, st)...)()
	change := nameChange{dirs: []meta.Ino{dir}, removed: st.Ino, isRemoval: true}
	if err := f.flushBeforeNameChange(ctx, change); err != nil {
		return err
	}

	removal, done := f.beginRemoval(ctx, origin.RemovedName{Dir: dir, IsDir: true, Ino: func() meta.Ino {
		return st.Ino
	}})
	op := meta.Rmdir{Dir: dir, Name: name, Time: f.now(), Origin: removal, By: f.actorOf(ctx)}
	_, err := f.locks.Apply(ctx, op)
	done(err)
	if err == nil {
		f.writers.forgetDir(st.Ino)
	}
	if errors.Is(err, fault.NotEmpty) {
		f.removalTracker.NoteNotEmpty(threadOf(ctx), st.Ino)
	}
	return err
}

// Rename moves a name, with the rules and flags of meta.Rename. If the rename replaces a file, Rename first flushes the
// moved file. So after a power cut the name has either the old or the new content.
func (f *FS) Rename(
	ctx context.Context, oldDir meta.Ino, oldName string, newDir meta.Ino, newName string, flags uint32,
) error {
	return f.rename(ctx, meta.Rename{OldDir: oldDir, OldName: oldName, NewDir: newDir, NewName: newName, Flags: flags})
}

// RenameAs is Rename for a known caller. With meta.RenameWhiteout it leaves a whiteout of the caller under the old
// name.
func (f *FS) RenameAs(
	ctx context.Context, c Caller, oldDir meta.Ino, oldName string, newDir meta.Ino, newName string, flags uint32,
) error {
	return f.rename(ctx, meta.Rename{
		OldDir:  oldDir,
		OldName: oldName,
		NewDir:  newDir,
		NewName: newName,
		Flags:   flags,
		UID:     c.UID,
		GID:     c.GID,
	})
}

// rename implements Rename and RenameAs.
func (f *FS) rename(ctx context.Context, op meta.Rename) error {
	// This look-up may see an unreleased state. That is harmless, because it only decides which directories are
	// reported to fs/coherence as locked by the kernel (Hold), and whether to sync. The op checks the names again.
	lockedDirs := []meta.Ino{op.OldDir}
	if op.NewDir != op.OldDir {
		lockedDirs = append(lockedDirs, op.NewDir)
	}

	var source, target meta.Inode
	_ = f.awaitNewest(ctx, func(v meta.View) (err error) {
		if source, err = v.Lookup(op.OldDir, op.OldName); err == nil {
			target, err = v.Lookup(op.NewDir, op.NewName)
		}
		return err
	})

	lockedDirs = appendIfDir(appendIfDir(lockedDirs, source), target)
	defer f.coherence.Hold(true, lockedDirs...)()
	if err := f.Writable(); err != nil {
		return err
	}

	if op.OldDir != op.NewDir {
		if err := f.quotaAccount.flushBeforeCrossing(ctx, source.Ino, op.NewDir); err != nil {
			return err
		}
	}

	change := nameChange{dirs: []meta.Ino{op.OldDir, op.NewDir}, named: []meta.Ino{source.Ino}, removed: target.Ino}
	if op.Flags&meta.RenameExchange != 0 {
		change.named = append(change.named, target.Ino)
	}
	if target.Ino != 0 {
		err := f.flushBeforeReplace(ctx, source)
		if err == nil && op.Flags&meta.RenameExchange != 0 {
			err = f.flushBeforeReplace(ctx, target)
		}
		if err != nil {
			return err
		}
	}

	if err := f.flushBeforeNameChange(ctx, change); err != nil {
		return err
	}

	op.Time = f.now()
	op.By = f.actorOf(ctx)
	f.removalsInFlight.Add(1)
	defer f.removalsInFlight.Add(-1)
	_, err := f.locks.Apply(ctx, op)

	// The rename has removed the last name of the target, unless both names are of one file or were exchanged.
	if err == nil && target.Nlink == 1 && target.Ino != source.Ino && op.Flags&meta.RenameExchange == 0 {
		f.noteRemovedHere(target.Ino)
	}
	return err
}

// appendIfDir appends st's inode number to the list if st is a directory. The list has the directories that the kernel
// has locked for a request. Besides the parent directories, the kernel locks a directory that is being moved or
// removed.
func appendIfDir(lockedDirs []meta.Ino, st meta.Inode) []meta.Ino {
	if st.Type != meta.Dir || slices.Contains(lockedDirs, st.Ino) {
		return lockedDirs
	}
	return append(lockedDirs, st.Ino)
}
