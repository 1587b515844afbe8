package disktest

import (
	"errors"
	"io"
	"iter"
	"os"
	"slices"

	"dfs/blockstore/disk"
)

// dirtyFile is a file whose bytes differ from those on the disk.
type dirtyFile struct {
	*os.File
	writes []unsyncedWrite  // not synced, the oldest first
	lost   map[int64][]byte // the disk's bytes of the sectors that a failed sync has given up, by offset
}

// unsyncedWrite is a change of bytes or of the size.
type unsyncedWrite struct {
	off, end int64  // off is the start of a sector
	old      []byte // the sectors from off on, as far as the file had them
	size     int64  // of the file before
	shrinks  bool
}

var zeroSector [Sector]byte

// sectors yields the offsets and the old bytes of the changed sectors.
func (w unsyncedWrite) sectors() iter.Seq2[int64, []byte] {
	return func(yield func(int64, []byte) bool) {
		for at, rest := w.off, w.old; at < w.end; at += Sector {
			old := zeroSector[:]
			if len(rest) > 0 {
				old, rest = rest[:Sector], rest[Sector:]
			}
			if !yield(at, old) {
				return
			}
		}
	}
}

func (d *Driver) recordWrite(c disk.Syscall) error {
	info, err := c.File.Stat()
	if err != nil {
		return err
	}

	w := unsyncedWrite{off: c.Off / Sector * Sector, end: c.Off + c.N, size: info.Size()}
	size := max(w.size, w.end)
	if c.Op == disk.OpResize {
		size = c.Off
		w.end = w.size
		w.shrinks = c.Off < w.size
	}
	if err := d.takeSpace(c.Path, size-w.size); err != nil {
		return err
	}

	f := d.files[idOf(info, nil)]
	if f == nil {
		f = &dirtyFile{lost: map[int64][]byte{}}
		f.File, err = os.OpenFile(pathOf(c.File), os.O_RDWR, 0)
		if err != nil {
			return err
		}
		d.files[idOf(info, nil)] = f
	}

	w.old = make([]byte, max(0, min(w.end, w.size)-w.off+Sector-1)/Sector*Sector)
	if _, err := f.ReadAt(w.old, w.off); err != nil && err != io.EOF {
		return err
	}
	for at := range w.sectors() {
		delete(f.lost, at)
	}

	f.writes = append(f.writes, w)
	return nil
}

func (d *Driver) syncBytes(file *os.File) {
	id := idOf(file.Stat())
	if f := d.files[id]; f != nil {
		f.writes = nil
		if len(f.lost) == 0 {
			f.Close()
			delete(d.files, id)
		}
	}
}

func (d *Driver) failSync(file *os.File) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if f := d.files[idOf(file.Stat())]; f != nil {
		for _, w := range slices.Backward(f.writes) {
			for at, old := range w.sectors() {
				f.lost[at] = old
			}
		}
		f.writes = nil
	}
}

// dropLostWrites reveals the losses of failed syncs.
func (d *Driver) dropLostWrites(file *os.File) error {
	f := d.files[idOf(file.Stat())]
	if f == nil {
		return nil
	}
	defer clear(f.lost)
	return f.undo(f.File, SurvivalOdds{Share: 1})
}

// undo takes changes out of a copy of f. The size and each sector end up as they were at some moment since the last
// sync, but not all at the same moment.
func (f *dirtyFile) undo(in *os.File, odds SurvivalOdds) error {
	size, err := in.Seek(0, io.SeekEnd)
	restore := func(at int64, old []byte) {
		if err == nil && at < size {
			_, err = in.WriteAt(old, at)
		}
	}

	appliedCount := odds.prefix(len(f.writes)) // the number of changes that have reached the inode
	if appliedCount < len(f.writes) {
		size = f.writes[appliedCount].size
	}

	for at, old := range f.lost {
		restore(at, old)
	}
	for i, w := range slices.Backward(f.writes) {
		for at, old := range w.sectors() {
			if (w.shrinks && i >= appliedCount) || (!w.shrinks && !odds.survives()) {
				restore(at, old)
			}
		}
	}
	return errors.Join(err, in.Truncate(size))
}
