package wal

import (
	"slices"

	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/net/fault"
)

// Save makes batches durable, in order. On return all of them are on disk, except for lazy ones after the last
// non-lazy one, and for those with SyncLater. The Log owns the entries' data afterwards. A failure is permanent: every
// later Save returns it.
func (l *Log) Save(batches ...Batch) error {
	if l.failure != nil {
		return l.failure
	}
	err := l.save(batches)
	if err != nil {
		l.failure = fault.Wrap("log save", err)
	}
	return l.failure
}

func (l *Log) save(batches []Batch) error {
	l.updateSyncedOffset()
	allLazy := true
	allSyncLater := true
	for _, b := range batches {
		if err := l.addBatch(b); err != nil {
			return err
		}
		allLazy = allLazy && b.Lazy && len(b.Entries) == 0
		allSyncLater = allSyncLater && b.SyncLater
	}

	// Lazy records stay in the buffer, and are written with the next batch that needs the disk.
	if allLazy {
		return nil
	}
	if allSyncLater {
		if err := l.writeBuffer(); err != nil {
			return err
		}
		l.publishBuffered()
		return nil
	}
	return l.flush()
}

// addBatch appends the records of a batch to the buffer. It begins new segments where necessary.
func (l *Log) addBatch(b Batch) error {
	if b.Hard != nil {
		l.mu.Lock()
		l.hard = *b.Hard
		l.mu.Unlock()
	}

	// An older configuration does not replace a newer one, unless a snapshot replaces the whole log.
	if b.Conf != nil && (b.Conf.Index >= l.conf.Index || b.Base != nil) {
		if len(b.Conf.Data) > ConfMax {
			return fault.New("log save", fault.TooBig, "configuration of %d bytes", len(b.Conf.Data))
		}
		l.mu.Lock()
		l.conf = *b.Conf
		l.mu.Unlock()
	}

	switch {
	case b.Base != nil:
		if err := l.reset(*b.Base); err != nil {
			return err
		}
	default:
		if b.Hard != nil {
			if _, _, err := l.addRecord(kindHard, 32, b.Hard.appendTo); err != nil {
				return err
			}
		}
		if b.Conf != nil {
			if _, _, err := l.addRecord(kindConf, len(b.Conf.Data)+32, b.Conf.appendTo); err != nil {
				return err
			}
		}
	}

	return l.addEntries(b.Entries)
}

// addEntries appends the records of entries to the buffer. It returns fault.Invalid if they would leave a gap, and
// fault.TooBig for data beyond DataMax.
func (l *Log) addEntries(entries []Entry) error {
	for _, e := range entries {
		if e.Index <= l.base.Index {
			continue // it has become part of a snapshot
		}
		if len(e.Data) > DataMax {
			return fault.New("log save", fault.TooBig, "entry of %d bytes", len(e.Data))
		}

		next := l.last() + uint64(len(l.bufferedSlots)) + 1
		if e.Index > next {
			return fault.New("log save", fault.Invalid, "entry %d after %d", e.Index, next-1)
		}

		// A new leader replaces entries that were never committed.
		if e.Index < next {
			if err := l.replaceFrom(e.Index); err != nil {
				return err
			}
		}
		kind := kindEntry
		size := len(e.Data) + 24
		payload := func(p []byte) []byte { return appendEntry(p, e) }
		if e.Kind == l.opts.SecretKind && len(e.Data) > 0 && l.opts.Cipher.Enabled() {
			kind = kindEncrypted
			size += crypt.LocalOverhead
			payload = func(p []byte) []byte { return appendEncryptedEntry(p, e, l.opts.Cipher) }
		}

		seg, off, err := l.addRecord(kind, size, payload)
		if err != nil {
			return err
		}

		seg.hasPlaintext = seg.hasPlaintext || l.isPlaintextSecret(kind, e)
		data := e.Data
		if data == nil {
			data = []byte{} // nil means not cached
		}
		l.bufferedSlots = append(l.bufferedSlots, entrySlot{
			term: e.Term,
			seg:  seg,
			off:  off,
			kind: e.Kind,
			size: uint32(len(data)),
			data: data,
		})
	}
	return nil
}

