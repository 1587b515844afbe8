package meta

import (
	"dfs/cluster/level"
	"dfs/net/fault"
	"dfs/net/wire"
)

// NameRemains is a Replace that adds a holder to damaged pieces. They cannot be written anew, so the holder may be one
// that has, or had, other parts of their extent. It has mended what was readable into its store.
type NameRemains struct{ Replace }

func (NameRemains) kind() *kind { return nameRemainsOp }

var nameRemainsOp = describe(spec[NameRemains]{
	number: 97, name: "name the remains of extents", level: level.Homes, Traits: upkeep, sender: admins,
	fields: func(f *wire.FieldCodec, o *NameRemains) { replaceFields(f, &o.Replace) },
	apply:  plain((*apply).nameRemains),
})

// nameRemains refuses pieces on which an EndCheck awaits reports, because a new holder would hide their loss.
func (a *apply) nameRemains(op NameRemains) error {
	if err := a.replace(op.Replace, a.addNew, true); err != nil {
		return err
	}

	file := op.Ino
	if file.IsShadow() {
		file = a.subject.Parent
	}
	checks, err := getEndChecks(a.tx, file)
	for _, c := range checks {
		if err == nil && len(c.Waiting) > 0 && op.Old[len(op.Old)-1].Off >= c.from && op.Old[0].Off < c.to {
			err = fault.New("replace", fault.Conflict, "the end of inode %d is being checked", file)
		}
	}
	return err
}
