package meta

import (
	"dfs/cluster/level"
	"dfs/net/wire"
)

// NameRemains is a Replace that adds a holder to damaged pieces. They cannot be written anew, so the holder may be one
// that has, or had, other parts of their extent. It has mended what was readable into its store.
type NameRemains struct{ Replace }

func (NameRemains) kind() *kind { return nameRemainsOp }

var nameRemainsOp = describe(spec[NameRemains]{
	number: 97, name: "name the remains of extents", level: level.Homes, Traits: upkeep, sender: admins,
	fields: func(f *wire.Fields, o *NameRemains) { replaceFields(f, &o.Replace) },
	apply:  plain(func(a *apply, o NameRemains) error { return a.replace(o.Replace, a.addNew, true) }),
})
