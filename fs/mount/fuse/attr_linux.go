package fuse

import (
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// typeBits maps inode types to the type bits of st_mode.
var typeBits = map[meta.InodeType]uint32{
	meta.File:     syscall.S_IFREG,
	meta.Dir:      syscall.S_IFDIR,
	meta.Symlink:  syscall.S_IFLNK,
	meta.Fifo:     syscall.S_IFIFO,
	meta.Socket:   syscall.S_IFSOCK,
	meta.CharDev:  syscall.S_IFCHR,
	meta.BlockDev: syscall.S_IFBLK,
}

// typeOf is the inverse of typeBits. It returns 0 for unknown bits. A mode without type bits means a regular file, as
// in mknod(2).
func typeOf(mode uint32) meta.InodeType {
	if mode&syscall.S_IFMT == 0 {
		return meta.File
	}
	for t, f := range typeBits {
		if f == mode&syscall.S_IFMT {
			return t
		}
	}
	return 0
}

const ioSize = 1 << 20 // st_blksize: the recommended size of reads and writes

func (r *rawFS) fillAttr(a *fuse.Attr, st *meta.Inode) {
	a.Ino = st.ShownIno()
	a.Size = uint64(st.Size)
	a.Blocks = st.Blocks
	a.Atime, a.Atimensec = splitTime(st.Atime)
	a.Mtime, a.Mtimensec = splitTime(st.Mtime)
	a.Ctime, a.Ctimensec = splitTime(st.Ctime)
	a.Mode = typeBits[st.Type] | st.Mode&07777
	a.Nlink = st.Nlink
	a.Uid = r.ids.Users.Here(st.UID)
	a.Gid = r.ids.Groups.Here(st.GID)
	a.Rdev = st.Rdev
	a.Blksize = ioSize

	switch st.Type {
	case meta.Dir:
		// The C library reads a directory in steps of its block size, and the kernel allocates as much for
		// each request.
		a.Size = 4096
		a.Blksize = 4096
	case meta.Symlink:
		a.Size = uint64(len(st.Target))
	}
}

// splitTime converts a time to seconds and nanoseconds for the kernel. Before 1970 the seconds are negative. FUSE
// carries them in an unsigned field, which the kernel reads as signed.
func splitTime(t meta.Time) (sec uint64, nsec uint32) {
	s, ns := int64(t)/1e9, int64(t)%1e9
	if ns < 0 {
		s--
		ns += 1e9
	}
	return uint64(s), uint32(ns)
}

// joinTime is the inverse of splitTime.
func joinTime(sec uint64, nsec uint32) meta.Time { return meta.TimeAt(int64(sec), int64(nsec)) }

// remainingTTL returns how long the kernel may cache an answer that is valid until the given time. Call it last, just
// before the reply.
func (r *rawFS) remainingTTL(until time.Duration) time.Duration {
	if r.isEnding.Load() {
		return 0
	}
	return r.fs.Remaining(until)
}

// fillEntry fills the reply to a lookup. A name that does not exist has inode 0; the kernel then caches that the name
// is absent.
func (r *rawFS) fillEntry(request requestStamp, out *fuse.EntryOut, e *vfs.Entry) {
	out.NodeId = uint64(e.Inode.Ino)
	// The kernel refuses new names in a directory that it has removed, for as long as a program is in it. With another
	// generation it takes the restored directory for a new one.
	out.Generation += uint64(e.Inode.Restores())
	if r.mayWaitForPages(e.Inode.Ino) || isSnapshotLink(&e.Inode) {
		e.EntryUntil = 0
	}

	r.ledger.NoteNameCached(e.EntryUntil)
	out.SetEntryTimeout(r.remainingTTL(e.EntryUntil))
	if e.Inode.Ino != 0 {
		r.fillAttr(&out.Attr, &e.Inode)
		out.SetAttrTimeout(r.attrValidity(request, &e.Inode, e.AttrUntil))
		r.guardLinkCount(request, out, &e.Inode)
	}
}

// mayWaitForPages reports whether the kernel may get stuck in a reply with the attributes of ino, which is counted
// already. A new size or mtime makes it drop the pages of a file that it knows, and a READ or WRITE may keep one locked
// until the next lease. Only then does the kernel enter the name, and the rest of a listing, with their full validity.
func (r *rawFS) mayWaitForPages(ino meta.Ino) bool { return r.refs.count(ino) > 1 && r.fs.IsOpen(ino) }

func (r *rawFS) fillAttrOut(request requestStamp, out *fuse.AttrOut, a *vfs.Attr) {
	r.fillAttr(&out.Attr, &a.Inode)
	out.SetTimeout(r.attrValidity(request, &a.Inode, a.Until))
}

// toSetAttr converts a SETATTR request to an op of the metadata.
func (r *rawFS) toSetAttr(in *fuse.SetAttrIn, now time.Time) meta.SetAttr {
	t := meta.Time(now.UnixNano())
	s := meta.SetAttr{Time: t}

	if in.Valid&fuse.FATTR_MODE != 0 {
		s.Mask |= meta.SetMode
		s.Mode = in.Mode & 07777
	}
	if in.Valid&fuse.FATTR_UID != 0 {
		s.Mask |= meta.SetUID
		s.UID = r.ids.Users.Drive(in.Uid)
	}
	if in.Valid&fuse.FATTR_GID != 0 {
		s.Mask |= meta.SetGID
		s.GID = r.ids.Groups.Drive(in.Gid)
	}
	if in.Valid&fuse.FATTR_SIZE != 0 {
		s.Mask |= meta.SetSize
		s.Size = int64(in.Size)
	}

	if in.Valid&fuse.FATTR_ATIME != 0 {
		s.Mask |= meta.SetAtime
		s.Atime = joinTime(in.Atime, in.Atimensec)
		if in.Valid&fuse.FATTR_ATIME_NOW != 0 {
			s.Atime = t
		}
	}
	if in.Valid&fuse.FATTR_MTIME != 0 {
		s.Mask |= meta.SetMtime
		s.Mtime = joinTime(in.Mtime, in.Mtimensec)
		if in.Valid&fuse.FATTR_MTIME_NOW != 0 {
			s.Mtime = t
		}
	}
	if in.Valid&fuse.FATTR_CTIME != 0 {
		s.Mask |= meta.SetCtime
		s.Ctime = joinTime(in.Ctime, in.Ctimensec)
	}

	if in.Valid&fuse.FATTR_KILL_SUIDGID != 0 {
		s.Mask |= meta.KillPriv
	}
	return s
}

func (r *rawFS) fillStatx(out *fuse.StatxOut, st *meta.Inode) {
	var a fuse.Attr
	r.fillAttr(&a, st)

	toSxTime := func(t meta.Time) (x fuse.SxTime) {
		sec, nsec := splitTime(t)
		x.Sec = sec
		x.Nsec = nsec
		return x
	}

	out.Mask = unix.STATX_BASIC_STATS | unix.STATX_BTIME
	out.Blksize = a.Blksize
	out.Nlink = a.Nlink
	out.Uid = a.Uid
	out.Gid = a.Gid
	out.Mode = uint16(a.Mode)
	out.Ino = a.Ino
	out.Size = a.Size
	out.Blocks = a.Blocks
	out.Statx.Atime = toSxTime(st.Atime)
	out.Statx.Btime = toSxTime(st.Btime)
	out.Statx.Ctime = toSxTime(st.Ctime)
	out.Statx.Mtime = toSxTime(st.Mtime)
	out.RdevMajor = unix.Major(uint64(a.Rdev))
	out.RdevMinor = unix.Minor(uint64(a.Rdev))
}

// modeOf converts the flags of open(2) to a vfs.OpenMode. It leaves out O_APPEND: each write carries that flag, because
// fcntl(2) may change it.
func modeOf(flags uint32) vfs.OpenMode {
	acc := flags & syscall.O_ACCMODE
	return vfs.OpenMode{
		Read:     acc != syscall.O_WRONLY,
		Write:    acc != syscall.O_RDONLY,
		NoAtime:  flags&unix.O_NOATIME != 0,
		Uncached: flags&syscall.O_DIRECT != 0,
		Trunc:    flags&syscall.O_TRUNC != 0,
		Excl:     flags&syscall.O_EXCL != 0,
		Sync:     flags&syscall.O_DSYNC != 0,
	}
}
