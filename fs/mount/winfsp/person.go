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
func (t *tree) rightsOf(st *meta.Inode) (acl.File, error) {
	if st.Special&meta.HasAccessACL == 0 {
		return acl.File{UID: st.UID, GID: st.GID, Mode: st.Mode}, nil
	}
	newest, list, err := t.fs.Access(t.ctx, st.Ino)
	return acl.File{UID: newest.UID, GID: newest.GID, Mode: newest.Mode, List: list}, err
}

// may checks that the person has all rights of need.
func (t *tree) may(st *meta.Inode, need uint32) error {
	if t.person == nil {
		return nil
	}

	f, err := t.rightsOf(st)
	if f.Mode&0o070 == 0 { // Linux ignores an ACL with an empty mask
		f.List = nil
	}
	in := func(gid uint32) bool { return slices.Contains(t.person.Groups, gid) }
	if err == nil && !f.May(acl.Subject{UID: t.person.UID, In: in}, need) {
		return errDenied
	}
	return err
}

// mayUse is may for the number of an inode.
func (t *tree) mayUse(ino meta.Ino, need uint32) error {
	if t.person == nil {
		return nil
	}
	a, err := t.fs.Getattr(t.ctx, ino)
	if err != nil {
		return err
	}
	return t.may(&a.Inode, need)
}

// mayList checks that the person may reach a directory where it lies now, and read it.
func (t *tree) mayList(dir meta.Ino) error {
	err := t.mayUse(dir, mayRead)
	for t.person != nil && err == nil && dir != meta.Root {
		above, failed := t.fs.Parent(t.ctx, dir)
		if failed != nil || above == dir {
			return errDenied
		}
		dir, err = above, t.mayUse(above, mayEnter)
	}
	return err
}

func (t *tree) owns(st *meta.Inode) bool { return t.person == nil || st.UID == t.person.UID }

// mayName checks that the person may create, remove or replace the name of p.
func (t *tree) mayName(p place) error {
	err := t.may(&p.dir, mayWrite|mayEnter)
	if err == nil && p.node.Ino != 0 && p.dir.Mode&sticky != 0 && !t.owns(&p.dir) && !t.owns(&p.node) {
		return errNotOwner
	}
	return err
}

// mayMove checks that the person may give the file at from the name of to.
func (t *tree) mayMove(from, to place) error {
	err := t.mayName(from)
	if err == nil {
		err = t.mayName(to)
	}
	if err == nil && from.node.Type == meta.Dir && from.dir.Ino != to.dir.Ino { // its ".." changes
		err = t.may(&from.node, mayWrite)
	}
	return err
}

// maySet checks a change of attributes other than the size. Unlike on Linux, a writer may set any time: Windows sets
// times and flags as part of overwriting a file.
func (t *tree) maySet(ino meta.Ino, s meta.SetAttr) error {
	if t.person == nil || s.Mask&^(meta.SetSize|meta.KillPriv) == 0 {
		return nil
	}
	a, err := t.fs.Getattr(t.ctx, ino)
	switch {
	case err != nil || t.owns(&a.Inode):
		return err
	case s.Mask&meta.SetMode != 0:
		return errNotOwner
	}
	return t.may(&a.Inode, mayWrite)
}

// clearedFlags are attributes of a file that this mount does not show, as long as the file has this ctime.
type clearedFlags struct {
	flags meta.Flags
	ctime meta.Time
}

// clearHere shows only the kept attributes of a file that the person may delete, and reports whether it does. The drive
// stays as it is. Windows programs clear attributes before they delete a file, and give up if that fails.
func (t *tree) clearHere(path string, kept meta.Flags) bool {
	p, err := t.named(path)
	if err != nil || p.node.Ino.InSnapshot() || t.mayName(p) != nil {
		return false
	}

	all := t.flagsOnDrive(&p.node)
	if kept&^all != 0 {
		return false
	}
	t.cleared.put(p.node.Ino, clearedFlags{all &^ kept, p.node.Ctime})
	return true
}

// clearedHere returns the attributes that clearHere has taken from a file.
func (t *tree) clearedHere(st *meta.Inode) meta.Flags {
	if t.person == nil {
		return 0
	}
	if c := t.cleared.get(st.Ino); c.ctime == st.Ctime {
		return c.flags
	}
	return 0
}
