package blockstore

import (
	"context"

	"dfs/blockstore/blockset"
	"dfs/net/fault"
)

// ExtentHealth is the state of one extent as a store found it on its disk.
type ExtentHealth struct {
	Blocks uint32       // number when the extent was put; 0: the store does not know the extent
	Live   blockset.Set // blocks that a Get should find
	Bad    blockset.Set // live blocks that are rotten: wrong bytes, or right bytes of another place
	Note   ExtentOwner  // the note that the extent was put with
	Noted  bool         // Note is intact
	Key    uint32       // that the extent was put with; 0 also if Noted is false. Bad has whole runs of a sealed extent
}

// RepairPatch holds good blocks of an extent for a store that has lost them or let them rot.
type RepairPatch struct {
	ID     ID
	Blocks uint32       // number in the whole extent
	Set    blockset.Set // the blocks of the patch, not empty
	Data   []byte       // bytes of Set's blocks, in order
	Sums   []Sum        // one a block of Set
	Note   ExtentOwner  // for a store that has lost the extent's note
	Key    uint32       // that the extent was put with; if not 0, Set consists of whole runs
}

// Check returns fault.Invalid unless p is well-formed, and fault.Corrupt unless its blocks match their sums. Every
// Mender begins its Mend with it.
func (p *RepairPatch) Check() error {
	n := int(p.Set.Len())
	sealed := p.Key != 0
	if n == 0 || p.Blocks > MaxBlocks || len(p.Set.Minus(blockset.Of(0, p.Blocks))) > 0 ||
		(sealed && p.Set.RoundOut(RunBlocks, p.Blocks).Len() != p.Set.Len()) ||
		int64(len(p.Data)) != BytesOf(uint32(n), sealed) || len(p.Sums) != n {
		return fault.New("mend", fault.Invalid, "%d of %d blocks of extent %v in %d bytes",
			n, p.Blocks, p.ID, len(p.Data))
	}
	return Verify(p.Data, p.Sums)
}

// Mender is implemented by stores that can find rotten blocks and replace them. An extent is immutable, so a mended
// replica is the same replica: no other peer has to agree.
type Mender interface {
	// Examine reads the whole extent from the disk itself, past every cache. It verifies the blocks, their sums, and
	// that both belong there. Rot and an unknown extent are no errors.
	Examine(ctx context.Context, id ID) (ExtentHealth, error)

	// Mend makes p's blocks readable again. It leaves the extent's other live blocks as they are, rotten ones
	// included, and deleted blocks stay deleted. The new copy of a block is stored before the old one goes; it
	// survives a crash of the machine once Sync has returned. Errors are fault.NoSpace, fault.ReadOnly, and
	// fault.Conflict when the extent kept changing meanwhile.
	Mend(ctx context.Context, p RepairPatch) error
}
