package vfs

import (
	"context"
	"errors"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// CreateDraft copies src into a draft, which is a new file without a name. src may be in the trash or in a snapshot.
// The files share their blocks if their layouts allow that. prepare runs while the draft is empty, and finish when it
// is whole and synced. Unless finish gives it a name, the draft is deleted like any orphan. CreateDraft checks no
// rights.
func (f *FS) CreateDraft(
	ctx context.Context, src meta.Inode, file meta.Create, prepare, finish func(meta.Inode) error,
) error {
	defer f.files.unpin(f.files.pin(src.Ino)) // the pin keeps src from being deleted; see OpenOrphans
	draft, pinned, err := f.createPinnedDraft(ctx, file)
	if err != nil {
		return err
	}
	defer f.files.unpin(pinned)

	if err := prepare(draft); err != nil {
		return err
	}

	// If the blocks cannot be shared, the bytes are copied.
	err = f.cloneWhole(ctx, src, draft.Ino)
	if errors.Is(err, fault.Unsupported) || errors.Is(err, fault.TooManyLinks) {
		err = f.copyWhole(ctx, src, draft.Ino)
	}
	if err != nil {
		return err
	}

	if err := f.syncCommitted(ctx, draft.Ino); err != nil {
		return err
	}

	// The copy took several steps, and src may have changed between them.
	if err := f.checkUnchanged(ctx, src); err != nil {
		return err
	}

	return finish(draft)
}

// cloneWhole makes the empty file dst share all blocks of src, with one op for every cloneExtentsMax extents.
func (f *FS) cloneWhole(ctx context.Context, src meta.Inode, dst meta.Ino) error {
	for off := int64(0); off < src.Size; {
		op := meta.CloneRange{Src: src.Ino, Dst: dst, SrcOff: off, DstOff: off, N: src.Size - off, Time: f.now()}
		err := f.awaitNewest(ctx, func(v meta.View) error {
			pieces, err := v.ExtentsFrom(src.Ino, off, cloneExtentsMax)
			if len(pieces) == cloneExtentsMax {
				op.N = pieces[cloneExtentsMax-1].Off - off
			}
			return err
		})
		if err != nil {
			return err
		}

		if _, err := f.proposer.ApplyUnreleased(ctx, op); err != nil {
			return err
		}
		off += op.N
	}
	return nil
}

// copyWhole reads all bytes of src and stores them in dst. It returns fault.Damaged if no peer has some of them.
func (f *FS) copyWhole(ctx context.Context, src meta.Inode, dst meta.Ino) error {
	contents := rescuedBytes{ino: src.Ino, size: src.Size, mtime: src.Mtime}
	err := f.awaitNewest(ctx, func(v meta.View) error {
		pieces, err := v.Extents(src.Ino, 0, src.Size)
		for _, e := range pieces {
			contents.pieces = append(contents.pieces, rescuedPiece{off: e.Off, end: min(e.End(), src.Size), extent: e})
		}
		return err
	})
	if err != nil {
		return err
	}

	if err := f.storeRescuedBytes(ctx, dst, &contents); err != nil {
		return err
	}
	if contents.anyLost() {
		return fault.New("vfs draft", fault.Damaged, "no peer has some bytes of inode %d", src.Ino)
	}
	return nil
}

// checkUnchanged returns fault.Conflict unless the file still has the bytes that it had as before. An orphan counts as
// changed, because its map may be partly deleted, which would look like holes.
func (f *FS) checkUnchanged(ctx context.Context, before meta.Inode) error {
	return f.awaitNewest(ctx, func(v meta.View) error {
		current, err := v.Stat(before.Ino)
		if err == nil && (current.IsOrphan() || current.DataGen != before.DataGen || current.Size != before.Size) {
			err = fault.New("vfs", fault.Conflict, "inode %d has just been changed or dropped", before.Ino)
		}
		return err
	})
}

// ReadStored returns up to size committed bytes of a file, which may be in the trash or in a snapshot. It checks no
// rights, and fails if the file has other bytes by now.
func (f *FS) ReadStored(ctx context.Context, file meta.Inode, off, size int64) ([]byte, error) {
	size = min(size, file.Size-off)
	if size <= 0 {
		return nil, nil
	}
	data, err := f.readCommitted(ctx, file.Ino, off, off+size)
	if err != nil {
		return nil, err
	}
	return data, f.checkUnchanged(ctx, file)
}