// addRecord appends one record with at most size bytes of payload to the buffer, and returns its segment and offset. If
// the newest segment is full, it begins another one.
func (l *Log) addRecord(k recordKind, size int, payload func([]byte) []byte) (*segment, int64, error) {
	seg := l.segs[len(l.segs)-1]
	need := int64(headerBytes + size + align)
	if seg.end+int64(len(l.buf))+need > seg.size {
		if err := l.nextSegment(need); err != nil {
			return nil, 0, err
		}
		seg = l.segs[len(l.segs)-1]
	}
	off := seg.end + int64(len(l.buf))
	l.buf = appendRecord(l.buf, recordPosition{seg.seq, off}, seg.syncedOffset, k, payload)
	return seg, off, nil
}

// nextSegment syncs the newest segment, and begins another one with room for at least need bytes.
func (l *Log) nextSegment(need int64) error {
	if err := l.flush(); err != nil {
		return err
	}
	base := LogPosition{l.last(), l.base.Term}
	if n := len(l.slots); n > 0 {
		base.Term = l.slots[n-1].term
	}
	return l.beginSegment(base, false, need)
}

// isPlaintextSecret reports whether e has data of the secret kind, and a record of kind k stores it unencrypted.
func (l *Log) isPlaintextSecret(k recordKind, e Entry) bool {
	return k == kindEntry && e.Kind == l.opts.SecretKind && len(e.Data) > 0
}

// HasPlaintext reports whether the log still has plaintext from before it began to encrypt. If the newest segment has
// some, HasPlaintext begins another one, so that Compact can delete all of it. Only the writing goroutine may call it.
func (l *Log) HasPlaintext() (bool, error) {
	if !l.opts.Cipher.Enabled() || !slices.ContainsFunc(l.segs, func(s *segment) bool { return s.hasPlaintext }) {
		return false, nil
	}
	if l.failure == nil && l.segs[len(l.segs)-1].hasPlaintext {
		l.failure = fault.Wrap("log cut", l.nextSegment(0))
	}
	return true, l.failure
}

// flush writes the buffer and syncs all records, also that of MarkSynced. The buffered entries can then be read.
func (l *Log) flush() error {
	if err := l.writeBuffer(); err != nil {
		return err
	}
	if err := l.Sync(); err != nil {
		return err
	}
	l.updateSyncedOffset()
	l.publishBuffered()
	return nil
}

// writeBuffer writes the buffer to the newest segment. It does not sync, but records that the next Sync must.
func (l *Log) writeBuffer() error {
	seg := l.segs[len(l.segs)-1]
	if len(l.buf) == 0 && seg.end == seg.syncedOffset {
		return nil
	}
	if err := seg.prealloc.WriteAll(seg.file, seg.size, seg.end, l.buf); err != nil {
		return disk.WrapError("log write", err)
	}
	seg.end += int64(len(l.buf))
	l.unsynced.recordWrite(writePosition{seg, seg.syncedOffset, l.last()},
		writePosition{seg, seg.end, l.last() + uint64(len(l.bufferedSlots))})
	l.syncMarkerWritten = false
	return nil
}

