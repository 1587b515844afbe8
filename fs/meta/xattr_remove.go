package meta

import (
	"dfs/fs/acl"
	"dfs/net/fault"
	"dfs/net/wire"
)

// RemoveXattr removes an extended attribute. Removing an ACL that does not exist is no error.
//
// Errors: fault.Stale, NotExist, and the errors that SetXattr returns for a bad name.
type RemoveXattr struct {
	Ino  Ino
	Name string
	Time Time
}

func (RemoveXattr) kind() *opDescriptor { return removeXattrOp }

var removeXattrOp = registerOp(opSpec[RemoveXattr]{
	number:   21,
	name:     "remove an extended attribute",
	OpTraits: OpTraits{Xattrs, FitsAlways, Batched},
	sender:   users,
	userMay:  (*opApplier).mayRemoveXattr,
	touches:  func(o RemoveXattr) TouchedInodes { return touchedByAttrs(o.Ino, true, o.Time) },
	fields: func(f *wire.FieldCodec, o *RemoveXattr) {
		entryFields(f, &o.Ino, &o.Name)
		wire.Ints(f, &o.Time)
	},
	apply: withoutResult((*opApplier).removeXattr),
})

func (a *opApplier) removeXattr(op RemoveXattr) error {
	n, err := a.requireInode(op.Ino)
	if err != nil {
		return err
	}

	a.resultInode = n
	if err := checkXattr(n.Type, op.Name); err != nil {
		return err
	}

	old, exists, err := a.loadXattr(n, op.Name)
	if err != nil {
		return err
	}
	switch {
	case !exists && IsACL(op.Name):
		return nil
	case !exists:
		return fault.New("extended attribute", fault.NotExist, "%q", op.Name)
	}

	n.Ctime = a.nextCtime(n.Ctime, op.Time)
	a.touch(n)
	if err := a.recordAttrSetter(n, IsACL(op.Name)); err != nil {
		return err
	}
	return a.dropXattr(n, op.Name, len(old), exists)
}

// mayRemoveXattr reports whether a peer with the role User may propose op.
func (a *opApplier) mayRemoveXattr(op RemoveXattr) (bool, error) {
	// Every writer may remove capabilities, because its kernel does that before the write.
	if op.Name == Capability {
		return a.nonRootMay(op.Ino, acl.MayWrite)
	}
	return a.mayChangeXattr(op.Ino, op.Name)
}
