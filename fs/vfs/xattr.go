package vfs

import (
	"bytes"
	"cmp"
	"context"
	"strings"

	"dfs/fs/acl"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// Extended attributes follow the same coherence rules as other attributes. An inode records whether it has any, so a
// file without them costs only a stat. Each change is an op of its own. If the inode is delegated, this mount applies
// the op locally, without waiting for the log.

// LayoutXattr is the attribute of a directory with its layout, in the words of dfsctl layout. It is not listed, so
// programs that copy a directory with its attributes do not copy it.
const LayoutXattr = meta.ReservedXattrs + "layout"

// Getxattr returns the value of an extended attribute. It returns fault.NotExist if there is no such attribute, and
// fault.Stale if the inode is gone. Other errors are those of meta.CheckXattr.
func (f *FS) Getxattr(ctx context.Context, ino meta.Ino, name string) ([]byte, error) {
	if err := meta.CheckXattr(name); err != nil {
		return nil, err
	}
	if name == meta.PathXattr {
		return f.pathOf(ctx, ino)
	}
	if name == meta.IdentityXattr {
		return f.identityOf(ctx, ino)
	}

	var value []byte
	var xattrErr error
	a, err := f.stat(ctx, ino, nil, func(v meta.View) { value, xattrErr = v.Xattr(ino, name) })
	if err != nil {
		return nil, err
	}
	if meta.IsACL(name) && a.Until == 0 {
		f.coherence.InvalidateAttrs(ino) // the kernel caches ACLs until it is told to drop them
	}

	switch {
	case name == LayoutXattr && a.Inode.Type == meta.Dir:
		return []byte(a.Inode.Layout.String()), nil
	case xattrErr != nil || name != meta.AccessACL:
		return value, xattrErr
	}

	list, err := acl.Parse(value)
	if err != nil {
		return nil, err
	}
	return list.Chmod(a.Inode.Mode).Append(nil), nil // with the uncommitted mode
}

// pathOf returns the value of meta.PathXattr, which is the first path of ino. It returns fault.Stale if the inode has
// no name.
func (f *FS) pathOf(ctx context.Context, ino meta.Ino) ([]byte, error) {
	var paths []string
	var viewErr error
	_, err := f.stat(ctx, ino, nil, func(v meta.View) { paths, viewErr = v.Paths(ino) })
	if err = cmp.Or(err, viewErr); err != nil {
		return nil, err
	}
	if paths[0] == "" {
		return nil, fault.New("path", fault.Stale, "inode %d has no name", ino)
	}
	return []byte(paths[0]), nil
}

// identityOf returns the value of meta.IdentityXattr.
func (f *FS) identityOf(ctx context.Context, ino meta.Ino) ([]byte, error) {
	var root meta.Inode
	var viewErr error
	a, err := f.stat(ctx, ino, nil, func(v meta.View) { root, viewErr = v.Stat(meta.Root) })
	if err = cmp.Or(err, viewErr); err != nil {
		return nil, err
	}
	return a.Inode.Identity(&root), nil
}

// Listxattr returns the names of an inode's extended attributes that c may see. It may fail with fault.Stale.
func (f *FS) Listxattr(ctx context.Context, c Caller, ino meta.Ino) ([]string, error) {
	var names []string
	var viewErr error
	if _, err := f.stat(ctx, ino, nil, func(v meta.View) { names, viewErr = v.Xattrs(ino) }); err != nil ||
		viewErr != nil {
		return nil, cmp.Or(err, viewErr)
	}
	var visible []string
	for _, name := range names {
		if c.UID == 0 || !strings.HasPrefix(name, "trusted.") {
			visible = append(visible, name)
		}
	}
	return visible, nil
}

// Setxattr sets an extended attribute. It sets op.Ino and op.Time. Every mount sees the attribute when it returns.
// Errors are those of meta.SetXattr. The owner of a directory can also set the reserved attribute LayoutXattr.
func (f *FS) Setxattr(ctx context.Context, c Caller, ino meta.Ino, op meta.SetXattr) error {
	if op.Name == LayoutXattr {
		text := strings.TrimSpace(string(op.Value))
		err := f.setLayout(ctx, c, ino, text)
		f.opts.LayoutSet(c, ino, text, err)
		return err
	}
	op.Ino = ino
	op.Time = f.now()
	op.Value = bytes.Clone(op.Value) // the caller may reuse its buffer before the op is sent
	return f.changeXattr(ctx, ino, op.Name, op.Time, op)
}

// Removexattr removes an extended attribute. It returns fault.NotExist if there is none. Other errors are those of
// meta.RemoveXattr.
func (f *FS) Removexattr(ctx context.Context, ino meta.Ino, name string) error {
	if meta.IsACL(name) { // cp removes the default ACL of a copied directory even if there is none
		if a, err := f.Getattr(ctx, ino); err != nil || (a.Inode.Xattrs == 0 && a.Inode.Type != meta.Symlink) {
			return err
		}
	}
	now := f.now()
	return f.changeXattr(ctx, ino, name, now, meta.RemoveXattr{Ino: ino, Name: name, Time: now})
}

// changeXattr applies op, which sets or removes the attribute name of ino at the time now.
func (f *FS) changeXattr(ctx context.Context, ino meta.Ino, name string, now meta.Time, op meta.Op) error {
	if err := f.Writable(); err != nil {
		return err
	}

	defer f.coherence.Hold(true, ino)() // the kernel has locked a directory meanwhile; for files this has no effect
	if err := f.locks.CheckChange(ctx, ino); err != nil {
		return err
	}

	n := f.files.pin(ino)
	defer f.files.unpin(n)
	if set, ok := op.(meta.SetXattr); ok && f.setModeLocally(ctx, n, set) {
		return nil
	}

	if name == meta.AccessACL || name == meta.Capability { // earlier changes of mode and owner must be committed first
		if err := f.commitPendingAttrs(ctx, n); err != nil {
			return err
		}
	}

	if _, err := f.locks.Apply(ctx, op); err != nil {
		return err
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	n.file.NoteCtime(now)
	return nil
}

// setModeLocally reports whether it has carried out op without the log. It can if the file is delegated and has no ACL,
// and op sets an ACL that says no more than a mode, as cp does for every file. The mode then becomes part of the file's
// next commit.
func (f *FS) setModeLocally(ctx context.Context, n *node, op meta.SetXattr) bool {
	if op.Name != meta.AccessACL || op.Flags != 0 {
		return false
	}
	list, err := acl.Parse(op.Value)
	if err != nil || !list.IsTrivial() {
		return false
	}

	st, err := f.localAttrs(ctx, n)
	if err != nil || st.Special&meta.HasAccessACL != 0 {
		return false
	}

	mode := st.Mode&^0o777 | list.Mode()
	if op.KillSetgid {
		mode &^= 0o2000
	}
	return f.setLocally(n, meta.SetAttr{Ino: n.ino, Mask: meta.SetMode, Mode: mode, Time: op.Time})
}

// commitPendingAttrs commits the attributes that wait for the file's next commit. If possible, it leaves the bytes in
// the buffer.
func (f *FS) commitPendingAttrs(ctx context.Context, n *node) error {
	if err := n.lockFlushAndDrain(ctx); err != nil {
		return err
	}

	n.mu.Lock()
	s := n.file.Attrs()
	needsFlush := s.Mask != 0 && n.file.Recorded() && !n.file.Recordable()
	n.mu.Unlock()
	if needsFlush { // the journal record has these attributes and cannot be rewritten, so only a flush can revoke it
		n.unlockFlush()
		return f.flushNode(ctx, n, flushOptions{skipRelease: true})
	}

	defer n.unlockFlush()
	if s.Mask == 0 {
		return nil
	}
	if _, err := f.store.Apply(ctx, s); err != nil {
		return asStale(err)
	}

	event := f.lockNode(n)
	defer f.unlockNode(n)
	n.file.AttrsCommitted(event, s)
	return nil
}

// setLayout sets the layout that a directory gives to new entries. text is the value of LayoutXattr, and may also have
// a rule for the trash. Only the owner and root may set it.
func (f *FS) setLayout(ctx context.Context, c Caller, ino meta.Ino, text string) error {
	a, err := f.Getattr(ctx, ino)
	switch {
	case err != nil:
		return err
	case a.Inode.Type != meta.Dir:
		return fault.New("layout", fault.NotDir, "inode %d is not a directory, and only directories have a layout", ino)
	case c.UID != 0 && c.UID != a.Inode.UID:
		return fault.New("layout", fault.Refused, "inode %d does not belong to user %d", ino, c.UID)
	}

	rule, text, err := trash.CutRule(ino, text)
	layout := a.Inode.Layout
	if err == nil && (rule == nil || text != "") {
		layout, err = layout.With(text)
	}
	if err != nil {
		return err
	}
	if err := f.opts.CheckLayout(c, a.Inode.Layout, layout); err != nil {
		return err
	}
	if strings.Contains(text, "commit") {
		if err := f.checkOutsideWriteBack(a.Inode); err != nil {
			return err
		}
	}

	if err := f.Writable(); err != nil {
		return err
	}
	defer f.coherence.Hold(true, ino)()
	if err := f.locks.CheckChange(ctx, ino); err != nil {
		return err
	}

	if err := f.giveUpDelegation(ctx, ino); err != nil { // directories with commit=close are not delegated
		return err
	}
	if rule != nil {
		if _, err := f.store.Apply(ctx, *rule); err != nil || text == "" {
			return asStale(err)
		}
	}
	_, err = f.locks.Apply(ctx, meta.SetAttr{Ino: ino, Mask: meta.SetLayout, Layout: layout, Time: f.now()})
	return asStale(err)
}

// checkOutsideWriteBack refuses a change of the setting "commit" where write-back caching may hold. That is a rule of
// the directory, which the attribute neither shows nor sets.
func (f *FS) checkOutsideWriteBack(dir meta.Inode) error {
	return f.withNewest(func(v meta.View) error {
		concerned, err := v.ConcernsWriteBack(dir)
		if err == nil && concerned {
			err = fault.New("layout", fault.Invalid, "only dfsctl layout set changes commit= in a write-back tree")
		}
		return err
	})
}
