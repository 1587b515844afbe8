package vfs

import (
	"cmp"
	"context"
	"errors"
	"time"

	"dfs/cluster/fault"
	"dfs/fs/coherence"
	"dfs/fs/meta"
)

// Listed is one entry of a listing. If Full is true, the kernel may use the attributes in Entry. Otherwise only the
// name, the inode number and the type are known.
type Listed struct {
	Name   string
	Cursor meta.Cursor // continues the listing after this entry
	Full   bool
	Entry
}

// Opendir opens a directory. It may fail with fault.NotDir or Stale.
func (f *FS) Opendir(ctx context.Context, ino meta.Ino) (Handle, error) {
	a, err := f.Getattr(ctx, ino)
	if err != nil {
		return 0, err
	}
	if a.Inode.Type != meta.Dir {
		return 0, fault.New("vfs opendir", fault.NotDir, "inode %d", ino)
	}
	return f.newHandle(&handle{dir: ino}), nil
}

// Readdir returns up to max entries of an open directory after the given one, without "." and "..". At the end it
// returns none. If attributes are requested, it adds those that are known without waiting. So it leaves out the
// attributes of files that are delegated to another mount, or that have an unreleased change. Entries that are Full
// have a reference in refs.
func (f *FS) Readdir(
	ctx context.Context, id Handle, after meta.Cursor, max int, attributes bool, refs Refs,
) ([]Listed, error) {
	h, err := f.handle(id)
	if err != nil {
		return nil, err
	}
	ino := h.dir
	defer f.coh.Hold(false, ino)()
	var ds []meta.Dentry
	var st meta.Inode
	var at uint64
	names := coherence.List(ino)
	if after != 0 {
		names = coherence.Rest(ino, h.listed.Load())
	}
	lease := f.coh.Lease()
	until, err := f.read(ctx, names, func(v meta.View) (err error) {
		at = v.Index()
		if st, err = v.Stat(ino); err != nil {
			return err
		}
		ds, err = v.List(ino, after, max)
		return err
	})
	if err != nil {
		return nil, asStale(err)
	}
	h.listed.Store(at)
	f.noteAccess(&st)
	out := make([]Listed, len(ds))
	for i, d := range ds {
		out[i] = Listed{Name: d.Name, Cursor: d.Cursor, Entry: Entry{Inode: d.Inode}}
	}
	if attributes {
		f.addAttributes(ino, out, until, lease, refs)
	}
	return out, nil
}

// addAttributes adds attributes to the entries where possible, and then sets Full.
//
// The listing may come from an old state. So the attributes are read again from the newest state, after the inodes are
// counted in refs. Once an inode is counted, the kernel will be told of its later changes.
//
// The newest state may have changes that are not released yet, and must not be shown. So an inode's attributes are used
// only if it has no such change, both before and after the read. The first check is needed for a change that this mount
// acknowledged while the kernel did not know the inode, and applied only afterwards. Finally, the lease must still be
// the one under which the names were read.
func (f *FS) addAttributes(dir meta.Ino, ls []Listed, until time.Duration, lease uint64, refs Refs) {
	clean := func(l *Listed) bool {
		return f.coh.Clean(coherence.Attr(l.Inode.Ino)) && f.coh.Clean(coherence.Entry(dir, l.Name))
	}
	before, mergeCount := make([]bool, len(ls)), make([]uint64, len(ls))
	for i := range ls {
		add(refs, ls[i].Inode.Ino)
		before[i], mergeCount[i] = clean(&ls[i]), f.merged.of(ls[i].Inode.Ino)
	}
	err := f.newest(func(v meta.View) error {
		for i := range ls {
			st, err := v.Lookup(dir, ls[i].Name)
			if err != nil && !errors.Is(err, fault.NotExist) {
				return err
			}
			if err != nil || st.Ino != ls[i].Inode.Ino {
				continue
			}
			if st.Blocks, err = f.blocksOf(v, st); err != nil {
				return err
			}
			a, known := f.tryOverlay(Attr{st, until}, v.Index())
			ls[i].Full = !f.delegatedElsewhere(st) && known
			ls[i].Entry = Entry{Inode: a.Inode, EntryUntil: until, AttrUntil: a.Until}
		}
		return nil
	})
	ok := err == nil && f.coh.Clean(coherence.List(dir)) && f.coh.Lease() == lease
	for i := range ls {
		l := &ls[i]
		l.Full = l.Full && ok && before[i] && clean(l) && mergeCount[i] == f.merged.of(l.Inode.Ino)
		if !l.Full {
			drop(refs, l.Inode.Ino)
			l.Entry = Entry{Inode: l.Inode.Bare()}
		}
	}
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

// Shown returns the number that programs see for ino: see meta.Inode.Shown.
func (f *FS) Shown(ctx context.Context, ino meta.Ino) uint64 {
	if ino.InSnapshot() {
		if a, err := f.Getattr(ctx, ino); err == nil {
			return a.Inode.Shown()
		}
	}
	return uint64(ino)
}

// Fsyncdir returns when all earlier changes are in the synced log. If changes of the directory were refused since the
// last Fsyncdir, it returns an error once.
func (f *FS) Fsyncdir(ctx context.Context, id Handle) error {
	if f.delegations == nil {
		return nil // every operation waited for the log
	}
	err := f.delegations.WaitLogged(ctx)
	h, bad := f.handle(id)
	if bad != nil {
		return bad
	}
	return cmp.Or(f.refusals.take(h.dir), err)
}
