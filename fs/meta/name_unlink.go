package meta

import (
	"dfs/net/fault"
	"dfs/net/wire"
)

// Unlink removes the name of a file. An inode that loses its last name goes into the trash, or else becomes an orphan,
// which exists until a ReapOrphans op deletes it. If Ino is not 0, the name must refer to that inode.
//
// Errors: fault.NotExist, IsDir, Conflict (see NotLast).
type Unlink struct {
	Dir  Ino
	Name string
	Time Time
	Ino  Ino
	// Unflushed says that the mount has not flushed the file since its close. If no bytes of it were ever committed, it
	// bypasses the trash, so that the mount may drop them. Since level.Safety.
	Unflushed bool
	Origin    RemovalOrigin
	// NotLast makes the op fail with fault.Conflict if the file has no other name. It protects a file whose Link to
	// another name was queued before this op, and which the log may have refused. Since level.Programs.
	NotLast bool
	By      Actor
	// EndDelegation also ends the proposer's delegation of the inode, if only the trash keeps it then. The mount must
	// have no changes of it that come after this op. Since level.WayBack.
	EndDelegation bool
}

func (Unlink) kind() *opDescriptor { return unlinkOp }

var unlinkOp = registerOp(opSpec[Unlink]{
	number:   3,
	name:     "unlink",
	OpTraits: OpTraits{Removal, FitsAlways, Batched},
	sender:   users,
	userMay:  func(a *opApplier, o Unlink) (bool, error) { return a.mayRemoveName(o.Dir, o.Name) },
	touches: func(o Unlink) TouchedInodes {
		return TouchedInodes{Old: []NameInDir{{o.Dir, o.Name}}, Overwrites: o.Ino}
	},
	fields: func(f *wire.FieldCodec, o *Unlink) {
		entryFields(f, &o.Dir, &o.Name)
		wire.Ints(f, &o.Time)
		afterOrigin := o.NotLast || o.By != 0 || o.EndDelegation
		more := o.Unflushed || o.Origin.isRecorded() || afterOrigin
		if f.More(o.Ino != 0 || more) {
			wire.Uints(f, &o.Ino)
		}
		if f.More(more) { // since level.Safety
			wire.Bools(f, &o.Unflushed)
		}
		if f.More(o.Origin.isRecorded() || afterOrigin) {
			o.Origin.fields(f)
		}
		if f.More(afterOrigin) { // since level.Programs
			wire.Bools(f, &o.NotLast)
		}
		lastRemovalFields(f, &o.By, &o.EndDelegation)
	},
	apply: withoutResult((*opApplier).unlink),
})

// lastRemovalFields encodes or decodes the last fields of Unlink and Rmdir, which they have since level.WayBack.
func lastRemovalFields(f *wire.FieldCodec, by *Actor, endDelegation *bool) {
	if f.More(*by != 0 || *endDelegation) {
		wire.Uint32s(f, by)
	}
	if f.More(*endDelegation) {
		wire.Bools(f, endDelegation)
	}
}

func (a *opApplier) unlink(op Unlink) error {
	dir, e, n, err := a.lookupEntry(op.Dir, op.Name, op.Ino)
	if err != nil {
		return err
	}
	if n.Type == Dir {
		return fault.New("unlink", fault.IsDir, "%q", op.Name)
	}
	if op.NotLast && n.Nlink == 1 {
		return fault.New("unlink", fault.Conflict, "%q has become the last name of its file", op.Name)
	}

	a.resultInode = n
	a.addEvent(EventRemove, n, NameInDir{dir.Ino, e.name}, NameInDir{})
	if err := a.removeDirEntry(dir, e, op.Time); err != nil {
		return err
	}

	// A new file that has no committed bytes and has replaced no other leaves nothing worth keeping in the trash.
	if op.Unflushed && n.DataGen == 0 && n.Nlink == 1 && n.trash.entries == 0 && !n.saveTracking.replacedAnother {
		return a.dropName(n, dir, TrashEntry{NameInDir: NameInDir{dir.Ino, e.name}, Time: op.Time})
	}

	if err := a.noteRemoval(dir, n, e, op); err != nil {
		return err
	}
	if err := a.passHoldOfBackup(&n.Inode); err != nil {
		return err
	}
	successorLink, err := a.endMoveAsideSave(n, dir, op.Time)
	if err != nil {
		return err
	}
	err = a.dropNameToTrash(n, dir, TrashEntry{
		NameInDir:          NameInDir{dir.Ino, e.name},
		Time:               op.Time,
		Origin:             op.Origin,
		By:                 Remover{User: op.By},
		TrashSuccessorLink: successorLink,
	})
	if err != nil || !op.EndDelegation {
		return err
	}
	return a.undelegateTrashed(n)
}
