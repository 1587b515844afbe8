package vfs

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"dfs/fs/coherence"
	"dfs/fs/meta"
	"dfs/fs/vfs/locking"
	"dfs/fs/vfs/loss"
	"dfs/net/fault"
)

// ListedEntry is one entry of a listing. If Full is true, the kernel may use the attributes in Entry. Otherwise only
// the name, the inode number and the type are known.
type ListedEntry struct {
	Name   string
	Cursor meta.DirCursor // continues the listing after this entry
	Full   bool
	Entry
}

// Opendir opens a directory. It may fail with fault.NotDir or Stale.
func (f *FS) Opendir(ctx context.Context, ino meta.Ino) (Handle, error) {
	d, err := f.OpendirCached(ctx, ino, nil)
	return d.Handle, err
}

// OpenedDir is the result of OpendirCached.
type OpenedDir struct {
	Handle    Handle
	UseCache  bool // the handle may read and fill the kernel's cache of the listing
	KeepCache bool // the kernel may keep the listing that it has
}

// OpendirCached is Opendir for a kernel that can cache listings. If claim is nil, the handle does not use that cache.
func (f *FS) OpendirCached(ctx context.Context, ino meta.Ino, claim *coherence.ListingHandle) (d OpenedDir, err error) {
	lease := f.coherence.LeaseNumber()
	a, err := f.Getattr(ctx, ino)
	if err != nil {
		return d, err
	}

	st := &a.Inode
	if st.Type != meta.Dir {
		return d, fault.New("vfs opendir", fault.NotDir, "inode %d", ino)
	}

	h := newDirHandle(ino, f.callerOf(ctx, 0))
	d.Handle = f.files.newHandle(h)
	f.locks.OpenDir(d.Handle, &h.locks)
	f.removalTracker.NoteDirOpen(threadOf(ctx), uint64(d.Handle), ino, st.Size == 0)
	if claim != nil && !ino.InSnapshot() { // snapshots come and go without a notify for each of their directories
		d.UseCache, d.KeepCache = claim.Open(coherence.DirVersion{
			Mtime:   st.Mtime,
			Ctime:   st.Ctime,
			Entries: st.Size,
			Parent:  st.Parent,
			Lease:   lease,
		}, f.opts.Boot(), a.Until)
	}
	return d, nil
}

// newDirHandle returns the state of an open of dir by the process opener. It does not register the handle.
func newDirHandle(dir meta.Ino, opener uint32) *openHandle {
	h := &openHandle{dir: dir, mode: OpenMode{PID: opener}}
	h.locks = locking.OpenFile{Ino: dir, IsDir: true, Opener: opener, Health: &h.lossErrors}
	return h
}

// Readdir returns up to max entries of an open directory after the given one, without "." and "..". At the end it
// returns none. If attributes are requested, it adds those that are known without waiting. So it leaves out the
// attributes of files that are delegated to another mount, or that have an unreleased change. Entries that are Full
// have a reference in refs.
func (f *FS) Readdir(
	ctx context.Context, id Handle, after meta.DirCursor, max int, attributes bool, refs KernelRefs,
) ([]ListedEntry, error) {
	h, err := f.files.handle(id)
	if err != nil {
		return nil, err
	}

	ino := h.dir
	var entries []meta.Dentry
	var st meta.Inode
	var viewIndex uint64
	names := coherence.List(ino)
	if after != 0 {
		names = coherence.ListRest(ino, h.listedIndex.Load())
	}

	lease := f.coherence.LeaseNumber()
	until, err := f.readWithDeadline(ctx, names, func(v meta.View) (err error) {
		viewIndex = v.Index()
		if st, err = v.Stat(ino); err != nil {
			return err
		}
		entries, err = v.ListBare(ino, after, max)
		return err
	})
	if err != nil {
		return nil, asStale(err)
	}

	h.listedIndex.Store(viewIndex)
	f.atimes.noteRead(&st)

	out := make([]ListedEntry, len(entries))
	for i, d := range entries {
		out[i] = ListedEntry{Name: d.Name, Cursor: d.Cursor, Entry: Entry{Inode: d.Inode}}
	}
	if attributes && len(out) > 0 {
		f.addAttributes(&st, out, until, lease, refs)
	}
	return out, nil
}

