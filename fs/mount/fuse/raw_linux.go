package fuse

import (
	"context"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"dfs/cluster/people"
	"dfs/fs/coherence"
	"dfs/fs/ledger"
	"dfs/fs/meta"
	"dfs/fs/mount"
	"dfs/fs/mount/echo"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// rawFS answers the kernel's requests. Its methods run concurrently. Each method gets a cancel channel, which closes
// when the calling program receives any signal, even a harmless one. So only SetLkw, the wait for a file lock, obeys
// that channel. Other requests end early only if their program is dying, or before a suspension (call_linux.go).
type rawFS struct {
	fuse.RawFileSystem // answers ENOSYS to requests without a method here: ioctl
	fs                 *vfs.FS
	ids                people.IDs
	refs               kernelRefs
	renames            recentRenames
	unlinks            runningUnlinks
	overlays           overlayWorkDirs
	nestedMounts       *mount.NestedMountFinder
	events             *echo.Queue // nil: inotify hears nothing of other mounts
	dirUsers           dirUseTracker
	waitingRequests    waitingRequests
	meter              *mount.RequestMeter
	barriers           coherence.DirBarrierController // nil: the mount has no driver
	listings           coherence.KernelListingValidator
	kernelCachedDirs   *mount.KernelCachedDirSet // the directories of listingsByHandle; the guard reads it
	listingsByHandle   sync.Map                  // the *cachedListing of each handle that uses the kernel's cache
	// the *ledger.Record of each handle whose pages the kernel does not cache
	directHandles  sync.Map
	canMapDirect   bool          // the kernel allows mmap through such handles
	cachesListings bool          // see dropsAtOpen
	setxattrExt    bool          // SETXATTR requests have the extended format, with more flags
	isEnding       atomic.Bool   // the mount is ending, so no reply may be cached
	disconnected   chan struct{} // closed when the connection has ended

	longNames   coherence.LongTTLDentryGranter // nil: the mount has no long names
	allFilesOld bool                           // Options.OldFiles
	isSquashed  func() bool                    // Options.Squash

	ledger           *ledger.Ledger
	inheritedHandles map[meta.Ino][]uint64 // the handles of earlier daemons; it does not change

	notifier        *kernelNotifier
	invalidateName  func(dir meta.Ino, name string) error
	invalidatePages func(ino meta.Ino) error
	invalidations   sync.WaitGroup

	readahead kernelReadaheadTuner
}

var _ fuse.RawFileSystem = (*rawFS)(nil)

func newRawFS(fs *vfs.FS) *rawFS {
	return &rawFS{
		RawFileSystem:    fuse.NewDefaultRawFileSystem(),
		fs:               fs,
		meter:            &mount.RequestMeter{Names: requestNames},
		disconnected:     make(chan struct{}),
		kernelCachedDirs: new(mount.KernelCachedDirSet),
	}
}

func (r *rawFS) String() string { return Subtype }

// background is the context of requests that never wait.
var background = context.Background()

func (r *rawFS) callerOf(h *fuse.InHeader) vfs.Caller { return r.callerWithUmask(h, 0) }

// callerWithUmask is like callerOf, and adds the umask, which the kernel does not apply itself.
func (r *rawFS) callerWithUmask(h *fuse.InHeader, umask uint32) vfs.Caller {
	return vfs.Caller{UID: r.ids.Users.Drive(h.Uid), GID: r.ids.Groups.Drive(h.Gid), Umask: umask & 0o777}
}

// replyNewEntry answers a request that gives an inode a new name. The last arguments list the names that the request
// changes.
func (r *rawFS) replyNewEntry(
	ctx *requestCtx, out *fuse.EntryOut, e vfs.Entry, err error, names ...nameInNode,
) fuse.Status {
	if err != nil {
		return r.nameChangeStatus(ctx, err, names...)
	}
	for _, n := range names {
		r.renames.noteNameGiven(meta.NameInDir{Dir: meta.Ino(n.dir), Name: n.name})
	}
	r.fillEntry(ctx.requestStamp, out, &e)
	return fuse.OK
}

// nameInNode is a name in a directory.
type nameInNode struct {
	dir  uint64
	name string
}

// nameChangeStatus returns the status of a request that changes names. If the outcome of the change is unknown, the
// kernel's cached names may be wrong, so nameChangeStatus invalidates them. It does so in the background, because the
// invalidation needs the directory's lock, which the kernel holds until this request is answered.
func (r *rawFS) nameChangeStatus(ctx *requestCtx, err error, names ...nameInNode) fuse.Status {
	switch fault.KindOf(err) {
	case fault.Canceled, fault.Timeout, fault.CutOff:
		for _, n := range names {
			r.invalidations.Go(func() { _ = r.invalidateName(meta.Ino(n.dir), n.name) }) // fails if the mount has ended
		}
	}
	return ctx.status(err)
}

// Lookup answers LOOKUP. A name that does not exist is answered with inode 0 and not with an error, so that the kernel
// can cache its absence.
func (r *rawFS) Lookup(_ <-chan struct{}, h *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	return r.lookup(h, name, out, nil)
}

// lookup is Lookup. checker is nil unless this machine's root is squashed.
func (r *rawFS) lookup(h *fuse.InHeader, name string, out *fuse.EntryOut, checker *accessChecker) fuse.Status {
	ctx := r.newRequestCtx(h)
	defer ctx.end()

	dir := meta.Ino(h.NodeId)
	if name == "." || name == ".." {
		return r.lookupDot(ctx, dir, name, out)
	}

	entry := meta.NameInDir{Dir: dir, Name: name}
	changes := r.nameChangeCount()
	e, err := r.lookupName(ctx, entry)
	if err != nil {
		return r.lookupStatus(ctx, name, err)
	}

	if isSnapshotLink(&e.Inode) {
		if err := r.fs.CheckSnapshotEntry(r.subjectOf(h), e.Inode); err != nil {
			r.refs.Drop(e.Inode.Ino)
			return ctx.status(err)
		}
	}

	verdict := r.judgeLookup(ctx.requestStamp, entry, &e.Inode)
	switch verdict {
	case answerStale: // no failure, so it is not counted: the kernel repeats the call
		r.refs.Drop(e.Inode.Ino)
		return fuse.Status(syscall.ESTALE)
	case answerFakeInode:
		r.fakeInode(&e)
	}

	isLongName := r.tryLongName(entry, &e, changes, checker)
	r.fillEntry(ctx.requestStamp, out, &e)
	if isLongName && out.EntryTimeout() > 0 {
		out.SetEntryTimeout(r.longNameTTL(e.Inode.Ino))
	}

	if verdict == answerFakeInode {
		// This look-up is part of a rename that races with a rename on another mount, so the reply has a fake inode
		// number (moves_linux.go explains why). No such inode exists. A long validity keeps the kernel from asking for
		// its attributes.
		out.SetAttrTimeout(time.Minute)
	}
	return fuse.OK
}

// lookupDot serves NFS export, which looks up "." and ".." by inode number.
func (r *rawFS) lookupDot(ctx *requestCtx, dir meta.Ino, name string, out *fuse.EntryOut) fuse.Status {
	ino := dir
	err := error(nil)
	if name == ".." {
		if ino, err = r.fs.Parent(ctx, dir); err != nil {
			return ctx.status(err)
		}
	}

	r.refs.Add(ino)
	a, err := r.fs.Getattr(ctx, ino)
	if err == nil && a.Inode.Nlink == 0 { // the file is deleted, though still open somewhere
		err = fault.New("look up a handle", fault.NotExist, "inode %d", ino)
	}
	if err != nil {
		r.refs.Drop(ino)
	}
	return r.replyNewEntry(ctx, out, vfs.Entry{Inode: a.Inode}, err)
}

func (r *rawFS) Forget(nodeid, n uint64) {
	r.refs.forget(meta.Ino(nodeid), n)
	r.releaseIfForgotten(meta.Ino(nodeid))
}

// getattrBeforeReadCtx is a GETATTR, which comes before a read from the kernel's cache.
type getattrBeforeReadCtx struct{ *requestCtx }

var _ coherence.RevalidatingGetattrContext = getattrBeforeReadCtx{}

// ChecksPages implements coherence.RevalidatingGetattrContext.
func (getattrBeforeReadCtx) ChecksPages() bool { return true }

// GetAttr answers GETATTR, which the kernel sends when it has no valid cached attributes of the inode.
func (r *rawFS) GetAttr(_ <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	ctx := r.newRequestCtx(&in.InHeader)
	defer ctx.end()
	a, err := r.fs.Getattr(getattrBeforeReadCtx{ctx}, meta.Ino(in.NodeId))
	if err != nil {
		return ctx.status(err)
	}
	r.fillAttrOut(ctx.requestStamp, out, &a)
	return fuse.OK
}

// Statx is GetAttr with the birth time. The kernel sends it only if a program asks for that time.
func (r *rawFS) Statx(_ <-chan struct{}, in *fuse.StatxIn, out *fuse.StatxOut) fuse.Status {
	ctx := r.newRequestCtx(&in.InHeader)
	defer ctx.end()
	a, err := r.fs.Getattr(ctx, meta.Ino(in.NodeId))
	if err != nil {
		return ctx.status(err)
	}
	r.fillStatx(out, &a.Inode)
	out.SetTimeout(r.attrValidity(ctx.requestStamp, &a.Inode, a.Until))
	return fuse.OK
}

func (r *rawFS) SetAttr(_ <-chan struct{}, in *fuse.SetAttrIn, out *fuse.AttrOut) fuse.Status {
	ctx := r.newRequestCtx(&in.InHeader)
	defer ctx.end()

	s := r.toSetAttr(in, time.Now())
	a, err := r.setattr(ctx, in, s)
	if err != nil {
		return ctx.status(err)
	}

	if s.Mask&meta.SetSize != 0 {
		r.fs.PagesDiscarded(ctx.node, a.Inode.Size, meta.SizeMax)
	}

	// An invalidation may overtake this reply, and the kernel would cache its attributes nevertheless.
	a.Until = 0
	r.fillAttrOut(ctx.requestStamp, out, &a)
	return fuse.OK
}

func (r *rawFS) setattr(ctx context.Context, in *fuse.SetAttrIn, s meta.SetAttr) (vfs.Attr, error) {
	if fh, ok := in.GetFh(); ok {
		return r.fs.Fsetattr(ctx, vfs.Handle(fh), s)
	}
	return r.fs.Setattr(ctx, meta.Ino(in.NodeId), s)
}

func (r *rawFS) Mknod(_ <-chan struct{}, in *fuse.MknodIn, name string, out *fuse.EntryOut) fuse.Status {
	ctx := r.newRequestCtx(&in.InHeader)
	defer ctx.end()

	t := typeOf(in.Mode)
	if t == 0 || t == meta.Dir || t == meta.Symlink {
		return fuse.EINVAL
	}
	caller := r.callerWithUmask(&in.InHeader, in.Umask)
	e, err := r.fs.Mknod(ctx, caller, meta.Ino(in.NodeId), name, t, in.Mode&07777, in.Rdev, &r.refs)
	return r.replyNewEntry(ctx, out, e, err, nameInNode{in.NodeId, name})
}

func (r *rawFS) Mkdir(_ <-chan struct{}, in *fuse.MkdirIn, name string, out *fuse.EntryOut) fuse.Status {
	ctx := r.newRequestCtx(&in.InHeader)
	defer ctx.end()
	caller := r.callerWithUmask(&in.InHeader, in.Umask)
	e, err := r.fs.Mkdir(ctx, caller, meta.Ino(in.NodeId), name, in.Mode&07777, &r.refs)
	return r.replyNewEntry(ctx, out, e, err, nameInNode{in.NodeId, name})
}

func (r *rawFS) Symlink(_ <-chan struct{}, h *fuse.InHeader, target, name string, out *fuse.EntryOut) fuse.Status {
	ctx := r.newRequestCtx(h)
	defer ctx.end()
	e, err := r.fs.Symlink(ctx, r.callerOf(h), meta.Ino(h.NodeId), name, target, &r.refs)
	return r.replyNewEntry(ctx, out, e, err, nameInNode{h.NodeId, name})
}

func (r *rawFS) Readlink(_ <-chan struct{}, h *fuse.InHeader) ([]byte, fuse.Status) {
	ctx := r.newRequestCtx(h)
	defer ctx.end()
	target, err := r.fs.Readlink(ctx, meta.Ino(h.NodeId))
	return []byte(target), ctx.status(err)
}

func (r *rawFS) Link(_ <-chan struct{}, in *fuse.LinkIn, name string, out *fuse.EntryOut) fuse.Status {
	ctx := r.newRequestCtx(&in.InHeader)
	defer ctx.end()
	defer r.beginNameChange(meta.NameInDir{Dir: ctx.node, Name: name})()
	e, err := r.fs.Link(ctx, meta.Ino(in.Oldnodeid), meta.Ino(in.NodeId), name, &r.refs)
	return r.replyNewEntry(ctx, out, e, err, nameInNode{in.NodeId, name})
}

func (r *rawFS) Unlink(_ <-chan struct{}, h *fuse.InHeader, name string) fuse.Status {
	ctx := r.newRequestCtx(h)
	defer ctx.end()
	defer r.beginNameChange(meta.NameInDir{Dir: ctx.node, Name: name})()
	defer r.unlinks.begin(ctx.thread)()
	return r.nameChangeStatus(ctx, r.fs.Unlink(ctx, meta.Ino(h.NodeId), name), nameInNode{h.NodeId, name})
}

func (r *rawFS) Rmdir(_ <-chan struct{}, h *fuse.InHeader, name string) fuse.Status {
	ctx := r.newRequestCtx(h)
	defer ctx.end()
	return r.nameChangeStatus(ctx, r.fs.Rmdir(ctx, meta.Ino(h.NodeId), name), nameInNode{h.NodeId, name})
}

func (r *rawFS) Rename(_ <-chan struct{}, in *fuse.RenameIn, oldName, newName string) fuse.Status {
	ctx := r.newRequestCtx(&in.InHeader)
	defer ctx.end()

	from := meta.NameInDir{Dir: ctx.node, Name: oldName}
	to := meta.NameInDir{Dir: meta.Ino(in.Newdir), Name: newName}
	defer r.beginNameChange(from, to)()
	defer r.unlinks.begin(ctx.thread)() // of the target
	var err error
	switch {
	case in.Flags&^uint32(meta.RenameNoReplace|meta.RenameExchange|meta.RenameWhiteout) != 0:
		return fuse.EINVAL
	case in.Flags&meta.RenameWhiteout != 0:
		err = r.renameWhiteout(ctx, in, oldName, newName)
	default:
		err = r.fs.RenameAs(ctx, r.callerOf(&in.InHeader), from.Dir, oldName, to.Dir, newName, in.Flags)
	}

	if err == nil {
		r.refs.longNames.Renamed(from, to, in.Flags&meta.RenameExchange != 0)
		r.renames.noteNameGiven(to)
		if in.Flags&meta.RenameExchange != 0 {
			r.renames.noteNameGiven(from)
		}
	}
	return r.nameChangeStatus(ctx, err, nameInNode{in.NodeId, oldName}, nameInNode{in.Newdir, newName})
}

// Access returns ENOSYS, because the kernel checks permissions itself.
func (r *rawFS) Access(<-chan struct{}, *fuse.AccessIn) fuse.Status { return fuse.ENOSYS }

func (r *rawFS) StatFs(_ <-chan struct{}, h *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	s, err := r.fs.Statfs(background, meta.Ino(h.NodeId))
	if err != nil {
		return r.newRequestCtx(h).status(err)
	}

	const block = 4096
	out.Bsize = block
	out.Frsize = block
	out.NameLen = meta.NameMax
	out.Blocks = uint64(s.Total) / block
	out.Bfree = uint64(max(0, s.Free)) / block
	out.Bavail = uint64(max(0, s.Writable)) / block
	out.Ffree = s.FreeInodes
	out.Files = s.Inodes + out.Ffree
	return fuse.OK
}

func (r *rawFS) Lseek(_ <-chan struct{}, in *fuse.LseekIn, out *fuse.LseekOut) fuse.Status {
	ctx := r.newRequestCtx(&in.InHeader)
	defer ctx.end()

	// The value 4 is SEEK_HOLE.
	off, err := r.fs.Seek(ctx, vfs.Handle(in.Fh), int64(in.Offset), in.Whence == 4)
	if fault.KindOf(err) == fault.NotExist {
		return fuse.Status(syscall.ENXIO)
	}
	out.Offset = uint64(off)
	return ctx.status(err)
}
