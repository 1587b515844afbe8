package winfsp

import (
	"cmp"
	"errors"

	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// Accounts of Windows have no user ids on the drive. So one access list applies to all files, and an account on it acts
// as the owner of each, or as Options.Person. DESIGN.md gives the reasons.

// securityDescriptor returns the security descriptor of every file, in SDDL. Full access includes the right to start
// programs.
func (opts *Options) securityDescriptor() string {
	const system, administrators, loggedIn = "SY", "BA", "AU"
	ownerSID := administrators
	if len(opts.Users) > 0 {
		ownerSID = opts.Users[0]
	}

	allowed := append([]string{system, administrators}, opts.Users...)
	if opts.AllowOther {
		allowed = append(allowed, loggedIn)
	}

	text := "O:" + ownerSID + "G:" + administrators + "D:P"
	for _, sid := range allowed {
		text += "(A;;FA;;;" + sid + ")"
	}
	return text
}

// Bits of a mode.
const (
	mayRead, mayWrite, mayEnter = 4, 2, 1

	ownerWrites = 0o200
	othersWrite = 0o022
	stickyBit   = 0o1000
)

// nobody is the user and the group that root becomes.
const nobody = 65534

func (pf *pathFS) isSquashed() bool { return pf.usesWindowsRules && pf.squash != nil && pf.squash() }

// checkAccess checks the rights of the person. Without one, it refuses the use of root's files, as far as their modes
// say, if this peer's role lacks the rights of root.
func (pf *pathFS) checkAccess(st *meta.Inode, need uint32) error {
	if pf.person != nil {
		return pf.checkUserRights(st, need)
	}

	if st.UID != 0 || !pf.isSquashed() {
		return nil
	}

	have := st.Mode
	if st.GID != 0 {
		have |= st.Mode >> 3
	}
	if have&need != need {
		return errOwnedByRoot
	}
	if need&mayRead == 0 {
		return nil
	}
	anyoneButRoot := acl.Subject{UID: nobody, In: func(gid uint32) bool { return gid != 0 }}
	return pf.fs.CheckSnapshotRead(pf.ctx, anyoneButRoot, st.Ino)
}

// checkReadOpen checks an open for reading. The person needs no right for one that does not ask for the contents.
func (pf *pathFS) checkReadOpen(st *meta.Inode) (unreadable bool, err error) {
	err = pf.checkAccess(st, mayRead)
	if pf.person != nil && errors.Is(err, fault.Permission) && !pf.driverReads(st.Type) {
		return true, nil
	}
	return false, err
}

var errOwnedByRoot = fault.New("access", fault.Permission, "the file belongs to root, and this peer is no admin")

// checkDeletable returns why a file cannot be deleted now, or nil.
func (pf *pathFS) checkDeletable(path string) error {
	if err := pf.fs.Writable(); err != nil {
		return err
	}

	p, err := pf.walkExisting(cmp.Or(pf.driverPath(), path))
	switch {
	case errors.Is(err, fault.NotExist): // another machine may have renamed a directory above the open file
		return nil
	case err != nil:
		return err
	case p.node.Ino.InSnapshot():
		return fault.New("delete", fault.ReadOnly, "%s is in a snapshot", path)
	case pf.person != nil:
		return pf.checkNameChange(p)
	case p.dir.UID == 0 && p.dir.Mode&stickyBit != 0 && p.node.UID == 0 && pf.isSquashed():
		return errOwnedByRoot
	}
	return pf.checkAccess(&p.dir, mayWrite)
}

// newFileOwner returns the owner of a new file. On Windows that is the person, or else the owner of its directory.
func (pf *pathFS) newFileOwner(c vfs.Caller, p resolvedPath) vfs.Caller {
	if !pf.usesWindowsRules {
		return c
	}
	if pf.person != nil {
		return vfs.Caller{UID: pf.person.UID, GID: pf.person.Groups[0], Umask: othersWrite}
	}

	c = vfs.Caller{UID: p.dir.UID, GID: p.dir.GID}
	if pf.isSquashed() {
		if c.UID == 0 {
			c.UID = nobody
		}
		if c.GID == 0 {
			c.GID = nobody
		}
	}
	return c
}

// newFileMode returns the permissions of a new file. On Windows they are usual, because WinFsp derives mode from access
// lists that other systems do not know. Without a person, users who could replace the file in its directory may write
// it, too.
func (pf *pathFS) newFileMode(p resolvedPath, mode, usualMode uint32) uint32 {
	switch {
	case !pf.usesWindowsRules:
		return mode & 0o7777
	case pf.person != nil:
		return usualMode | othersWrite // the umask or a default ACL narrows it
	case p.dir.Mode&stickyBit != 0:
		return usualMode
	}
	return usualMode | p.dir.Mode&othersWrite
}

// isWriteProtected reports whether a file's mode lets nobody write it.
func isWriteProtected(st *meta.Inode) bool {
	return st.Type == meta.File && st.Mode&(ownerWrites|othersWrite) == 0
}

// shownFlags returns the attributes that this mount shows for a file.
func (pf *pathFS) shownFlags(st *meta.Inode) meta.WindowsFlags {
	return pf.flagsOnDrive(st) &^ pf.locallyClearedFlags(st)
}

// flagsOnDrive returns the attributes of a file. On Windows a protected file is read-only.
func (pf *pathFS) flagsOnDrive(st *meta.Inode) meta.WindowsFlags {
	if pf.usesWindowsRules && isWriteProtected(st) {
		return st.Flags | meta.ReadOnly
	}
	return st.Flags
}

// setFlags is the inverse of shownFlags: the owner may write a file again that loses the attribute read-only.
func (pf *pathFS) setFlags(path string, flags meta.WindowsFlags) error {
	ino, err := pf.targetInode(path, noHandle)
	if err != nil {
		return err
	}
	a, err := pf.fs.Getattr(pf.ctx, ino)
	if err != nil {
		return err
	}

	s := meta.SetAttr{Mask: meta.SetFlags, Flags: flags, Time: now()}
	if st := &a.Inode; pf.usesWindowsRules && isWriteProtected(st) {
		if flags&meta.ReadOnly == 0 {
			s.Mask = s.Mask | meta.SetMode
			s.Mode = st.Mode | ownerWrites
		} else if st.Flags&meta.ReadOnly == 0 {
			s.Flags &^= meta.ReadOnly // the mode says so already, and a chmod elsewhere must end it
		}
	}

	err = pf.checkSetAttr(ino, s)
	if err == nil {
		_, err = pf.fs.Setattr(pf.ctx, ino, s)
	} else if (err == errDenied || err == errNotOwner) && pf.clearFlagsLocally(path, flags) {
		return nil
	}
	return err
}
