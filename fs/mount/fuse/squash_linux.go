package fuse

import (
	"strings"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// nobody is the user and the group that root becomes.
const nobody = 65534

// Rights to files and directories.
const (
	mayRead, mayWrite, mayExecute = 4, 2, 1

	stickyBit = 0o1000
	execFlag  = 0x20 // FMODE_EXEC: the kernel opens a program to run it
)

// rootSquashFS answers requests on a machine whose root has no rights on the drive. There root is nobody, and
// capabilities count for nothing. The kernel lets them pass, so the daemon checks every request again, by users and
// groups alone. For programs without capabilities the result is the kernel's.
//
// The kernel also answers from its cache. It looks names up again only when their time is over. So it may keep no name
// in a directory that is not open to everybody.
type rootSquashFS struct {
	*rawFS
	enabled func() bool // may change at any time
}

var _ fuse.RawFileSystem = (*rootSquashFS)(nil)

// accessChecker checks the rights of the user of one request.
type accessChecker struct {
	fs      *vfs.FS
	ctx     *requestCtx
	subject acl.Subject
}

// newAccessChecker begins the checks of a request, and makes its root nobody. It returns nil if nothing is squashed.
func (s *rootSquashFS) newAccessChecker(h *fuse.InHeader) *accessChecker {
	unaliasRoot(h)
	if !s.enabled() {
		return nil
	}

	if h.Uid == 0 {
		// root could have chosen any group
		h.Uid = nobody
		h.Gid = nobody
	}
	if h.Gid == 0 {
		h.Gid = nobody
	}

	return &accessChecker{
		fs:      s.fs,
		ctx:     &requestCtx{raw: s.rawFS, requestStamp: requestStamp{thread: h.Pid}},
		subject: s.subjectOf(h),
	}
}

// end must be called when the request is answered.
func (c *accessChecker) end() {
	if c != nil {
		c.ctx.release()
	}
}

// statAccess returns the attributes of an inode, and what decides about the access to it.
func (c *accessChecker) statAccess(ino uint64) (meta.Inode, acl.FilePerms, fuse.Status) {
	inode, list, err := c.fs.Access(c.ctx, meta.Ino(ino))
	perms := acl.FilePerms{UID: inode.UID, GID: inode.GID, Mode: inode.Mode, List: list}
	return inode, perms, c.ctx.countFailure(toStatus(err))
}

// checkRights returns EACCES unless the user has these rights. A nil checker may do everything.
func (c *accessChecker) checkRights(ino uint64, want uint32) fuse.Status {
	if c == nil {
		return fuse.OK
	}
	_, perms, st := c.statAccess(ino)
	if st.Ok() && !perms.May(c.subject, want) {
		return fuse.EACCES
	}
	return st
}

// checkOwner returns EPERM unless the inode belongs to the user.
func (c *accessChecker) checkOwner(ino uint64) fuse.Status {
	if c == nil {
		return fuse.OK
	}
	inode, _, st := c.statAccess(ino)
	if st.Ok() && inode.UID != c.subject.UID {
		return fuse.EPERM
	}
	return st
}

// checkCreate checks the rights to make a name in a directory.
func (c *accessChecker) checkCreate(dir uint64) fuse.Status {
	return c.checkRights(dir, mayWrite|mayExecute)
}

// checkRemove checks the rights to remove a name, or to give it to another file. With move, the file gets another
// directory.
func (c *accessChecker) checkRemove(dir uint64, name string, move bool) fuse.Status {
	if c == nil {
		return fuse.OK
	}

	if st := c.checkCreate(dir); !st.Ok() {
		return st
	}

	d, _, st := c.statAccess(dir)
	sticky := d.Mode&stickyBit != 0 && d.UID != c.subject.UID
	if !st.Ok() || (!sticky && !move) {
		return st
	}

	e, err := c.fs.NewestEntry(c.ctx, meta.Ino(dir), name)
	switch {
	case err != nil:
		return c.ctx.countFailure(toStatus(err))
	case e.Ino == 0:
		return fuse.OK // the request itself fails, or the name is free
	case sticky && e.UID != c.subject.UID:
		return fuse.EPERM
	case move && e.Type == meta.Dir: // its ".." changes
		return c.checkRights(uint64(e.Ino), mayWrite)
	}
	return fuse.OK
}

// isPrivateDir reports whether names in a directory must not be cached, because not everybody may look them up.
func (c *accessChecker) isPrivateDir(dir uint64) bool {
	if c == nil {
		return false
	}
	inode, _, st := c.statAccess(dir)
	return !st.Ok() || isPrivate(&inode)
}

func isPrivate(dir *meta.Inode) bool {
	return dir.Mode&0o111 != 0o111 || dir.Special&meta.HasAccessACL != 0
}

// uncacheIfPrivate makes the kernel look a name up again next time if its directory is private.
func (c *accessChecker) uncacheIfPrivate(dir uint64, out *fuse.EntryOut, st fuse.Status) fuse.Status {
	if st.Ok() && c.isPrivateDir(dir) {
		out.SetEntryTimeout(0)
	}
	return st
}

func (s *rootSquashFS) Lookup(_ <-chan struct{}, h *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	checker := s.newAccessChecker(h)
	defer checker.end()
	if checker != nil && (name == "." || name == "..") {
		return fuse.EACCES // a handle leads past the directories above
	}
	if st := checker.checkRights(h.NodeId, mayExecute); !st.Ok() {
		return st
	}
	return checker.uncacheIfPrivate(h.NodeId, out, s.lookup(h, name, out, checker))
}

func (s *rootSquashFS) Open(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	checker := s.newAccessChecker(&in.InHeader)
	defer checker.end()
	if st := checker.checkRights(in.NodeId, rightsForOpen(in.Flags)); !st.Ok() {
		return st
	}
	return s.rawFS.Open(cancel, in, out)
}

// rightsForOpen returns the rights that an open needs.
func rightsForOpen(flags uint32) (want uint32) {
	if flags&execFlag != 0 {
		return mayExecute
	}
	m := modeOf(flags)
	if m.Read {
		want |= mayRead
	}
	if m.Write || m.Trunc {
		want |= mayWrite
	}
	return want
}

func (s *rootSquashFS) OpenDir(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	checker := s.newAccessChecker(&in.InHeader)
	defer checker.end()
	if st := checker.checkRights(in.NodeId, mayRead); !st.Ok() {
		return st
	}
	return s.rawFS.OpenDir(cancel, in, out)
}

// ReadDirPlus gives the kernel no attributes with the names of a private directory, because it would cache the names.
func (s *rootSquashFS) ReadDirPlus(cancel <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	checker := s.newAccessChecker(&in.InHeader)
	defer checker.end()
	if !checker.isPrivateDir(in.NodeId) {
		return s.rawFS.ReadDirPlus(cancel, in, out)
	}
	add := func(e fuse.DirEntry) bool { return out.AddDirLookupEntry(e) != nil }
	ctx := s.newRequestCtx(&in.InHeader)
	defer ctx.end()
	return s.listCached(ctx, in, entryBytes, false, add, func(e fuse.DirEntry, _ *vfs.ListedEntry) bool {
		return add(e)
	})
}

func (s *rootSquashFS) Create(cancel <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	checker := s.newAccessChecker(&in.InHeader)
	defer checker.end()
	if st := checker.checkCreate(in.NodeId); !st.Ok() {
		return st
	}
	return checker.uncacheIfPrivate(in.NodeId, &out.EntryOut, s.rawFS.Create(cancel, in, name, out))
}

func (s *rootSquashFS) Tmpfile(cancel <-chan struct{}, in *fuse.CreateIn, out *fuse.CreateOut) fuse.Status {
	checker := s.newAccessChecker(&in.InHeader)
	defer checker.end()
	if st := checker.checkCreate(in.NodeId); !st.Ok() {
		return st
	}
	return s.rawFS.Tmpfile(cancel, in, out)
}

func (s *rootSquashFS) Mknod(cancel <-chan struct{}, in *fuse.MknodIn, name string, out *fuse.EntryOut) fuse.Status {
	checker := s.newAccessChecker(&in.InHeader)
	defer checker.end()
	if t := typeOf(in.Mode); checker != nil && (t == meta.CharDev || t == meta.BlockDev) &&
		!meta.IsWhiteout(t, in.Rdev) {
		return fuse.EPERM
	}
	if st := checker.checkCreate(in.NodeId); !st.Ok() {
		return st
	}
	return checker.uncacheIfPrivate(in.NodeId, out, s.rawFS.Mknod(cancel, in, name, out))
}

func (s *rootSquashFS) Mkdir(cancel <-chan struct{}, in *fuse.MkdirIn, name string, out *fuse.EntryOut) fuse.Status {
	checker := s.newAccessChecker(&in.InHeader)
	defer checker.end()
	if st := checker.checkCreate(in.NodeId); !st.Ok() {
		return st
	}
	return checker.uncacheIfPrivate(in.NodeId, out, s.rawFS.Mkdir(cancel, in, name, out))
}

func (s *rootSquashFS) Symlink(
	cancel <-chan struct{}, h *fuse.InHeader, target, name string, out *fuse.EntryOut,
) fuse.Status {
	checker := s.newAccessChecker(h)
	defer checker.end()
	if st := checker.checkCreate(h.NodeId); !st.Ok() {
		return st
	}
	return checker.uncacheIfPrivate(h.NodeId, out, s.rawFS.Symlink(cancel, h, target, name, out))
}

// Link lets nobody link the files of others that he could not change.
func (s *rootSquashFS) Link(cancel <-chan struct{}, in *fuse.LinkIn, name string, out *fuse.EntryOut) fuse.Status {
	checker := s.newAccessChecker(&in.InHeader)
	defer checker.end()
	st := checker.checkCreate(in.NodeId)
	if st.Ok() && !checker.checkOwner(in.Oldnodeid).Ok() && !checker.checkRights(in.Oldnodeid, mayRead|mayWrite).Ok() {
		st = fuse.EPERM
	}
	if !st.Ok() {
		return st
	}
	return checker.uncacheIfPrivate(in.NodeId, out, s.rawFS.Link(cancel, in, name, out))
}

func (s *rootSquashFS) Unlink(cancel <-chan struct{}, h *fuse.InHeader, name string) fuse.Status {
	checker := s.newAccessChecker(h)
	defer checker.end()
	if st := checker.checkRemove(h.NodeId, name, false); !st.Ok() {
		return st
	}
	return s.rawFS.Unlink(cancel, h, name)
}

func (s *rootSquashFS) Rmdir(cancel <-chan struct{}, h *fuse.InHeader, name string) fuse.Status {
	checker := s.newAccessChecker(h)
	defer checker.end()
	if st := checker.checkRemove(h.NodeId, name, false); !st.Ok() {
		return st
	}
	return s.rawFS.Rmdir(cancel, h, name)
}

func (s *rootSquashFS) Rename(cancel <-chan struct{}, in *fuse.RenameIn, oldName, newName string) fuse.Status {
	checker := s.newAccessChecker(&in.InHeader)
	defer checker.end()
	moves := in.NodeId != in.Newdir
	st := checker.checkRemove(in.NodeId, oldName, moves)
	if st.Ok() {
		st = checker.checkRemove(in.Newdir, newName, moves && in.Flags&uint32(meta.RenameExchange) != 0)
	}
	if !st.Ok() {
		return st
	}
	return s.rawFS.Rename(cancel, in, oldName, newName)
}

func (s *rootSquashFS) SetAttr(cancel <-chan struct{}, in *fuse.SetAttrIn, out *fuse.AttrOut) fuse.Status {
	checker := s.newAccessChecker(&in.InHeader)
	defer checker.end()
	if st := checker.checkSetAttr(in); !st.Ok() {
		return st
	}
	return s.rawFS.SetAttr(cancel, in, out)
}

// checkSetAttr checks a change of attributes.
func (c *accessChecker) checkSetAttr(in *fuse.SetAttrIn) fuse.Status {
	if c == nil {
		return fuse.OK
	}

	inode, perms, st := c.statAccess(in.NodeId)
	if !st.Ok() {
		return st
	}

	isOwner := inode.UID == c.subject.UID

	// An open handle has had its rights checked at the open.
	if _, open := in.GetFh(); in.Valid&fuse.FATTR_SIZE != 0 && !open && !perms.May(c.subject, mayWrite) {
		return fuse.EACCES
	}

	uid := c.ctx.raw.ids.Users.Drive(in.Uid)
	gid := c.ctx.raw.ids.Groups.Drive(in.Gid)
	const now = fuse.FATTR_ATIME_NOW | fuse.FATTR_MTIME_NOW
	switch {
	case in.Valid&fuse.FATTR_UID != 0 && (!isOwner || uid != inode.UID),
		in.Valid&fuse.FATTR_GID != 0 && (!isOwner || (gid != inode.GID && !c.subject.In(gid))),
		in.Valid&fuse.FATTR_MODE != 0 && !isOwner:
		return fuse.EPERM
	case isOwner || in.Valid&(fuse.FATTR_ATIME|fuse.FATTR_MTIME) == 0 || in.Valid&fuse.FATTR_SIZE != 0:
		return fuse.OK
	case in.Valid&now == 0:
		return fuse.EPERM
	case !perms.May(c.subject, mayWrite):
		return fuse.EACCES
	}
	return fuse.OK
}

// checkXattr checks the access to an extended attribute. The kernel reads ACLs and capabilities itself.
func (c *accessChecker) checkXattr(ino uint64, name string, write bool) fuse.Status {
	switch {
	case c == nil:
		return fuse.OK
	case strings.HasPrefix(name, "user."):
		if !write {
			return c.checkRights(ino, mayRead)
		}
		inode, perms, st := c.statAccess(ino)
		switch {
		case !st.Ok():
			return st
		case inode.Type == meta.Dir && inode.Mode&stickyBit != 0 && inode.UID != c.subject.UID:
			return fuse.EPERM
		case name == vfs.LayoutXattr: // the request itself asks for the owner
			return fuse.OK
		case !perms.May(c.subject, mayWrite):
			return fuse.EACCES
		}
		return fuse.OK
	case meta.IsACL(name) && write:
		return c.checkOwner(ino)
	case write:
		return fuse.EPERM
	case strings.HasPrefix(name, spellingXattr):
		return c.checkRights(ino, mayRead)
	case strings.HasPrefix(name, "trusted."):
		return fuse.Status(unix.ENODATA)
	}
	return fuse.OK
}

func (s *rootSquashFS) GetXAttr(
	cancel <-chan struct{}, h *fuse.InHeader, name string, dest []byte,
) (uint32, fuse.Status) {
	checker := s.newAccessChecker(h)
	defer checker.end()
	if st := checker.checkXattr(h.NodeId, name, false); !st.Ok() {
		return 0, st
	}
	return s.rawFS.GetXAttr(cancel, h, name, dest)
}

func (s *rootSquashFS) ListXAttr(cancel <-chan struct{}, h *fuse.InHeader, dest []byte) (uint32, fuse.Status) {
	// The list needs no rights, but newAccessChecker makes root nobody in the request.
	s.newAccessChecker(h).end()
	return s.rawFS.ListXAttr(cancel, h, dest)
}

func (s *rootSquashFS) SetXAttr(cancel <-chan struct{}, in *fuse.SetXAttrIn, name string, value []byte) fuse.Status {
	checker := s.newAccessChecker(&in.InHeader)
	defer checker.end()
	if st := checker.checkXattr(in.NodeId, name, true); !st.Ok() {
		return st
	}
	return s.rawFS.SetXAttr(cancel, in, name, value)
}

func (s *rootSquashFS) RemoveXAttr(cancel <-chan struct{}, h *fuse.InHeader, name string) fuse.Status {
	checker := s.newAccessChecker(h)
	defer checker.end()
	st := fuse.OK
	if name == meta.Capability { // the kernel removes them when the user changes the file
		st = checker.checkRights(h.NodeId, mayWrite)
	} else {
		st = checker.checkXattr(h.NodeId, name, true)
	}
	if !st.Ok() {
		return st
	}
	return s.rawFS.RemoveXAttr(cancel, h, name)
}
