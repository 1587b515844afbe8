package meta

import (
	"dfs/fs/acl"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Link gives an inode another name, or its first one if it was created without a name. An inode that has lost its last
// name cannot get a new one.
//
// Errors: fault.Exist, NotExist (the inode or the directory is gone, or the inode has lost its last name), IsDir (the
// inode is a directory), TooManyLinks.
type Link struct {
	Ino  Ino
	Dir  Ino
	Name string
	Time Time
}

func (Link) kind() *opDescriptor { return linkOp }

var linkOp = registerOp(opSpec[Link]{
	number:   2,
	name:     "link",
	OpTraits: OpTraits{Naming, NeedsRoom, Batched},
	sender:   users,
	userMay: func(a *opApplier, o Link) (bool, error) {
		return a.nonRootMay(o.Dir, acl.MayWrite|acl.MaySearch)
	},
	touches: func(o Link) TouchedInodes { return TouchedInodes{New: NameInDir{o.Dir, o.Name}, Inos: []Ino{o.Ino}} },
	fields: func(f *wire.FieldCodec, o *Link) {
		wire.Uints(f, &o.Ino)
		entryFields(f, &o.Dir, &o.Name)
		wire.Ints(f, &o.Time)
	},
	apply: withoutResult((*opApplier).link),
})

func (a *opApplier) link(op Link) error {
	// Of the inodes without a name, only a file that never had one still has a Parent. It may get its first name.
	n, err := a.loadInode(op.Ino)
	switch {
	case err != nil:
		return err
	case n == nil || (n.Nlink == 0 && (n.Type == Dir || n.Parent == 0)):
		return fault.New("link", fault.NotExist, "inode %d", op.Ino)
	case n.Type == Dir:
		return fault.New("link", fault.IsDir, "inode %d", op.Ino)
	}

	dir, err := a.requireDir(op.Dir)
	if err != nil {
		return err
	}
	entry, err := a.vacantEntry(dir, op.Name)
	if err != nil {
		return err
	}

	if err := a.checkLinkBorder(n, dir); err != nil {
		return err
	}
	if err := a.checkSharedLink(n, dir, op.Time); err != nil {
		return err
	}
	if n.Nlink >= LinkMax {
		return fault.New("link", fault.TooManyLinks, "%d", n.Nlink)
	}

	// The file gets its first name, and so is no orphan any more.
	if n.Nlink == 0 {
		n.Parent = 0
		if err := a.tx.Delete(orphanKey(n.Ino)); err != nil {
			return err
		}
	}

	n.Nlink++
	n.Ctime = op.Time
	a.touch(n)
	a.resultInode = n

	if err := a.adaptMovedLayout(n, nil, dir); err != nil {
		return err
	}
	if err := a.renewIdentity(n); err != nil {
		return err
	}

	entry.ino = n.Ino
	entry.typ = n.Type
	if err := a.inheritVacatedName(dir, n, entry, n.UID, op.Time); err != nil {
		return err
	}
	if err := a.recordLink(n, dir, entry.name, op.Time); err != nil {
		return err
	}
	return a.addDirEntry(dir, entry, op.Time)
}