// addAttributes adds attributes to the entries where possible, and then sets Full. dir is the directory as it was
// listed.
//
// The listing may come from an old state. So the attributes are read from the newest state, after the inodes are
// counted in refs. Once an inode is counted, the kernel will be told of its later changes.
//
// The newest state may have changes that are not released yet, and must not be shown. So an inode's attributes are used
// only if it has no such change, both before and after the read. The first check is needed for a change that this mount
// acknowledged while the kernel did not know the inode, and applied only afterwards. Finally, the lease must still be
// the one under which the names were read.
func (f *FS) addAttributes(dir *meta.Inode, entries []ListedEntry, until time.Duration, lease uint64, refs KernelRefs) {
	isClean := func(l *ListedEntry) bool { return f.coherence.IsClean(coherence.Attr(l.Inode.Ino)) }
	cleanBefore := make([]bool, len(entries))
	mergeCount := make([]uint64, len(entries))
	for i := range entries {
		addRef(refs, entries[i].Inode.Ino)
		cleanBefore[i] = isClean(&entries[i])
		mergeCount[i] = f.mergeCounts.count(entries[i].Inode.Ino)
	}

	names := coherence.List(dir.Ino)
	ok := f.coherence.IsClean(names)
	err := f.withNewest(func(v meta.View) error {
		return statListed(v, dir, entries, func(l *ListedEntry, st meta.Inode) (err error) {
			st.Blocks, err = f.countBlocks(v, st)
			if err != nil {
				return err
			}
			a, known := f.tryOverlayAttrs(Attr{st, until}, v.Index())
			l.Full = !f.delegatedElsewhere(st) && known
			l.Entry = Entry{Inode: a.Inode, AttrUntil: a.Until}
			return nil
		})
	})

	for i := range entries {
		l := &entries[i]
		// The attributes count only if the inode had no unreleased change, and no commit has left its overlay.
		l.Full = l.Full && cleanBefore[i] && isClean(l) && mergeCount[i] == f.mergeCounts.count(l.Inode.Ino)
	}

	// Ask for the validity again, as late as possible. The daemon may have been frozen meanwhile, and an expiry of all
	// names does not cover a listing that is on its way.
	ok = ok && err == nil && f.coherence.IsClean(names)
	if ok && until > 0 {
		freshUntil, _ := f.readWithDeadline(noWait, names, func(meta.View) error { return nil })
		until = min(until, freshUntil)
	}
	ok = ok && f.coherence.LeaseNumber() == lease

	for i := range entries {
		l := &entries[i]
		l.EntryUntil = until
		l.AttrUntil = min(l.AttrUntil, until)
		l.Full = l.Full && ok

		// The kernel takes no reference for an entry without attributes.
		if !l.Full {
			dropRef(refs, l.Inode.Ino)
			l.Entry = Entry{Inode: l.Inode.Bare()}
		}
	}
}

// statListed calls fn with the inode of each entry whose name still has this inode in v.
func statListed(v meta.View, dir *meta.Inode, entries []ListedEntry, fn func(*ListedEntry, meta.Inode) error) error {
	current, err := v.Stat(dir.Ino)
	if err != nil {
		return err
	}

	// If the directory is unchanged, every name still has its inode, and the look-ups can be skipped.
	if current.Changed == dir.Changed {
		return statAll(v, entries, fn)
	}

	for i := range entries {
		st, err := v.Lookup(dir.Ino, entries[i].Name)
		if err == nil && st.Ino == entries[i].Inode.Ino {
			err = fn(&entries[i], st)
		}
		if err != nil && !errors.Is(err, fault.NotExist) {
			return err
		}
	}
	return nil
}

// statAll calls fn with the inode of each entry, in the order of their numbers, in which they are stored.
func statAll(v meta.View, entries []ListedEntry, fn func(*ListedEntry, meta.Inode) error) (firstErr error) {
	sorted := make([]*ListedEntry, len(entries))
	inos := make([]meta.Ino, len(entries))
	for i := range entries {
		sorted[i] = &entries[i]
	}
	slices.SortFunc(sorted, func(a, b *ListedEntry) int { return cmp.Compare(a.Inode.Ino, b.Inode.Ino) })
	for i, l := range sorted {
		inos[i] = l.Inode.Ino
	}
	err := v.StatEach(inos, func(i int, st meta.Inode) { firstErr = cmp.Or(firstErr, fn(sorted[i], st)) })
	return cmp.Or(err, firstErr)
}

// Parent returns the parent of the directory ino, or ino for the root.
func (f *FS) Parent(ctx context.Context, ino meta.Ino) (meta.Ino, error) {
	a, err := f.Getattr(ctx, ino)
	if err != nil {
		return 0, err
	}
	if a.Inode.Parent == 0 {
		return ino, nil
	}
	return a.Inode.Parent, nil
}

// ShownIno returns the number that programs see for ino: see meta.Inode.ShownIno.
func (f *FS) ShownIno(ctx context.Context, ino meta.Ino) uint64 {
	if ino.InSnapshot() {
		if a, err := f.Getattr(ctx, ino); err == nil {
			return a.Inode.ShownIno()
		}
	}
	return uint64(ino)
}

// Fsyncdir returns when all earlier changes are in the synced log. In write-back trees that includes the closed files.
// If changes of the directory were refused since the last Fsyncdir, it returns an error once.
func (f *FS) Fsyncdir(ctx context.Context, id Handle) error {
	defer f.removalTracker.NoteDirSync(uint64(id))
	h, err := f.files.handle(id)
	if err != nil {
		return err
	}

	if f.delegations != nil { // otherwise every operation has waited for the log
		err = f.logWriteBack(ctx, func(ino meta.Ino) bool { return f.mayBeBelow(ino, h.dir) })
	}
	if err == nil {
		err = f.secureNames(ctx, h.dir)
	}
	return f.losses.Report(loss.SyncDir, h.dir, nil, err)
}
