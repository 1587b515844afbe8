package wal

import (
	"errors"
	"math"

	"dfs/blockstore/disk"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Open opens the log in d, or creates an empty one. It cuts off a torn tail. owner is any text that names the log's
// owner.
//
// Open returns fault.Conflict when the log has another owner, and changes nothing. It returns fault.Corrupt when synced
// data is missing or damaged, fault.Refused when entries are encrypted with another key than that of Options.Cipher,
// and fault.Busy when another process has the log open.
func Open(d disk.Disk, owner string, opts Options) (*Log, error) {
	if opts.SegmentBytes == 0 {
		opts.SegmentBytes = 16 << 20
	}
	if opts.CacheBytes == 0 {
		opts.CacheBytes = 8 << 20
	}
	opts.SegmentBytes = max(opts.SegmentBytes, 1<<10)

	lock, err := d.Lock()
	if err != nil {
		return nil, disk.WrapError("log open", err)
	}

	l := &Log{disk: d, lock: lock, opts: opts}
	if err := l.open(owner); err != nil {
		for _, s := range l.segs {
			s.file.Close()
		}
		lock.Close()
		return nil, fault.Wrap("log open", err)
	}
	return l, nil
}

// open checks the owner and replays all segments. It creates the first segment of a new log.
func (l *Log) open(owner string) error {
	names, err := segmentNames(l.disk)
	if err != nil {
		return disk.WrapError("log open", err)
	}

	if err := l.checkOwner(owner, len(names) > 0); err != nil {
		return err
	}
	for i, name := range names {
		if err := l.loadSegment(name, i == len(names)-1); err != nil {
			return err
		}
	}

	if len(l.segs) == 0 {
		return l.beginSegment(LogPosition{}, true, 0)
	}
	// The previous process may have ended after creating a segment and before syncing its name.
	if err := l.disk.Sync(); err != nil {
		return disk.WrapError("log sync", err)
	}
	l.evictLocked() // no other goroutine knows the log yet
	return nil
}

// loadSegment reads one segment and adds it to the log. The newest segment may contain records that were never synced,
// or whose sync failed. It is therefore read past the page cache, so that only durable records count.
func (l *Log) loadSegment(name string, newest bool) error {
	f, err := l.disk.Open(name, false)
	if err != nil {
		return disk.WrapError("log read", err)
	}

	if newest {
		err = f.Refresh()
	}
	var b []byte
	if err == nil {
		b, err = readUpTo(f, math.MaxInt64)
	}
	if err != nil {
		f.Close()
		return disk.WrapError("log read", err)
	}

	seq, err := parseSegmentName(name)
	if err != nil {
		f.Close()
		return err
	}

	records, end := scanRecords(b, seq)

	// Only the newest segment can be torn, because each is synced before the next one begins. So any other must have
	// its head, and only zeros after its records.
	switch {
	case provesDamage(b, seq, end), !newest && len(records) == 0, !newest && !isAllZeros(b[end:]):
		f.Close()
		return fault.New("log read", fault.Corrupt, "segment %d at %d", seq, end)
	case len(records) == 0: // the power failed while the segment was created, so it contains no promises
		f.Close()
		if err := l.disk.Remove(name); err != nil {
			return disk.WrapError("log read", err)
		}
		return disk.WrapError("log read", l.disk.Sync())
	}

	size := int64(len(b))
	seg := &segment{seq: seq, file: f, size: size, end: end, syncedOffset: end}
	l.segs = append(l.segs, seg)
	if err := l.replay(seg, records); err != nil {
		return err
	}

	if !newest || isAllZeros(b[end:]) {
		return nil
	}

	// Erase the torn tail. New records will be written over its start, and its rest must never be taken for their
	// continuation.
	if err = f.Truncate(end); err == nil {
		err = f.Allocate(size)
	}
	if err == nil {
		err = f.Sync()
	}
	return disk.WrapError("log repair", err)
}

// replay adds the records of a segment to the log, after cutting the log back to the segment's base. It returns
// fault.Corrupt if the segment does not continue the log.
func (l *Log) replay(seg *segment, records []locatedRecord) error {
	corrupt := func(err error) error { return fault.WrapKind("log replay", fault.Corrupt, err) }
	head, err := readHead(records[0].payload)
	if err != nil || head.seq != seg.seq {
		return corrupt(fault.New("head", fault.Corrupt, "segment %d: %v", seg.seq, err))
	}

	seg.base = head.base
	isFirst := len(l.segs) == 1
	switch {
	case !isFirst && seg.seq != l.segs[len(l.segs)-2].seq+1:
		return fault.New("log replay", fault.Corrupt, "segment %d is missing", seg.seq-1)
	case isFirst || head.reset || head.base.Index < l.base.Index:
		// The log begins here. Any older segments are obsolete, and a crash has interrupted their removal.
		if err := l.removeSegments(l.segs[:len(l.segs)-1]); err != nil {
			return err
		}
		l.segs = []*segment{seg}
		l.base = head.base
		l.slots = nil
		l.firstCached = 0
		l.cachedBytes = 0
	case head.base.Index > l.last():
		return fault.New("log replay", fault.Corrupt, "segment %d goes on after entry %d, the log has %d to %d",
			seg.seq, head.base.Index, l.base.Index+1, l.last())
	default:
		if term, err := l.Term(head.base.Index); err != nil || term != head.base.Term {
			return fault.New("log replay", fault.Corrupt, "segment %d after entry %d of term %d", seg.seq,
				head.base.Index, head.base.Term)
		}
		l.slots = l.slots[:head.base.Index-l.base.Index]
	}

	l.hard = head.hard
	l.conf = head.conf
	for _, rec := range records[1:] {
		if err := l.replayRecord(seg, rec); errors.Is(err, fault.Refused) {
			return err // the log is sound, but this peer cannot read it
		} else if err != nil {
			return corrupt(err)
		}
	}

	l.cachedBytes = 0
	for _, s := range l.slots {
		l.cachedBytes += int64(len(s.data))
	}
	l.firstCached = min(l.firstCached, len(l.slots))
	l.evictLocked()
	return nil
}

// replayRecord adds one record after a segment's head to the log in memory.
func (l *Log) replayRecord(seg *segment, rec locatedRecord) error {
	switch rec.kind {
	case kindEntry, kindEncrypted:
		e, err := rec.decodeEntry(l.opts.Cipher)
		if err != nil {
			return err
		}
		if e.Index != l.last()+1 {
			return fault.New("entry", fault.Corrupt, "%d after %d", e.Index, l.last())
		}
		seg.hasPlaintext = seg.hasPlaintext || l.isPlaintextSecret(rec.kind, e)
		data := append([]byte{}, e.Data...) // a copy, so that the whole segment does not stay in memory
		l.push(entrySlot{term: e.Term, seg: seg, off: rec.off, kind: e.Kind, size: uint32(len(data)), data: data})

	case kindHard:
		var h HardState
		if err := wire.ReadFields(rec.payload, h.fields); err != nil {
			return err
		}
		l.hard = h

	case kindConf:
		var c Conf
		if err := wire.ReadFields(rec.payload, c.fields); err != nil {
			return err
		}
		l.conf = c
	default:
		return fault.New("record", fault.Corrupt, "of kind %d", rec.kind)
	}
	return nil
}