// publishBuffered empties the written buffer, and makes its entries readable.
func (l *Log) publishBuffered() {
	l.buf = l.buf[:0]
	if cap(l.buf) > 8<<20 {
		l.buf = nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.bufferedSlots {
		l.cachedBytes += int64(s.size)
	}
	l.push(l.bufferedSlots...)
	l.bufferedSlots = l.bufferedSlots[:0]
	l.evictLocked()
}

// evictLocked drops the data of the oldest entries until the cache is within its limit.
func (l *Log) evictLocked() {
	for l.cachedBytes > l.opts.CacheBytes && l.firstCached < len(l.slots) {
		s := &l.slots[l.firstCached]
		l.cachedBytes -= int64(len(s.data))
		s.data = nil
		l.firstCached++
	}
}

// replaceFrom drops the entries from index on, and begins a segment for those that replace them.
func (l *Log) replaceFrom(index uint64) error {
	if err := l.flush(); err != nil {
		return err
	}
	term, err := l.Term(index - 1)
	if err != nil {
		return err
	}
	if err := l.beginSegment(LogPosition{index - 1, term}, false, 0); err != nil {
		return err
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	keepCount := int(index - 1 - l.base.Index)
	for i := max(keepCount, l.firstCached); i < len(l.slots); i++ {
		l.cachedBytes -= int64(len(l.slots[i].data))
	}
	clear(l.slots[keepCount:])
	l.slots = l.slots[:keepCount]
	l.firstCached = min(l.firstCached, keepCount)
	return nil
}

// reset makes the log begin after base, and deletes everything before.
func (l *Log) reset(base LogPosition) error {
	if err := l.flush(); err != nil {
		return err
	}
	old := l.segs

	// The new segment is on the disk before the old ones go, so a crash always leaves a log.
	if err := l.beginSegment(base, true, 0); err != nil {
		return err
	}
	l.mu.Lock()
	l.base = base
	l.slots = nil
	l.firstCached = 0
	l.cachedBytes = 0
	l.mu.Unlock()
	l.segs = l.segs[len(old):]
	return l.removeSegments(old)
}

// beginSegment durably creates a segment that continues after base, with room for at least need bytes. reset marks all
// earlier segments as obsolete. Every earlier segment must be synced.
func (l *Log) beginSegment(base LogPosition, reset bool, need int64) error {
	head := segmentHead{base: base, reset: reset, hard: l.hard, conf: l.conf, seq: 1}
	if n := len(l.segs); n > 0 {
		head.seq = l.segs[n-1].seq + 1
	}
	rec := appendRecord(nil, recordPosition{head.seq, 0}, 0, kindHead, head.appendTo)
	size := max(l.opts.SegmentBytes, int64(len(rec))+need)

	file, err := l.disk.Open(segmentName(head.seq), true)
	if err != nil {
		return disk.WrapError("log create", err)
	}
	seg := &segment{
		seq:          head.seq,
		base:         base,
		file:         file,
		size:         size,
		end:          int64(len(rec)),
		syncedOffset: int64(len(rec)),
	}
	l.segs = append(l.segs, seg)
	l.syncMarkerWritten = false

	if err = file.Truncate(0); err == nil {
		err = file.Allocate(size)
	}
	if err == nil {
		err = file.WriteAll(0, rec)
	}
	if err == nil {
		err = file.Sync()
	}
	if err == nil {
		err = l.disk.Sync()
	}
	return disk.WrapError("log create", err)
}

// Compact deletes the oldest segments that have no entry above index. conf is the configuration as of an applied entry,
// at index or later. It is saved first, because the records that it came from may be deleted.
func (l *Log) Compact(index uint64, conf Conf) error {
	if l.failure != nil {
		return l.failure
	}

	n := l.droppableSegments(index)
	if n == 0 {
		return nil
	}
	if conf.Index < l.segs[n].base.Index {
		return fault.New("log compact", fault.Invalid, "configuration of %d, log to begin at %d", conf.Index,
			l.segs[n].base.Index)
	}

	if err := l.Save(Batch{Conf: &conf}); err != nil {
		return err
	}

	// Save may have begun a new segment. The segments to delete are still the first n.
	old := l.segs[:n:n]
	l.segs = append([]*segment(nil), l.segs[n:]...)
	base := l.segs[0].base

	l.mu.Lock()
	dropCount := int(base.Index - l.base.Index)
	for i := l.firstCached; i < dropCount; i++ {
		l.cachedBytes -= int64(len(l.slots[i].data))
	}
	l.slots = append([]entrySlot(nil), l.slots[dropCount:]...)
	l.firstCached = max(l.firstCached-dropCount, 0)
	l.base = base
	l.mu.Unlock()

	if err := l.removeSegments(old); err != nil {
		l.failure = fault.Wrap("log compact", err)
	}
	return l.failure
}

// droppableSegments returns how many of the oldest segments can be deleted, so that the log still has all entries above
// index. A later segment may have replaced entries, and so begin before an earlier one. The first remaining segment
// must begin no later than any other.
func (l *Log) droppableSegments(index uint64) int {
	lowest := ^uint64(0)
	for n := len(l.segs) - 1; n > 0; n-- {
		lowest = min(lowest, l.segs[n].base.Index)
		if l.segs[n].base.Index <= index && l.segs[n].base.Index == lowest {
			return n
		}
	}
	return 0
}

// removeSegments deletes segments, oldest first, so that a power failure leaves no gap.
func (l *Log) removeSegments(segs []*segment) error {
	for _, s := range segs {
		s.file.Close()
		if err := l.disk.Remove(segmentName(s.seq)); err != nil {
			return disk.WrapError("log remove", err)
		}
		// One by one: a directory may persist removals in any order until it is synced.
		if err := l.disk.Sync(); err != nil {
			return disk.WrapError("log sync", err)
		}
	}
	return nil
}
