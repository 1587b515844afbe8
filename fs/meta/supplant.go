package meta

import (
	"dfs/cluster/level"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Supplant puts a file without a name in the place of another file. It is a Link to the free name Via and a Rename from
// there, but in one op. So quotas count only the difference between the files, and a failure leaves no name behind.
type Supplant struct {
	Ino       Ino
	Dir       Ino
	Name, Via string
	Over      Ino // as in Rename
	Time      Time
}

func (Supplant) kind() *kind { return supplantOp }

var supplantOp = describe(spec[Supplant]{
	number: 180, name: "supplant", level: level.WayBack, Traits: Traits{Naming, NeedsRoom, Proposed},
	sender: users, userMay: func(a *apply, o Supplant) (bool, error) { return a.mayUnname(o.Dir, o.Name) },
	touches: func(o Supplant) Touched {
		return Touched{Inos: []Ino{o.Ino}, Old: []Entry{{o.Dir, o.Name}}, Overwrites: o.Over}
	},
	fields: func(f *wire.FieldCodec, o *Supplant) {
		wire.Uints(f, &o.Ino, &o.Over)
		entryFields(f, &o.Dir, &o.Name)
		wire.String(f, &o.Via, nameLimit)
		wire.Ints(f, &o.Time)
	},
	apply: plain((*apply).supplant),
})

func (a *apply) supplant(op Supplant) error {
	n, err := a.file(op.Ino)
	if err != nil {
		return err
	}
	if n.Nlink > 0 {
		return fault.New("supplant", fault.Invalid, "inode %d has a name", op.Ino)
	}
	if op.Via == op.Name { // the rename would list no name
		return fault.New("supplant", fault.Invalid, "both names are %q", op.Name)
	}

	names := len(a.ch.Names)
	if err := a.link(Link{Ino: op.Ino, Dir: op.Dir, Name: op.Via, Time: op.Time}); err != nil {
		return err
	}
	a.ch.Names = a.ch.Names[:names] // the rename lists that name again, and mounts expect exactly its two
	return a.rename(Rename{OldDir: op.Dir, OldName: op.Via, NewDir: op.Dir, NewName: op.Name, Over: op.Over,
		Time: op.Time})
}
