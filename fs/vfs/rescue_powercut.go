package vfs

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"dfs/fs/meta"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

// powerCutRescue is the rescue of the bytes that a power cut has left in the journal of a file, or in extents that only
// the journal names.
type powerCutRescue struct {
	rescueCopy
	original meta.LastKnownFileAttrs
}

// newPowerCutRescue collects the bytes of the journaled changes, in order. It leaves out the records that the file st
// has committed.
func newPowerCutRescue(
	st meta.Inode, original meta.LastKnownFileAttrs, changes []writeback.JournaledChange,
) powerCutRescue {
	r := powerCutRescue{original: original}
	for _, c := range changes {
		switch op := c.Op.(type) {
		case meta.Commit:
			r.size = max(r.size, op.End)
			r.mtime = max(r.mtime, op.Time)
			for _, e := range op.Extents {
				r.pieces = append(r.pieces, rescuedPiece{off: e.Off, end: min(e.End(), r.size), extent: e})
			}
		case meta.SetAttr: // a truncation
			r.size = op.Size
			for i := range r.pieces {
				r.pieces[i].end = min(r.pieces[i].end, r.size)
			}
		default: // a record with the bytes of a delayed flush
			_, number, _ := writeback.ReadNumbers(c.Record)
			if writes, err := writeback.ReadChanges(c.Record); err == nil && !writeback.IsRecordCompleted(st, number) {
				r.original.Set(writes.Attrs())
				r.size = max(r.size, writes.Commit(st).End)
				r.add(writes)
			}
		}
	}
	r.pieces = slices.DeleteFunc(r.pieces, func(p rescuedPiece) bool { return p.end <= p.off })
	return r
}

// Rescue copies changes of ino into the lost+found directory of their owner, and never touches the file itself. They
// are from an unsealed journal, which a power cut may have left incomplete. Rescue returns the durable copy, or 0 if
// none is needed. partial says that the copy may lack bytes. A call that has failed or was cut short can be repeated.
func (f *FS) Rescue(
	ctx context.Context, ino meta.Ino, original meta.LastKnownFileAttrs, changes []writeback.JournaledChange,
) (copy meta.Ino, partial bool, err error) {
	var st meta.Inode
	if err := f.withNewest(func(v meta.View) (err error) {
		st, err = v.Stat(ino)
		return err
	}); err != nil && !errors.Is(err, fault.NotExist) {
		return 0, false, err
	}

	r := newPowerCutRescue(st, original, changes)
	r.ino = ino
	if len(r.pieces) == 0 {
		return 0, false, nil
	}

	// No copy is needed if the file has all the bytes. Lost pieces cannot be compared, so they prove nothing.
	if st.Size >= r.size {
		if has, err := f.containsBytes(ctx, ino, &r.rescuedBytes); err != nil || (has && !r.anyLost()) {
			return 0, false, err
		}
	}

	if err := f.rescueInLostFound(ctx, &r.rescueCopy, r.original); err != nil {
		return 0, false, err
	}
	err = cmp.Or(f.proposer.Released(ctx, r.namedIndex), f.secureNames(ctx, r.copyIno))
	return r.copyIno, r.completeUpTo() < max(r.size, r.original.Size), err
}
