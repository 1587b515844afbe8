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

// powerCutJournalBytes has the bytes of a file that a power cut has left in the journal, or in extents that only the
// journal names.
type powerCutJournalBytes struct {
	rescueCopy
	original meta.LastKnownFileAttrs
}

// newPowerCutJournalBytes leaves out the records that the file st has committed.
func newPowerCutJournalBytes(
	st meta.Inode, original meta.LastKnownFileAttrs, changes []writeback.JournaledChange,
) powerCutJournalBytes {
	s := powerCutJournalBytes{original: original}
	for _, c := range changes {
		switch op := c.Op.(type) {
		case meta.Commit:
			s.size = max(s.size, op.End)
			s.mtime = max(s.mtime, op.Time)
			for _, e := range op.Extents {
				s.pieces = append(s.pieces, rescuedPiece{off: e.Off, end: min(e.End(), s.size), extent: e})
			}
		case meta.SetAttr:
			s.size = op.Size
			for i := range s.pieces {
				s.pieces[i].end = min(s.pieces[i].end, s.size)
			}
		default:
			_, number, _ := writeback.ReadNumbers(c.Record)
			if r, err := writeback.ReadChanges(c.Record); err == nil && !writeback.IsRecordCompleted(st, number) {
				s.original.Set(r.Attrs())
				s.size = max(s.size, r.Commit(st).End)
				s.add(r)
			}
		}
	}
	s.pieces = slices.DeleteFunc(s.pieces, func(p rescuedPiece) bool { return p.end <= p.off })
	return s
}

// Rescue copies changes of ino from an unsealed journal into the lost+found directory of their owner, and never touches
// the file itself. It returns the durable copy, or 0 if none is needed. partial says that the copy may lack bytes. A
// call that has failed or was cut short can be repeated.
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

	s := newPowerCutJournalBytes(st, original, changes)
	s.ino = ino
	if len(s.pieces) == 0 {
		return 0, false, nil
	}

	if st.Size >= s.size {
		if has, err := f.containsBytes(ctx, ino, &s.rescuedBytes); err != nil || (has && !s.anyLost()) {
			return 0, false, err
		}
	}

	if err := f.rescueInLostFound(ctx, &s.rescueCopy, s.original); err != nil {
		return 0, false, err
	}
	err = cmp.Or(f.proposer.Released(ctx, s.namedIndex), f.secureNames(ctx, s.copyIno))
	return s.copyIno, s.completeUpTo() < max(s.size, s.original.Size), err
}
