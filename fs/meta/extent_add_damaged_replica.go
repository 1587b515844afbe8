package meta

import (
	"dfs/net/fault"
	"dfs/net/wire"
)

// AddDamagedExtentReplica is a ReplaceExtents that adds a holder to damaged pieces. They cannot be written anew, so the
// holder may be one that has, or had, other parts of their extent. It has mended what was readable into its store.
type AddDamagedExtentReplica struct{ ReplaceExtents }

func (AddDamagedExtentReplica) kind() *opDescriptor { return addDamagedExtentReplicaOp }

var addDamagedExtentReplicaOp = registerOp(opSpec[AddDamagedExtentReplica]{
	number:   97,
	name:     "name the remains of extents",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields:   func(f *wire.FieldCodec, o *AddDamagedExtentReplica) { replaceFields(f, &o.ReplaceExtents) },
	apply:    withoutResult((*opApplier).addDamagedExtentReplica),
})

// addDamagedExtentReplica refuses pieces on which a PowerCutTailCheck awaits reports, because a new holder would hide
// their loss.
func (a *opApplier) addDamagedExtentReplica(op AddDamagedExtentReplica) error {
	if err := a.replaceExtents(op.ReplaceExtents, a.addNewExtent, true); err != nil {
		return err
	}

	file := op.Ino
	if file.IsShadow() {
		file = a.resultInode.Parent
	}
	checks, err := getTailChecks(a.tx, file)
	for _, c := range checks {
		if err == nil && len(c.Waiting) > 0 && op.Old[len(op.Old)-1].Off >= c.from && op.Old[0].Off < c.to {
			err = fault.New("replace", fault.Conflict, "the end of inode %d is being checked", file)
		}
	}
	return err
}
