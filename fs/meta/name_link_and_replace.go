package meta

import (
	"dfs/net/fault"
	"dfs/net/wire"
)

// LinkAndReplace puts a file without a name in the place of the file Name. It is a Link to the free name Via, followed
// by a Rename from there, but in one op. So quotas count only the difference between the files, and a failure leaves no
// name behind.
//
// Errors: those of Link and Rename, fault.Stale, and Invalid (the file has a name, or Via equals Name).
type LinkAndReplace struct {
	Ino       Ino
	Dir       Ino
	Name, Via string
	Over      Ino // as in Rename
	Time      Time
	By        Actor
}

func (LinkAndReplace) kind() *opDescriptor { return linkAndReplaceOp }

var linkAndReplaceOp = registerOp(opSpec[LinkAndReplace]{
	number:   180,
	name:     "supplant",
	OpTraits: OpTraits{Naming, NeedsRoom, Proposed},
	sender:   users,
	userMay: func(a *opApplier, o LinkAndReplace) (bool, error) {
		return a.mayRemoveName(o.Dir, o.Name)
	},
	touches: func(o LinkAndReplace) TouchedInodes {
		return TouchedInodes{Inos: []Ino{o.Ino}, Old: []NameInDir{{o.Dir, o.Name}}, Overwrites: o.Over}
	},
	fields: func(f *wire.FieldCodec, o *LinkAndReplace) {
		wire.Uints(f, &o.Ino, &o.Over)
		entryFields(f, &o.Dir, &o.Name)
		wire.String(f, &o.Via, nameLimit)
		wire.Ints(f, &o.Time)
		wire.Uint32s(f, &o.By)
	},
	apply: withoutResult((*opApplier).linkAndReplace),
})

func (a *opApplier) linkAndReplace(op LinkAndReplace) error {
	n, err := a.requireInode(op.Ino)
	if err != nil {
		return err
	}
	if n.Nlink > 0 {
		return fault.New("supplant", fault.Invalid, "inode %d has a name", op.Ino)
	}
	if op.Via == op.Name { // the rename would do nothing, and the Change would list no name
		return fault.New("supplant", fault.Invalid, "both names are %q", op.Name)
	}

	namesBefore := len(a.change.Names)
	if err := a.link(Link{Ino: op.Ino, Dir: op.Dir, Name: op.Via, Time: op.Time}); err != nil {
		return err
	}

	// Mounts expect exactly the two names of a rename in the Change, and the rename lists Via again.
	a.change.Names = a.change.Names[:namesBefore]
	return a.rename(Rename{
		OldDir:  op.Dir,
		OldName: op.Via,
		NewDir:  op.Dir,
		NewName: op.Name,
		Over:    op.Over,
		Time:    op.Time,
		By:      op.By,
	})
}
