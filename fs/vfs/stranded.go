package vfs

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

// stranded has the bytes of a file that a power cut has left in the journal, or in extents that only the journal names.
type stranded struct {
	label  meta.Label
	pieces []strandedPiece // later ones replace earlier ones
	size   int64
}

type strandedPiece struct {
	off, end int64
	data     []byte // nil: the bytes are in the extent
	extent   extent.Extent
}

// strandedOf leaves out the records that the file st has committed.
func strandedOf(st meta.Inode, label meta.Label, changes []writeback.Journaled) stranded {
	s := stranded{label: label}
	for _, c := range changes {
		switch op := c.Op.(type) {
		case meta.Commit:
			s.size = max(s.size, op.End)
			for _, e := range op.Extents {
				s.pieces = append(s.pieces, strandedPiece{off: e.Off, end: min(e.End(), s.size), extent: e})
			}
		case meta.SetAttr:
			s.size = op.Size
			for i := range s.pieces {
				s.pieces[i].end = min(s.pieces[i].end, s.size)
			}
		default:
			_, number, _ := writeback.ReadNumbers(c.Record)
			if r, err := writeback.ReadReplay(c.Record); err == nil && !writeback.Completed(st, number) {
				s.label.Set(r.Attrs())
				s.size = max(s.size, r.Commit(st).End)
				r.Each(func(off int64, data []byte) {
					s.pieces = append(s.pieces, strandedPiece{off: off, end: off + int64(len(data)), data: data})
				})
			}
		}
	}
	s.pieces = slices.DeleteFunc(s.pieces, func(p strandedPiece) bool { return p.end <= p.off })
	return s
}

// Rescue copies changes of ino from an unsealed journal into the lost+found directory of their owner, and never touches
// the file itself. It returns the durable copy, or 0 if none is needed. partial says that the copy may lack bytes. The
// copy gets its name when it is complete, so a call that has failed or was cut short can be repeated.
func (f *FS) Rescue(
	ctx context.Context, ino meta.Ino, label meta.Label, changes []writeback.Journaled,
) (copy meta.Ino, partial bool, err error) {
	var st meta.Inode
	if err := f.newest(func(v meta.View) (err error) {
		st, err = v.Stat(ino)
		return err
	}); err != nil && !errors.Is(err, fault.NotExist) {
		return 0, false, err
	}
	s := strandedOf(st, label, changes)
	if len(s.pieces) == 0 || st.Size >= s.size && f.hasStranded(ctx, ino, s) {
		return 0, false, nil
	}
	var whole int64
	file := meta.Create{Name: label.Name, Type: meta.File, UID: s.label.UID, GID: s.label.GID, Time: f.now()}
	e, r, err := meta.CreateInLostFound(file, f.store, func(op meta.Op) (r meta.Result, err error) {
		c := op.(meta.Create)
		if c.Type == meta.Dir {
			return f.store.Apply(ctx, op)
		}
		err = f.newest(func(v meta.View) (err error) {
			r.Inode, err = v.Lookup(c.Dir, c.Name)
			return err
		})
		if errors.Is(err, fault.NotExist) {
			r.Inode.Ino, whole, err = f.copyStranded(ctx, c, s)
		} else if err == nil && (r.Inode.Size != s.size || !f.hasStranded(ctx, r.Inode.Ino, s)) {
			err = fault.Exist
		}
		return r, err
	})
	if err == nil {
		err = cmp.Or(f.delegations.WaitLogged(ctx), f.secureNames(ctx, e.Dir))
	}
	return r.Inode.Ino, whole < max(s.size, s.label.Size), err
}

func (f *FS) readStranded(ctx context.Context, ino meta.Ino, p strandedPiece) ([]byte, error) {
	if p.data != nil {
		return p.data[:p.end-p.off], nil
	}
	data := make([]byte, p.end-p.off)
	return data, f.readExtent(ctx, ino, p.extent, p.off, data)
}

// hasStranded reports whether the committed bytes of a file certainly include those of s.
func (f *FS) hasStranded(ctx context.Context, ino meta.Ino, s stranded) bool {
	return !slices.ContainsFunc(s.pieces, func(p strandedPiece) bool {
		want, err := f.readStranded(ctx, ino, p)
		var m extent.Map
		err = cmp.Or(err, f.newest(func(v meta.View) (err error) {
			m, err = v.Extents(ino, p.off, p.end-p.off)
			return err
		}))
		got := make([]byte, len(want))
		for _, e := range m {
			if from, to := max(e.Off, p.off), min(e.End(), p.end); from < to && err == nil {
				err = f.readExtent(ctx, ino, e, from, got[from-p.off:to-p.off])
			}
		}
		return err != nil || !bytes.Equal(got, want)
	})
}

// copyStranded makes the file c with the bytes of s. It has all of them before the offset whole.
func (f *FS) copyStranded(ctx context.Context, c meta.Create, s stranded) (ino meta.Ino, whole int64, err error) {
	e, o, err := f.Tmpfile(ctx, Caller{UID: c.UID, GID: c.GID}, c.Dir, 0o600, Mode{Write: true}, nil)
	if err != nil {
		return 0, 0, err
	}
	defer f.Release(o.Handle)
	ino = e.Inode.Ino
	for _, p := range s.pieces {
		data, err := f.readStranded(ctx, ino, p)
		if errors.Is(err, fault.NotExist) || errors.Is(err, fault.Damaged) { // its peers have lost power too
			continue
		}
		for at, n := 0, 0; at < len(data) && err == nil; at += n {
			n, err = f.Write(ctx, o.Handle, p.off+int64(at), data[at:], false)
		}
		if err != nil {
			return 0, 0, err
		}
		if p.off <= whole {
			whole = max(whole, p.end)
		}
	}
	if whole < s.size {
		_, err = f.Fsetattr(ctx, o.Handle, meta.SetAttr{Ino: ino, Mask: meta.SetSize, Size: s.size, Time: f.now()})
	}
	if err = cmp.Or(err, f.Fsync(ctx, o.Handle), f.Flush(ctx, o.Handle)); err == nil {
		_, err = f.store.Apply(ctx, meta.Link{Ino: ino, Dir: c.Dir, Name: c.Name, Time: f.now()})
		f.charges.named(ino)
	}
	return ino, whole, err
}
