package transfer

import (
	"context"
	"io/fs"
	"slices"

	"dfs/cluster/admin"
	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// Rights, as in a mode.
const (
	mayRead  = 4
	mayWrite = 2
	mayEnter = 1

	sticky = 0o1000
)

var errDenied = fault.Advise(fault.WrapKind("path", fault.Permission, fs.ErrPermission),
	"use a path for which the daemon's user has the right")

// withCheckedFS is withRequestFS with the rights that req names.
func (s *FileService) withCheckedFS(
	requestCtx context.Context, req admin.FileAsk, fn func(context.Context, requestScopedVFS) error,
) error {
	if !req.CheckRights {
		return s.withRequestFS(requestCtx, fn)
	}
	if s.drive.Config.Mount != "" { // the sidecar asks only while it sees no mount
		return errNotServing
	}

	return s.withRequestFS(requestCtx, func(ctx context.Context, files requestScopedVFS) error {
		files.rightsSubject = s.subjectOf(requestCtx)
		return fn(ctx, files)
	})
}

// subjectOf returns the sender of a request with the numbers of the drive, or nil for root.
func (s *FileService) subjectOf(requestCtx context.Context) *acl.Subject {
	caller := admin.CallerOf(requestCtx)
	if caller.UID == 0 {
		return nil
	}

	ids := s.drive.Config.IDs
	inGroup := func(gid uint32) bool {
		return slices.ContainsFunc(caller.Groups, func(own uint32) bool { return ids.Groups.Drive(own) == gid })
	}
	return &acl.Subject{UID: ids.Users.Drive(caller.UID), In: inGroup}
}

// checkRights returns an error unless the request has all rights of need to an inode.
func (v requestScopedVFS) checkRights(ctx context.Context, ino meta.Ino, need uint32) error {
	if v.rightsSubject == nil {
		return nil
	}

	inode, list, err := v.Access(ctx, ino)
	if err != nil {
		return err
	}
	if inode.Mode&0o070 == 0 { // Linux ignores an ACL with an empty mask
		list = nil
	}

	file := acl.FilePerms{UID: inode.UID, GID: inode.GID, Mode: inode.Mode, List: list}
	if !file.May(*v.rightsSubject, need) {
		return errDenied
	}
	if need&mayRead == 0 {
		return nil
	}
	return v.CheckSnapshotRead(ctx, *v.rightsSubject, ino)
}

// checkMayCreateName returns an error unless the request may create a name in dir, in place of old if its number is not
// 0.
func (v requestScopedVFS) checkMayCreateName(ctx context.Context, dir, old meta.Inode) error {
	user := v.rightsSubject
	if user != nil && old.Ino != 0 && dir.Mode&sticky != 0 && user.UID != dir.UID && user.UID != old.UID {
		return errDenied
	}
	return v.checkRights(ctx, dir.Ino, mayWrite|mayEnter)
}

// ownerFields returns those of the owner and the group of old that the request may give to a file of its own.
func (v requestScopedVFS) ownerFields(old meta.Inode) meta.SetAttr {
	owner := meta.SetAttr{UID: old.UID, GID: old.GID, Time: now()}
	if v.rightsSubject == nil {
		owner.Mask |= meta.SetUID
	}
	if v.rightsSubject == nil || v.rightsSubject.In(old.GID) {
		owner.Mask |= meta.SetGID
	}
	return owner
}
