package wal

import (
	"errors"
	"io/fs"
	"slices"
	"strings"

	"dfs/blockstore/disk"
	"dfs/net/fault"
	"dfs/net/wire"
)

// MarkSynced appends a record which states that all earlier records were synced. A later damage to the newest records
// can then be told from a torn tail. The record itself makes no promise, so it is not synced. Call MarkSynced when
// nothing is being saved. Close calls it too.
func (l *Log) MarkSynced() error {
	if l.failure != nil {
		return l.failure
	}

	l.updateSyncedOffset()
	seg := l.segs[len(l.segs)-1]
	if l.syncMarkerWritten || len(l.buf) > 0 || seg.end != seg.syncedOffset {
		return nil
	}

	h := l.hard
	rec := appendRecord(nil, recordPosition{seg.seq, seg.end}, seg.syncedOffset, kindHard,
		func(p []byte) []byte { return appendHard(p, h) })
	if seg.end+int64(len(rec)) > seg.size {
		return nil // the next segment's head will state it
	}

	if err := seg.file.WriteAll(seg.end, rec); err != nil {
		l.failure = disk.WrapError("log marker", err)
		return l.failure
	}
	seg.end += int64(len(rec))
	l.syncMarkerWritten = true
	return nil
}

// Verify reads all segments of the log in d from the disk, and checks every synced record. The log may be open.
// Verify returns fault.Corrupt when a record is damaged.
func Verify(d disk.Disk) error {
	names, err := segmentNames(d)
	for i, name := range names {
		if err != nil {
			break
		}
		// A segment may look damaged for a moment while it is written. A segment that is being deleted may be
		// missing.
		for range 3 {
			if err = verifySegment(d, name, i == len(names)-1); !errors.Is(err, fault.Corrupt) {
				break
			}
		}
	}
	return fault.Wrap("log verify", err)
}

func verifySegment(d disk.Disk, name string, newest bool) error {
	b, seq, err := readSegment(d, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	records, end := scanRecords(b, seq)
	// A segment that was the newest when it was listed also ends in zeros.
	if provesDamage(b, seq, end) || (!newest && (len(records) == 0 || !isAllZeros(b[end:]))) {
		return fault.New("log read", fault.Corrupt, "segment %d at %d", seq, end)
	}
	return nil
}

func readSegment(d disk.Disk, name string) (b []byte, seq uint64, err error) {
	if seq, err = parseSegmentName(name); err != nil {
		return nil, 0, err
	}
	f, err := d.Open(name, false)
	if err != nil {
		return nil, 0, err
	}
	defer f.Close()
	b, err = readUpTo(f, 1<<62)
	return b, seq, err
}

func segmentNames(d disk.Disk) ([]string, error) {
	names, err := d.Names()
	names = slices.DeleteFunc(names, func(n string) bool { return !strings.HasSuffix(n, ".log") })
	slices.Sort(names)
	return names, err
}

// SalvageResult describes the readable part of a damaged log.
type SalvageResult struct {
	Term uint64            // the highest term of any vote or entry
	Last uint64            // the highest index of an entry
	Conf EncodedMembership // the newest configuration; without data if none can be read
	Hole bool              // an unreadable record after Last may have been an entry
}

// Salvage reads the remains of the log in d, which must not be open. It passes every readable entry to visit, unless
// visit is nil. It needs no key, so entries whose data is encrypted come without data.
func Salvage(d disk.Disk, visit func(Entry)) (r SalvageResult, err error) {
	if visit == nil {
		visit = func(Entry) {}
	}

	names, err := segmentNames(d)
	if err != nil {
		return r, disk.WrapError("log salvage", err)
	}

	for _, name := range names {
		b, seq, err := readSegment(d, name)
		if err != nil {
			if errors.Is(err, fault.Corrupt) {
				continue
			}
			return r, disk.WrapError("log salvage", err)
		}

		for off := int64(0); off+headerBytes <= int64(len(b)); {
			rec, ok := parseRecord(b[off:], recordPosition{seq, off})
			if !ok {
				// Only the record of an entry can hide an entry.
				if header := b[off : off+headerBytes]; !isAllZeros(header) &&
					(recordKind(header[16]) == kindEntry || recordKind(header[16]) > kindConf) {
					r.Hole = true
				}
				off += align
				continue
			}
			r.addRecord(rec, visit)
			off += rec.size
		}
	}
	return r, nil
}

func (r *SalvageResult) addRecord(rec record, visit func(Entry)) {
	switch rec.kind {
	case kindHead:
		if h, err := readHead(rec.payload); err == nil {
			r.Term = max(r.Term, h.hard.Term, h.base.Term)
			r.Last = max(r.Last, h.base.Index)
			r.updateConf(h.conf)
		}

	case kindEntry, kindEncrypted:
		if e, err := readEntry(rec.payload); err == nil {
			if rec.kind == kindEncrypted {
				e.Data = nil
			}
			visit(e)
			r.Term = max(r.Term, e.Term)
			if e.Index > r.Last {
				r.Last = e.Index
				r.Hole = false
			}
		}

	case kindHard:
		d := wire.NewReader(rec.payload)
		if h := readHard(d); d.Done() == nil {
			r.Term = max(r.Term, h.Term)
		}

	case kindConf:
		d := wire.NewReader(rec.payload)
		if c := readConf(d); d.Done() == nil {
			r.updateConf(c)
		}
	}
}

func (r *SalvageResult) updateConf(c EncodedMembership) {
	if c.Index >= r.Conf.Index && len(c.Data) > 0 {
		r.Conf = c
	}
}

// Discard deletes the segments of the log in d, which must not be open. The log is then empty and keeps its owner.
func Discard(d disk.Disk) error {
	names, err := segmentNames(d)
	for _, name := range names {
		if err == nil {
			err = d.Remove(name)
		}
	}
	if err == nil {
		err = d.Sync()
	}
	return disk.WrapError("log discard", err)
}
