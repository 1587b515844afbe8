package segment

import (
	"context"

	"dfs/blockstore"
)

// Export reads an extent from the disk like Examine, and also returns its good blocks as a patch for another store. The
// patch has no blocks if none is good, or if the extent is unknown.
func (s *Store) Export(
	ctx context.Context, id blockstore.ID,
) (p blockstore.RepairPatch, c blockstore.ExtentHealth, err error) {
	err = s.withRecord(ctx, "segment export", id, func(seg *segmentFile, e *indexEntry) error {
		var read examinedBlocks
		c, read = s.examine(seg, id, e)
		p = blockstore.RepairPatch{ID: id, Blocks: c.Blocks, Set: read.set.Minus(c.Bad), Note: c.Note, Key: c.Key}
		if len(c.Bad) == 0 {
			p.Data = read.data
			p.Sums = read.sums
			return nil
		}
		for _, run := range p.Set {
			for b := run.First; b < run.End; b++ {
				block, sum, _ := read.block(b)
				p.Data = append(p.Data, block...)
				p.Sums = append(p.Sums, sum)
			}
		}
		return nil
	})
	return p, c, err
}
