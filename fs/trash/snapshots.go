package trash

import (
	"context"

	"dfs/fs/meta"
)

// FreedBy returns the room that the removal of snapshots would give, without copies. The part inTrash belongs to files
// in the trash, which can then give way.
func FreedBy(
	ctx context.Context, v *meta.StateView, snapshots []meta.Snapshot,
) (bytes, inTrash int64, err error) {
	baseBytes, baseInTrash, err := freeWithout(ctx, v, nil)
	if err != nil {
		return 0, 0, err
	}
	bytes, inTrash, err = freeWithout(ctx, v, snapshots)
	return bytes - baseBytes, max(0, inTrash-baseInTrash), err
}

// freeWithout returns the bytes that neither a file nor one of the other snapshots needs, and their part in the trash.
func freeWithout(
	ctx context.Context, v *meta.StateView, removedSnapshots []meta.Snapshot,
) (bytes, inTrash int64, err error) {
	f, err := v.NewFreeingForecast(removedSnapshots)
	if err == nil {
		err = f.DeleteShadows()
	}
	if err != nil {
		return 0, 0, err
	}
	held, err := countHeld(v)
	if err == nil {
		err = eachUnreaped(v, held.files, f.DeleteFile)
	}
	if err != nil {
		return 0, 0, err
	}
	outsideTrash := f.Size
	err = forEachTrashedFile(ctx, v, 0, held.files, f.DeleteFile)
	return f.Size, f.Size - outsideTrash, err
}
