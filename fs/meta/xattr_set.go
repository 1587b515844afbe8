package meta

import (
	"dfs/net/fault"
	"dfs/net/wire"
)

// SetXattr sets an extended attribute. Its namespace is user (of files and directories), trusted or security, or it is
// one of the two ACLs (in the Linux format; see fs/acl). An access ACL sets the mode. If the mode alone can express the
// whole ACL, the ACL is not stored.
//
// Errors: fault.Stale, NameTooLong, Invalid (the name, or an ACL), Unsupported (the namespace, ACLs of symlinks),
// Refused (user attributes of other types, reserved names), Permission (a default ACL on a file), TooBig (the value),
// NoSpace (too many), Exist (with XattrCreate), NotExist (with XattrReplace).
type SetXattr struct {
	Ino        Ino
	Name       string
	Value      []byte
	Flags      uint32 // XattrCreate or XattrReplace, as in setxattr(2)
	KillSetgid bool   // setting an access ACL also clears the file's setgid bit
	Time       Time
}

func (SetXattr) kind() *opDescriptor { return setXattrOp }

var setXattrOp = registerOp(opSpec[SetXattr]{
	number:   20,
	name:     "set an extended attribute",
	OpTraits: OpTraits{Xattrs, NeedsRoom, Batched},
	sender:   users,
	userMay:  func(a *opApplier, o SetXattr) (bool, error) { return a.mayChangeXattr(o.Ino, o.Name) },
	touches:  func(o SetXattr) TouchedInodes { return touchedByAttrs(o.Ino, true, o.Time) },
	fields: func(f *wire.FieldCodec, o *SetXattr) {
		entryFields(f, &o.Ino, &o.Name)
		wire.Bytes(f, &o.Value, 2*XattrValueMax)
		wire.Uint32s(f, &o.Flags)
		wire.Bools(f, &o.KillSetgid)
		wire.Ints(f, &o.Time)
	},
	apply: withoutResult((*opApplier).setXattr),
})

// Flags of SetXattr.
const (
	XattrCreate  = 1
	XattrReplace = 2
)

func (a *opApplier) setXattr(op SetXattr) error {
	n, err := a.requireInode(op.Ino)
	if err != nil {
		return err
	}

	a.resultInode = n
	if err := checkXattr(n.Type, op.Name); err != nil {
		return err
	}
	if len(op.Value) > XattrValueMax {
		return fault.New("extended attribute", fault.TooBig, "%d bytes", len(op.Value))
	}

	old, exists, err := a.loadXattr(n, op.Name)
	switch {
	case err != nil:
		return err
	case exists && op.Flags&XattrCreate != 0:
		return fault.New("extended attribute", fault.Exist, "%q", op.Name)
	case !exists && op.Flags&XattrReplace != 0:
		return fault.New("extended attribute", fault.NotExist, "%q", op.Name)
	}

	n.Ctime = a.nextCtime(n.Ctime, op.Time)
	a.touch(n)
	if err := a.recordAttrSetter(n, IsACL(op.Name)); err != nil {
		return err
	}

	value := op.Value
	if IsACL(op.Name) {
		if value, err = a.applyACL(n, op); err != nil {
			return err
		}
	}

	// The mode says all that this ACL says, so the ACL is not stored.
	if value == nil && op.Name == AccessACL {
		return a.dropXattr(n, op.Name, len(old), exists)
	}
	return a.putXattr(n, op.Name, value, len(old), exists)
}
