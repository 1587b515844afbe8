package meta

import (
	"dfs/net/fault"
	"dfs/net/wire"
)

// AddDamagedExtentReplica is a ReplaceExtents that adds a peer to the holders of damaged pieces. That peer has put the
// readable blocks into its store. Unlike ReplaceExtents, the op accepts a peer that has, or had, other parts of the
// same extent, because a damaged piece cannot be copied to a new extent instead.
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

// addDamagedExtentReplica returns fault.Conflict for pieces on which a PowerCutTailCheck awaits reports, because a new
// holder would hide their loss.
func (a *opApplier) addDamagedExtentReplica(op AddDamagedExtentReplica) error {
	if err := a.replaceExtents(op.ReplaceExtents, a.addNewExtent, true); err != nil {
		return err
	}

	// The checks of a shadow's pieces are stored under its file.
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
