package wal

import (
	"math"
	"slices"
	"sort"

	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/net/fault"
	"dfs/net/wire"
)

// ReadOnlyLog reads a stopped log, however damaged, and never changes it. It has the entries that can be read, with
// holes between them, and keeps only their positions in memory.
type ReadOnlyLog struct {
	// Commit is the highest index that the log knows to be committed.
	Commit uint64
	// DamagedEnd means that the log ends in damage or in a torn record, so that its last entries may be lost.
	DamagedEnd bool

	cipher    *crypt.LocalCipher
	files     []disk.File
	positions []entryPosition // ascending by index
}

// entryPosition is an entry of a ReadOnlyLog. Without a segment, only its term is known, from the head of a later
// segment.
type entryPosition struct {
	LogPosition
	seg  *segment
	off  int64 // of its record in seg
	size int   // bytes of data
}

// OpenReadOnly reads the log in d. The result is usable even with an error, and must be closed. The error is that of
// the first segment that could not be read at all. cipher may be nil; encrypted entries are then known, but cannot be
// read.
func OpenReadOnly(d disk.ReadOnlyDir, cipher *crypt.LocalCipher) (*ReadOnlyLog, error) {
	l := &ReadOnlyLog{cipher: cipher}
	names, firstErr := segmentNames(d)
	for _, name := range names {
		if err := l.loadSegment(d, name); err != nil {
			l.DamagedEnd = true
			if firstErr == nil {
				firstErr = err
			}
		}
	}
	return l, firstErr
}

// loadSegment adds all valid records of a segment, and skips the damage between them.
func (l *ReadOnlyLog) loadSegment(d disk.ReadOnlyDir, name string) error {
	seq, err := parseSegmentName(name)
	if err != nil {
		return err
	}
	b, err := d.ReadFile(name, math.MaxInt32)
	if err != nil {
		return err
	}

	seg := &segment{seq: seq, size: int64(len(b))}
	seg.file, err = d.Open(name, false)
	if err != nil {
		return err
	}
	l.files = append(l.files, seg.file)

	end := int64(0) // of the last valid record
	for off := int64(0); off+headerBytes <= seg.size; {
		rec, ok := parseRecord(b[off:], recordPosition{seq, off})
		if !ok {
			off += align
			continue
		}
		l.DamagedEnd = l.DamagedEnd || off > end
		l.addRecord(seg, rec, off)
		off += rec.size
		end = off
	}

	// An intact segment has a head, and ends in zeros. One without zeros may have been cut short.
	l.DamagedEnd = l.DamagedEnd || end == 0 || end == seg.size || !isAllZeros(b[end:])
	return nil
}

// addRecord adds a valid record at off in seg. A head or an entry replaces the entries from its position on, and shows
// that earlier damage was not the end of the log.
func (l *ReadOnlyLog) addRecord(seg *segment, rec record, off int64) {
	switch rec.kind {
	case kindHead:
		h, err := readHead(rec.payload)
		if err != nil {
			return
		}
		l.Commit = max(l.Commit, h.hard.Commit)
		l.DamagedEnd = false
		l.cutFrom(h.base.Index + 1)

		// A reset makes the earlier entries obsolete. If they contradict the head instead, a lost segment had replaced
		// some of them, and it is unknown which.
		if last := l.Last(); h.reset || last.Term > h.base.Term || (last.Index == h.base.Index && last != h.base) {
			l.positions = nil
		}
		if l.Last() != h.base {
			l.positions = append(l.positions, entryPosition{LogPosition: h.base})
		}

	case kindEntry, kindEncrypted:
		if e, err := readEntry(rec.payload); err == nil {
			l.cutFrom(e.Index)
			l.positions = append(l.positions, entryPosition{LogPosition{e.Index, e.Term}, seg, off, len(e.Data)})
			l.DamagedEnd = false
		}

	case kindHard:
		var h HardState
		if wire.ReadFields(rec.payload, h.fields) == nil {
			l.Commit = max(l.Commit, h.Commit)
		}
	}
}

// search returns the number of known entries before index.
func (l *ReadOnlyLog) search(index uint64) int {
	return sort.Search(len(l.positions), func(i int) bool { return l.positions[i].Index >= index })
}

// cutFrom forgets the entries from index on.
func (l *ReadOnlyLog) cutFrom(index uint64) {
	l.positions = slices.Delete(l.positions, l.search(index), len(l.positions))
}

// Last returns the newest known entry, or zero.
func (l *ReadOnlyLog) Last() LogPosition {
	if len(l.positions) == 0 {
		return LogPosition{}
	}
	return l.positions[len(l.positions)-1].LogPosition
}

// FirstFrom returns the first known entry at or after index, or zero.
func (l *ReadOnlyLog) FirstFrom(index uint64) LogPosition {
	if i := l.search(index); i < len(l.positions) {
		return l.positions[i].LogPosition
	}
	return LogPosition{}
}

// Entry returns an entry. The error is fault.NotExist, fault.Corrupt, or fault.Refused if the key is missing.
func (l *ReadOnlyLog) Entry(index uint64) (Entry, error) {
	i := l.search(index)
	if i == len(l.positions) || l.positions[i].Index != index || l.positions[i].seg == nil {
		return Entry{}, fault.New("log entry", fault.NotExist, "%d", index)
	}
	p := l.positions[i]
	return p.seg.readEntryAt(p.off, p.size, l.cipher)
}

// Close closes the files.
func (l *ReadOnlyLog) Close() {
	for _, f := range l.files {
		f.Close()
	}
}
