package wal

import (
	"errors"

	"dfs/blockstore/disk"
	"dfs/net/fault"
	"dfs/net/wire"
)

// SalvageResult describes the readable part of a damaged log.
type SalvageResult struct {
	Term uint64 // the highest term of any vote or entry
	Last uint64 // the highest index of an entry
	Conf Conf   // the newest configuration; without data if none can be read
	Hole bool   // an unreadable record after Last may have been an entry
}

// Salvage returns what can still be read of the log in d, which must not be open. It passes every readable entry to
// visit, unless visit is nil. It needs no key, so entries whose data is encrypted come without data.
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
				// The invalid bytes may have been an entry, unless they are zeros or show the kind of another record.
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

// addRecord adds a valid record to the result. It skips one whose payload cannot be decoded.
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
		var h HardState
		if wire.ReadFields(rec.payload, h.fields) == nil {
			r.Term = max(r.Term, h.Term)
		}

	case kindConf:
		var c Conf
		if wire.ReadFields(rec.payload, c.fields) == nil {
			r.updateConf(c)
		}
	}
}

// updateConf keeps c if it is the newest configuration with data so far.
func (r *SalvageResult) updateConf(c Conf) {
	if c.Index >= r.Conf.Index && len(c.Data) > 0 {
		r.Conf = c
	}
}
