package fuse

import (
	"strings"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"

	"dfs/cluster/people"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// Extended attributes. The kernel has checked the permissions and the lengths of names and values. It asks for a file's
// capabilities before the first write after each refresh of its attributes, and for ACLs where the mode alone does not
// decide. It caches ACLs with the inode until an invalidation, or until the attributes' validity ends.

// xattrErrnos maps failures that have another error number for extended attributes than elsewhere.
var xattrErrnos = map[fault.Kind]syscall.Errno{
	fault.NotExist:    syscall.ENODATA,
	fault.TooBig:      syscall.E2BIG,
	fault.NameTooLong: syscall.ERANGE,
}

func xattrStatus(err error) fuse.Status {
	if errno, ok := xattrErrnos[fault.KindOf(err)]; ok && err != nil {
		return fuse.Status(errno)
	}
	return toStatus(err)
}

// fillXattrReply copies data to the reply, or returns its size if it does not fit.
func fillXattrReply(dest, data []byte) (uint32, fuse.Status) {
	if len(data) > len(dest) {
		return uint32(len(data)), fuse.ERANGE // no failure if the program asked for the size
	}
	return uint32(copy(dest, data)), fuse.OK
}

func (r *rawFS) GetXAttr(_ <-chan struct{}, h *fuse.InHeader, name string, dest []byte) (uint32, fuse.Status) {
	ctx := r.newRequestCtx(h)
	defer ctx.end()

	if name == meta.Capability {
		defer r.fs.Refills(ctx.node).AboutToWrite(ctx.thread)
	}

	if isContentXattr(name) {
		if err := r.checkSnapshotRead(ctx, h); err != nil {
			return 0, ctx.status(err)
		}
	}

	if target, ok := strings.CutPrefix(name, spellingXattr); ok {
		return r.answerSpelling(ctx, meta.Ino(h.NodeId), target, dest)
	}

	if name == meta.FileACLsXattr {
		value, err := r.fs.FileACLs(ctx, r.subjectOf(h), ctx.node)
		if err != nil {
			return 0, ctx.countFailure(xattrStatus(err))
		}
		return fillXattrReply(dest, value)
	}

	if meta.IsACL(name) { // the kernel caches it until a notify
		r.refs.markSizeSettled(meta.Ino(h.NodeId))
	}

	value, err := r.fs.Getxattr(ctx, meta.Ino(h.NodeId), name)
	if err != nil {
		return 0, ctx.countFailure(xattrStatus(err))
	}
	return fillXattrReply(dest, r.translateACL(name, value, (*people.Map).Here))
}

func (r *rawFS) ListXAttr(_ <-chan struct{}, h *fuse.InHeader, dest []byte) (uint32, fuse.Status) {
	ctx := r.newRequestCtx(h)
	defer ctx.end()
	names, err := r.fs.Listxattr(ctx, r.callerOf(h), meta.Ino(h.NodeId))
	if err == nil {
		names, err = r.withoutClosedXattrs(ctx, h, names)
	}
	if err != nil {
		return 0, ctx.countFailure(xattrStatus(err))
	}

	var list strings.Builder
	for _, name := range names {
		list.WriteString(name)
		list.WriteByte(0)
	}
	return fillXattrReply(dest, []byte(list.String()))
}

func (r *rawFS) SetXAttr(_ <-chan struct{}, in *fuse.SetXAttrIn, name string, value []byte) fuse.Status {
	ctx := r.newRequestCtx(&in.InHeader)
	defer ctx.end()
	kill := r.setxattrExt && in.SetXAttrFlags&fuse.SETXATTR_ACL_KILL_SGID != 0
	value = r.translateACL(name, value[:min(len(value), int(in.Size))], (*people.Map).Drive)
	err := r.fs.Setxattr(ctx, r.callerOf(&in.InHeader), meta.Ino(in.NodeId), meta.SetXattr{
		Name:       name,
		Value:      value,
		Flags:      in.Flags,
		KillSetgid: kill,
	})
	return ctx.countFailure(xattrStatus(err))
}

func (r *rawFS) RemoveXAttr(_ <-chan struct{}, h *fuse.InHeader, name string) fuse.Status {
	ctx := r.newRequestCtx(h)
	defer ctx.end()
	return ctx.countFailure(xattrStatus(r.fs.Removexattr(ctx, meta.Ino(h.NodeId), name)))
}
