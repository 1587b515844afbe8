package vfs

import (
	"bytes"
	"context"
	"slices"

	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

// rescuedBytes has the bytes of one file that need a rescue. They are in memory, or in orphaned extents.
type rescuedBytes struct {
	ino    meta.Ino       // the original file
	pieces []rescuedPiece // later ones replace earlier ones
	size   int64          // the copy is at least this long
	mtime  meta.Time
}

// rescuedPiece is the range [off, end) of rescuedBytes.
type rescuedPiece struct {
	off, end     int64
	data         []byte // nil: the bytes are in the extent
	extent       extent.Extent
	paddingBytes int64 // so many bytes before end may be padding of the last block; 0 after a read
	lost         bool  // its last read found that no peer has the extent
}

// add appends the writes of a journal record or a flush as pieces.
func (b *rescuedBytes) add(r writeback.Changes) {
	b.mtime = max(b.mtime, r.Mtime())
	r.ForEachRun(func(off int64, data []byte) {
		b.pieces = append(b.pieces, rescuedPiece{off: off, end: off + int64(len(data)), data: data})
	})
}

// end returns the size of the copy. It may still grow until all pieces have been read, if bytes that might have been
// padding turn out to be data.
func (b *rescuedBytes) end() int64 {
	end := b.size
	for _, p := range b.pieces {
		end = max(end, p.end-p.paddingBytes)
	}
	return end
}

// completeUpTo returns the offset before which the copy has all bytes.
func (b *rescuedBytes) completeUpTo() (end int64) {
	for _, p := range b.pieces {
		if p.off <= end && !p.lost {
			end = max(end, p.end)
		}
	}
	return end
}

// anyLost reports whether readPiece has found that some piece is lost.
func (b *rescuedBytes) anyLost() bool {
	return slices.ContainsFunc(b.pieces, func(p rescuedPiece) bool { return p.lost })
}

// readPiece returns the bytes of p, a piece of the file ino. If the peers answer but have lost the bytes, it sets
// p.lost, and returns neither bytes nor an error.
func (f *FS) readPiece(ctx context.Context, ino meta.Ino, p *rescuedPiece) ([]byte, error) {
	if p.data != nil {
		return p.data[:p.end-p.off], nil
	}

	data := make([]byte, p.end-p.off)
	err := f.readExtent(ctx, ino, p.extent, p.off, data)

	// A missing extent counts as lost only if its peers have all their disks.
	if isGoneForGood(err) && f.opts.DiskAway(p.extent.Location) {
		return nil, fault.New("vfs rescue", fault.Unreachable, "a disk that may have the data is offline")
	}

	p.lost = isGoneForGood(err)
	if p.lost {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	// Zeros at the end of the part that may be padding count as padding.
	dataLen := int64(len(data)) - p.paddingBytes
	data = data[:dataLen+int64(len(bytes.TrimRight(data[dataLen:], "\x00")))]
	p.end = p.off + int64(len(data))
	p.paddingBytes = 0
	return data, nil
}

// isGoneForGood reports whether err says that all peers of an extent have answered a read, and none has valid bytes.
func isGoneForGood(err error) bool {
	kind := fault.KindOf(err)
	return kind == fault.NotExist || kind == fault.Damaged
}

// containsBytes reports whether the committed bytes of the file ino certainly include all of rescued, apart from lost
// pieces. It returns an error if rescued cannot be read now, and false if the file cannot.
func (f *FS) containsBytes(ctx context.Context, ino meta.Ino, rescued *rescuedBytes) (bool, error) {
	for i := len(rescued.pieces) - 1; i >= 0; i-- {
		p := &rescued.pieces[i]
		want, err := f.readPiece(ctx, rescued.ino, p)
		if err != nil {
			return false, err
		}
		if len(want) == 0 {
			continue
		}

		got, err := f.readCommitted(ctx, ino, p.off, p.end)
		if err != nil {
			return false, nil // a second copy is better than none
		}

		for _, later := range rescued.pieces[i+1:] { // where a later piece replaces p, its own bytes were compared
			if from, to := max(later.off, p.off)-p.off, min(later.end, p.end)-p.off; from < to && !later.lost {
				copy(got[from:to], want[from:to])
			}
		}
		if !bytes.Equal(got, want) {
			return false, nil
		}
	}
	return true, nil
}

// readCommitted returns the bytes [off, end) of a file in the newest state.
func (f *FS) readCommitted(ctx context.Context, ino meta.Ino, off, end int64) ([]byte, error) {
	var m extent.Map
	err := f.withNewest(func(v meta.View) (err error) {
		m, err = v.Extents(ino, off, end-off)
		return err
	})

	data := make([]byte, end-off)
	for _, e := range m {
		if from, to := max(e.Off, off), min(e.End(), end); from < to && err == nil {
			err = f.readExtent(ctx, ino, e, from, data[from-off:to-off])
		}
	}
	return data, err
}
