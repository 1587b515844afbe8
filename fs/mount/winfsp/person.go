package winfsp

import (
	"slices"

	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// With Options.Person, the adapter makes the checks that Linux makes for that user. Without it, every check of this
// file passes.

var (
	errDenied   = fault.New("access", fault.Permission, "the person of this mount lacks the right")
	errNotOwner = fault.New("access", fault.Refused, "the file does not belong to the person of this mount")
)

// rightsOf returns the owner, the mode and the ACL of a file.
func (pf *pathFS) rightsOf(st *meta.Inode) (acl.FilePerms, error) {
	if st.Special&meta.HasAccessACL == 0 {
		return acl.FilePerms{UID: st.UID, GID: st.GID, Mode: st.Mode}, nil
	}
	newest, list, err := pf.fs.Access(pf.ctx, st.Ino)
	return acl.FilePerms{UID: newest.UID, GID: newest.GID, Mode: newest.Mode, List: list}, err
}

// checkUserRights checks that the person has all rights of need.
func (pf *pathFS) checkUserRights(st *meta.Inode, need uint32) error {
	if pf.person == nil {
		return nil
	}

	f, err := pf.rightsOf(st)
	if f.Mode&0o070 == 0 { // Linux ignores an ACL with an empty mask
		f.List = nil
	}
	in := func(gid uint32) bool { return slices.Contains(pf.person.Groups, gid) }
	user := acl.Subject{UID: pf.person.UID, In: in}
	if err == nil && !f.May(user, need) {
		return errDenied
	}
	if err != nil || need&mayRead == 0 {
		return err
	}
	return pf.fs.CheckSnapshotRead(pf.ctx, user, st.Ino)
}

// checkUserRightsByIno is checkUserRights for the number of an inode.
func (pf *pathFS) checkUserRightsByIno(ino meta.Ino, need uint32) error {
	if pf.person == nil {
		return nil
	}
	a, err := pf.fs.Getattr(pf.ctx, ino)
	if err != nil {
		return err
	}
	return pf.checkUserRights(&a.Inode, need)
}

// checkList checks that the person may reach a directory where it lies now, and read it.
func (pf *pathFS) checkList(dir meta.Ino) error {
	err := pf.checkUserRightsByIno(dir, mayRead)
	for pf.person != nil && err == nil && dir != meta.Root {
		parent, parentErr := pf.fs.Parent(pf.ctx, dir)
		if parentErr != nil || parent == dir {
			return errDenied
		}
		dir, err = parent, pf.checkUserRightsByIno(parent, mayEnter)
	}
	return err
}

func (pf *pathFS) owns(st *meta.Inode) bool { return pf.person == nil || st.UID == pf.person.UID }

// checkNameChange checks that the person may create, remove or replace the name of p.
func (pf *pathFS) checkNameChange(p resolvedPath) error {
	err := pf.checkUserRights(&p.dir, mayWrite|mayEnter)
	if err == nil && p.node.Ino != 0 && p.dir.Mode&stickyBit != 0 && !pf.owns(&p.dir) && !pf.owns(&p.node) {
		return errNotOwner
	}
	return err
}

// checkMove checks that the person may give the file at from the name of to.
func (pf *pathFS) checkMove(from, to resolvedPath) error {
	err := pf.checkNameChange(from)
	if err == nil {
		err = pf.checkNameChange(to)
	}
	if err == nil && from.node.Type == meta.Dir && from.dir.Ino != to.dir.Ino { // its ".." changes
		err = pf.checkUserRights(&from.node, mayWrite)
	}
	return err
}

// checkSetAttr checks a change of attributes other than the size. Unlike on Linux, a writer may set any time: Windows
// sets times and flags as part of overwriting a file.
func (pf *pathFS) checkSetAttr(ino meta.Ino, s meta.SetAttr) error {
	if pf.person == nil || s.Mask&^(meta.SetSize|meta.KillPriv) == 0 {
		return nil
	}
	a, err := pf.fs.Getattr(pf.ctx, ino)
	switch {
	case err != nil || pf.owns(&a.Inode):
		return err
	case s.Mask&meta.SetMode != 0:
		return errNotOwner
	}
	return pf.checkUserRights(&a.Inode, mayWrite)
}

// suppressedFileAttributes are attributes of a file that this mount does not show, as long as the file has this ctime.
type suppressedFileAttributes struct {
	flags meta.WindowsFlags
	ctime meta.Time
}

// clearFlagsLocally shows only the kept attributes of a file that the person may delete, and reports whether it does.
// The drive stays as it is. Windows programs clear attributes before they delete a file, and give up if that fails.
func (pf *pathFS) clearFlagsLocally(path string, keptFlags meta.WindowsFlags) bool {
	p, err := pf.resolveOpenName(path)
	if err != nil || p.node.Ino.InSnapshot() || pf.checkNameChange(p) != nil {
		return false
	}

	onDrive := pf.flagsOnDrive(&p.node)
	if keptFlags&^onDrive != 0 {
		return false
	}
	pf.clearedFlags.put(p.node.Ino, suppressedFileAttributes{onDrive &^ keptFlags, p.node.Ctime})
	return true
}

// locallyClearedFlags returns the attributes that clearFlagsLocally has taken from a file.
func (pf *pathFS) locallyClearedFlags(st *meta.Inode) meta.WindowsFlags {
	if pf.person == nil {
		return 0
	}
	if c := pf.clearedFlags.get(st.Ino); c.ctime == st.Ctime {
		return c.flags
	}
	return 0
}
