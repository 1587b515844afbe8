package segment

import (
	"context"

	"dfs/blockstore"
	"dfs/net/fault"
)

var _ blockstore.ExtentOwnerLookup = (*Store)(nil)

// OwnerOf implements blockstore.ExtentOwnerLookup. It reads the header of the extent's record.
func (s *Store) OwnerOf(
	ctx context.Context, id blockstore.ID,
) (owner blockstore.ExtentOwner, blocks uint32, err error) {
	const op = "segment note"
	err = s.withRecord(ctx, op, id, func(seg *segmentFile, e *indexEntry) (err error) {
		blocks = e.blocks
		owner, err = s.readOwner(seg, id, e)
		return err
	})
	if err == nil && blocks == 0 { // there is no record
		err = fault.New(op, fault.NotExist, "%v", id)
	}
	return owner, blocks, err
}

func (s *Store) readOwner(seg *segmentFile, id blockstore.ID, e *indexEntry) (blockstore.ExtentOwner, error) {
	b := make([]byte, headerSize)
	if err := readAt(seg, b, e.offset); err != nil {
		return blockstore.ExtentOwner{}, err
	}
	h, err := decodeHeader(s.id.Store, b)
	if err == nil && h.extent != id {
		err = fault.New("header", fault.Corrupt, "of %v, not %v", h.extent, id)
	}
	return h.owner, err
}
