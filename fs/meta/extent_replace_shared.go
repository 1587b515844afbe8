package meta

import (
	"dfs/blockstore/blockset"
	"dfs/net/fault"
	"dfs/net/wire"
)

// ReplaceSharedExtents is ReplaceExtents for an extent that several records name, so that they also share its
// replacement. The op for the first record brings the new extent, which has reference counts from then on. The ops for
// the other records set Again, and name the same new extent. If that has been freed meanwhile, the error is
// fault.Conflict.
type ReplaceSharedExtents struct {
	ReplaceExtents
	Again bool
}

func (ReplaceSharedExtents) kind() *opDescriptor { return replaceSharedExtentsOp }

var replaceSharedExtentsOp = registerOp(opSpec[ReplaceSharedExtents]{
	number:   31,
	name:     "encrypt shared extents",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *ReplaceSharedExtents) {
		wire.Bools(f, &o.Again)
		replaceFields(f, &o.ReplaceExtents)
	},
	apply: withoutResult(func(a *opApplier, o ReplaceSharedExtents) error {
		return a.replaceExtents(o.ReplaceExtents, func(n *loadedInode, rec extentRecord) error {
			return a.addSharedExtent(n, rec, o.Again)
		}, false)
	}),
})

// addSharedExtent adds rec to n's map, with reference counts. If alreadyShared is set, all its blocks must have
// references on all its peers. Otherwise they were freed, and the error is fault.Conflict.
func (a *opApplier) addSharedExtent(n *loadedInode, rec extentRecord, alreadyShared bool) error {
	if err := a.checkHasMember(rec.Location.Peers); err != nil {
		return err
	}
	for _, p := range rec.Location.Peers {
		refs, err := a.loadRefCounts(rec.Span.Extent, p)
		if err != nil {
			return err
		}
		run := blockset.Run{First: rec.Span.First, End: rec.Span.First + rec.Span.Count}
		if alreadyShared && !refs.counts.blocks().Covers(run) {
			return fault.New("renew", fault.Conflict, "%v was freed on %s", rec.Span.Extent, p.Short())
		}
	}

	if err := a.addRefs(rec.Span, rec.Location.Peers); err != nil {
		return err
	}
	rec.shared = true
	a.change.Added = append(a.change.Added, InodeExtentPair{n.Ino, rec.Extent})
	return a.addRecord(n, rec)
}
