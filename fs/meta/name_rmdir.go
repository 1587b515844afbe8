package meta

import (
	"dfs/net/fault"
	"dfs/net/wire"
)

// Rmdir removes an empty directory, which may go into the trash. Ino and EndDelegation have the same meaning as in
// Unlink.
//
// Errors: fault.NotExist, NotDir, NotEmpty.
type Rmdir struct {
	Dir  Ino
	Name string
	Time Time
	Ino  Ino

	Origin        RemovalOrigin
	By            Actor
	EndDelegation bool
}

func (Rmdir) kind() *opDescriptor { return rmdirOp }

var rmdirOp = registerOp(opSpec[Rmdir]{
	number:   4,
	name:     "rmdir",
	OpTraits: OpTraits{Removal, FitsAlways, Batched},
	sender:   users,
	userMay:  func(a *opApplier, o Rmdir) (bool, error) { return a.mayRemoveName(o.Dir, o.Name) },
	touches:  func(o Rmdir) TouchedInodes { return TouchedInodes{Old: []NameInDir{{o.Dir, o.Name}}} },
	fields: func(f *wire.FieldCodec, o *Rmdir) {
		entryFields(f, &o.Dir, &o.Name)
		wire.Ints(f, &o.Time)
		more := o.Origin.isRecorded() || o.By != 0 || o.EndDelegation
		if f.More(o.Ino != 0 || more) {
			wire.Uints(f, &o.Ino)
		}
		if f.More(more) {
			o.Origin.fields(f)
		}
		lastRemovalFields(f, &o.By, &o.EndDelegation)
	},
	apply: withoutResult((*opApplier).rmdir),
})

func (a *opApplier) rmdir(op Rmdir) error {
	dir, e, n, err := a.lookupEntry(op.Dir, op.Name, op.Ino)
	if err != nil {
		return err
	}
	if err := a.checkEmptyDir(n); err != nil {
		return err
	}

	a.resultInode = n
	a.addEvent(EventRemove, n, NameInDir{dir.Ino, e.name}, NameInDir{})
	dir.Nlink--
	if err := a.removeDirEntry(dir, e, op.Time); err != nil {
		return err
	}
	err = a.dropNameToTrash(n, dir, TrashEntry{
		NameInDir: NameInDir{dir.Ino, e.name},
		Time:      op.Time,
		Origin:    op.Origin,
		By:        Remover{User: op.By},
	})
	if err != nil || !op.EndDelegation {
		return err
	}
	return a.undelegateTrashed(n)
}

// checkEmptyDir returns fault.NotDir or NotEmpty if rmdir and rename must not remove n.
func (a *opApplier) checkEmptyDir(n *loadedInode) error {
	if n.Type != Dir {
		return fault.New("directory", fault.NotDir, "inode %d", n.Ino)
	}
	if n.Size != 0 {
		return fault.New("directory", fault.NotEmpty, "inode %d has %d entries", n.Ino, n.Size)
	}
	return nil
}
