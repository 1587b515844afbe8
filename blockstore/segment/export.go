package segment

import (
	"context"

	"dfs/blockstore"
)

// Export reads an extent from the disk like Examine, and also returns its good blocks as a patch for another store. The
// patch has no blocks if none is good, or if the extent is unknown.
func (s *Store) Export(
	ctx context.Context, id blockstore.ID,
) (patch blockstore.RepairPatch, health blockstore.ExtentHealth, err error) {
	err = s.withRecord(ctx, "segment export", id, func(seg *segmentFile, e *indexEntry) error {
		var read scrubbedBlockData
		health, read = s.examine(seg, id, e)
		patch = blockstore.RepairPatch{
			ID:     id,
			Blocks: health.Blocks,
			Set:    read.set.Minus(health.Bad),
			Note:   health.Note,
			Key:    health.Key,
		}
		if len(health.Bad) == 0 {
			patch.Data = read.data
			patch.Sums = read.sums
			return nil
		}
		for _, run := range patch.Set {
			for b := run.First; b < run.End; b++ {
				block, sum, _ := read.block(b)
				patch.Data = append(patch.Data, block...)
				patch.Sums = append(patch.Sums, sum)
			}
		}
		return nil
	})
	return patch, health, err
}
