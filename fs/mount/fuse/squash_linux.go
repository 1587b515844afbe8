package fuse

import (
	"os"
	"slices"
	"strconv"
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

// squash answers requests on a machine whose root has no rights on the drive. There root is nobody, and capabilities
// count for nothing. The kernel lets them pass, so the daemon checks every request again, by users and groups alone.
// For programs without capabilities the result is the kernel's.
//
// The kernel also answers from its cache. It looks names up again only when their time is over. So it may keep no name
// in a directory that is not open to everybody.
type squash struct {
	*raw
	on func() bool // may change at any time
}

var _ fuse.RawFileSystem = (*squash)(nil)

// request is a request whose user is checked.
type request struct {
	fs     *vfs.FS
	ctx    *call
	who    acl.Subject
	groups []uint32 // further groups of the program, once read
	read   bool
}

// check begins the checks of a request, and makes its root nobody. It returns nil if nothing is squashed.
func (s *squash) check(h *fuse.InHeader) *request {
	unaliasRoot(h)
	if !s.on() {
		return nil
	}

	r := &request{fs: s.fs, ctx: &call{raw: s.raw, requester: requester{thread: h.Pid}}}
	if h.Uid == 0 {
		// root could have chosen any group
		h.Uid = nobody
		h.Gid = nobody
		r.read = true
	}
	if h.Gid == 0 {
		h.Gid = nobody
	}

	gid := h.Gid
	r.who = acl.Subject{UID: s.ids.Users.Drive(h.Uid), In: func(g uint32) bool {
		g = s.ids.Groups.Here(g)
		return g != 0 && (g == gid || slices.Contains(r.further(), g))
	}}
	return r
}

// end must be called when the request is answered.
func (r *request) end() {
	if r != nil {
		r.ctx.release()
	}
}

// further returns the further groups of the program. Only few decisions depend on them.
func (r *request) further() []uint32 {
	if !r.read && r.ctx.thread != 0 {
		// Without the file there are none.
		text, _ := os.ReadFile("/proc/" + strconv.FormatUint(uint64(r.ctx.thread), 10) + "/status")
		for line := range strings.Lines(string(text)) {
			if list, ok := strings.CutPrefix(line, "Groups:"); ok {
				for _, f := range strings.Fields(list) {
					if g, err := strconv.ParseUint(f, 10, 32); err == nil {
						r.groups = append(r.groups, uint32(g))
					}
				}
			}
		}
	}
	r.read = true
	return r.groups
}

// on returns the attributes of an inode, and what decides about the access to it.
func (r *request) on(ino uint64) (meta.Inode, acl.File, fuse.Status) {
	i, list, err := r.fs.Access(r.ctx, meta.Ino(ino))
	return i, acl.File{UID: i.UID, GID: i.GID, Mode: i.Mode, List: list}, status(err)
}

// may returns EACCES unless the user has these rights. A nil request may do everything.
func (r *request) may(ino uint64, want uint32) fuse.Status {
	if r == nil {
		return fuse.OK
	}
	_, f, st := r.on(ino)
	if st.Ok() && !f.May(r.who, want) {
		return fuse.EACCES
	}
	return st
}

// owns returns EPERM unless the inode belongs to the user.
func (r *request) owns(ino uint64) fuse.Status {
	if r == nil {
		return fuse.OK
	}
	i, _, st := r.on(ino)
	if st.Ok() && i.UID != r.who.UID {
		return fuse.EPERM
	}
	return st
}

// enter checks the rights to make a name in a directory.
func (r *request) enter(dir uint64) fuse.Status { return r.may(dir, mayWrite|mayExecute) }

// leave checks the rights to remove a name, or to give it to another file. With move, the file gets another directory.
func (r *request) leave(dir uint64, name string, move bool) fuse.Status {
	if r == nil {
		return fuse.OK
	}

	if st := r.enter(dir); !st.Ok() {
		return st
	}

	d, _, st := r.on(dir)
	sticky := d.Mode&stickyBit != 0 && d.UID != r.who.UID
	if !st.Ok() || (!sticky && !move) {
		return st
	}

	e, err := r.fs.Entry(r.ctx, meta.Ino(dir), name)
	switch {
	case err != nil:
		return status(err)
	case e.Ino == 0:
		return fuse.OK // the request itself fails, or the name is free
	case sticky && e.UID != r.who.UID:
		return fuse.EPERM
	case move && e.Type == meta.Dir: // its ".." changes
		return r.may(uint64(e.Ino), mayWrite)
	}
	return fuse.OK
}

// private reports whether names in a directory must not be cached, because not everybody may look them up.
func (r *request) private(dir uint64) bool {
	if r == nil {
		return false
	}
	i, _, st := r.on(dir)
	return !st.Ok() || isPrivate(&i)
}

func isPrivate(dir *meta.Inode) bool {
	return dir.Mode&0o111 != 0o111 || dir.Special&meta.HasAccessACL != 0
}

// hide makes the kernel look a name up again next time if its directory is private.
func (r *request) hide(dir uint64, out *fuse.EntryOut, st fuse.Status) fuse.Status {
	if st.Ok() && r.private(dir) {
		out.SetEntryTimeout(0)
	}
	return st
}

func (s *squash) Lookup(_ <-chan struct{}, h *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	r := s.check(h)
	defer r.end()
	if r != nil && (name == "." || name == "..") {
		return fuse.EACCES // a handle leads past the directories above
	}
	if st := r.may(h.NodeId, mayExecute); !st.Ok() {
		return st
	}
	return r.hide(h.NodeId, out, s.lookup(h, name, out, r))
}

func (s *squash) Open(c <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	r := s.check(&in.InHeader)
	defer r.end()
	if st := r.may(in.NodeId, wanted(in.Flags)); !st.Ok() {
		return st
	}
	return s.raw.Open(c, in, out)
}

// wanted returns the rights that an open needs.
func wanted(flags uint32) (want uint32) {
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

func (s *squash) OpenDir(c <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	r := s.check(&in.InHeader)
	defer r.end()
	if st := r.may(in.NodeId, mayRead); !st.Ok() {
		return st
	}
	return s.raw.OpenDir(c, in, out)
}

// ReadDirPlus gives the kernel no attributes with the names of a private directory, because it would cache the names.
func (s *squash) ReadDirPlus(c <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	r := s.check(&in.InHeader)
	defer r.end()
	if !r.private(in.NodeId) {
		return s.raw.ReadDirPlus(c, in, out)
	}
	add := func(e fuse.DirEntry) bool { return out.AddDirLookupEntry(e) != nil }
	ctx := s.call(&in.InHeader)
	defer ctx.end()
	return s.list(ctx, in, entryBytes, false, add, func(e fuse.DirEntry, _ *vfs.Listed) bool { return add(e) })
}

func (s *squash) Create(c <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	r := s.check(&in.InHeader)
	defer r.end()
	if st := r.enter(in.NodeId); !st.Ok() {
		return st
	}
	return r.hide(in.NodeId, &out.EntryOut, s.raw.Create(c, in, name, out))
}

func (s *squash) Tmpfile(c <-chan struct{}, in *fuse.CreateIn, out *fuse.CreateOut) fuse.Status {
	r := s.check(&in.InHeader)
	defer r.end()
	if st := r.enter(in.NodeId); !st.Ok() {
		return st
	}
	return s.raw.Tmpfile(c, in, out)
}

func (s *squash) Mknod(c <-chan struct{}, in *fuse.MknodIn, name string, out *fuse.EntryOut) fuse.Status {
	r := s.check(&in.InHeader)
	defer r.end()
	if t := typeOf(in.Mode); r != nil && (t == meta.CharDev || t == meta.BlockDev) && !meta.IsWhiteout(t, in.Rdev) {
		return fuse.EPERM
	}
	if st := r.enter(in.NodeId); !st.Ok() {
		return st
	}
	return r.hide(in.NodeId, out, s.raw.Mknod(c, in, name, out))
}

func (s *squash) Mkdir(c <-chan struct{}, in *fuse.MkdirIn, name string, out *fuse.EntryOut) fuse.Status {
	r := s.check(&in.InHeader)
	defer r.end()
	if st := r.enter(in.NodeId); !st.Ok() {
		return st
	}
	return r.hide(in.NodeId, out, s.raw.Mkdir(c, in, name, out))
}

func (s *squash) Symlink(
	c <-chan struct{}, h *fuse.InHeader, target, name string, out *fuse.EntryOut,
) fuse.Status {
	r := s.check(h)
	defer r.end()
	if st := r.enter(h.NodeId); !st.Ok() {
		return st
	}
	return r.hide(h.NodeId, out, s.raw.Symlink(c, h, target, name, out))
}

// Link lets nobody link the files of others that he could not change.
func (s *squash) Link(c <-chan struct{}, in *fuse.LinkIn, name string, out *fuse.EntryOut) fuse.Status {
	r := s.check(&in.InHeader)
	defer r.end()
	st := r.enter(in.NodeId)
	if st.Ok() && !r.owns(in.Oldnodeid).Ok() && !r.may(in.Oldnodeid, mayRead|mayWrite).Ok() {
		st = fuse.EPERM
	}
	if !st.Ok() {
		return st
	}
	return r.hide(in.NodeId, out, s.raw.Link(c, in, name, out))
}

func (s *squash) Unlink(c <-chan struct{}, h *fuse.InHeader, name string) fuse.Status {
	r := s.check(h)
	defer r.end()
	if st := r.leave(h.NodeId, name, false); !st.Ok() {
		return st
	}
	return s.raw.Unlink(c, h, name)
}

func (s *squash) Rmdir(c <-chan struct{}, h *fuse.InHeader, name string) fuse.Status {
	r := s.check(h)
	defer r.end()
	if st := r.leave(h.NodeId, name, false); !st.Ok() {
		return st
	}
	return s.raw.Rmdir(c, h, name)
}

func (s *squash) Rename(c <-chan struct{}, in *fuse.RenameIn, oldName, newName string) fuse.Status {
	r := s.check(&in.InHeader)
	defer r.end()
	moves := in.NodeId != in.Newdir
	st := r.leave(in.NodeId, oldName, moves)
	if st.Ok() {
		st = r.leave(in.Newdir, newName, moves && in.Flags&uint32(meta.RenameExchange) != 0)
	}
	if !st.Ok() {
		return st
	}
	return s.raw.Rename(c, in, oldName, newName)
}

func (s *squash) SetAttr(c <-chan struct{}, in *fuse.SetAttrIn, out *fuse.AttrOut) fuse.Status {
	r := s.check(&in.InHeader)
	defer r.end()
	if st := r.set(in); !st.Ok() {
		return st
	}
	return s.raw.SetAttr(c, in, out)
}

// set checks a change of attributes.
func (r *request) set(in *fuse.SetAttrIn) fuse.Status {
	if r == nil {
		return fuse.OK
	}

	i, f, st := r.on(in.NodeId)
	if !st.Ok() {
		return st
	}

	owner := i.UID == r.who.UID
	if _, open := in.GetFh(); in.Valid&fuse.FATTR_SIZE != 0 && !open && !f.May(r.who, mayWrite) {
		return fuse.EACCES
	}

	uid := r.ctx.raw.ids.Users.Drive(in.Uid)
	gid := r.ctx.raw.ids.Groups.Drive(in.Gid)
	const now = fuse.FATTR_ATIME_NOW | fuse.FATTR_MTIME_NOW
	switch {
	case in.Valid&fuse.FATTR_UID != 0 && (!owner || uid != i.UID),
		in.Valid&fuse.FATTR_GID != 0 && (!owner || (gid != i.GID && !r.who.In(gid))),
		in.Valid&fuse.FATTR_MODE != 0 && !owner:
		return fuse.EPERM
	case owner || in.Valid&(fuse.FATTR_ATIME|fuse.FATTR_MTIME) == 0 || in.Valid&fuse.FATTR_SIZE != 0:
		return fuse.OK
	case in.Valid&now == 0:
		return fuse.EPERM
	case !f.May(r.who, mayWrite):
		return fuse.EACCES
	}
	return fuse.OK
}

// named checks the access to an extended attribute. The kernel reads ACLs and capabilities itself.
func (r *request) named(ino uint64, name string, write bool) fuse.Status {
	switch {
	case r == nil:
		return fuse.OK
	case strings.HasPrefix(name, "user."):
		if !write {
			return r.may(ino, mayRead)
		}
		i, f, st := r.on(ino)
		switch {
		case !st.Ok():
			return st
		case i.Type == meta.Dir && i.Mode&stickyBit != 0 && i.UID != r.who.UID:
			return fuse.EPERM
		case name == vfs.Layout: // the request itself asks for the owner
			return fuse.OK
		case !f.May(r.who, mayWrite):
			return fuse.EACCES
		}
		return fuse.OK
	case meta.IsACL(name) && write:
		return r.owns(ino)
	case write:
		return fuse.EPERM
	case strings.HasPrefix(name, spellingXattr):
		return r.may(ino, mayRead)
	case strings.HasPrefix(name, "trusted."):
		return fuse.Status(unix.ENODATA)
	}
	return fuse.OK
}

func (s *squash) GetXAttr(c <-chan struct{}, h *fuse.InHeader, name string, dest []byte) (uint32, fuse.Status) {
	r := s.check(h)
	defer r.end()
	if st := r.named(h.NodeId, name, false); !st.Ok() {
		return 0, st
	}
	return s.raw.GetXAttr(c, h, name, dest)
}

func (s *squash) ListXAttr(c <-chan struct{}, h *fuse.InHeader, dest []byte) (uint32, fuse.Status) {
	s.check(h).end()
	return s.raw.ListXAttr(c, h, dest)
}

func (s *squash) SetXAttr(c <-chan struct{}, in *fuse.SetXAttrIn, name string, value []byte) fuse.Status {
	r := s.check(&in.InHeader)
	defer r.end()
	if st := r.named(in.NodeId, name, true); !st.Ok() {
		return st
	}
	return s.raw.SetXAttr(c, in, name, value)
}

func (s *squash) RemoveXAttr(c <-chan struct{}, h *fuse.InHeader, name string) fuse.Status {
	r := s.check(h)
	defer r.end()
	st := fuse.OK
	if name == meta.Capability { // the kernel removes them when the user changes the file
		st = r.may(h.NodeId, mayWrite)
	} else {
		st = r.named(h.NodeId, name, true)
	}
	if !st.Ok() {
		return st
	}
	return s.raw.RemoveXAttr(c, h, name)
}
