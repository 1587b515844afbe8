package vfs

import (
	"maps"
	"sync"

	"dfs/fs/ledger"
	"dfs/fs/meta"
)

// A dirty mapped page outlives its daemon. If that daemon has applied another mount's write, but has not acknowledged
// it, the page may lack the write, and the next daemon never sees that log entry. So the ledger lists such writes. The
// next daemon cannot merge their pages, and sends them to a conflict copy.

// unacknowledgedWrites has one ledger record for each mappable file with such writes.
type unacknowledgedWrites struct {
	mu             sync.Mutex // only the ledger's mutex is taken under it
	byIno          map[meta.Ino]recordedWrites
	acknowledgedTo uint64 // a log index
	notifiesEnded  bool   // later acknowledgements say nothing about the kernel's pages
}

// recordedWrites is the content of a ledger.Unacknowledged record.
type recordedWrites struct {
	record *ledger.Record
	span   meta.ByteRange // contains all the writes
	newest uint64         // a log index
}

// add records a write in the ledger l.
func (u *unacknowledgedWrites) add(l *ledger.Ledger, ino meta.Ino, span meta.ByteRange, index uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.byIno == nil {
		u.byIno = map[meta.Ino]recordedWrites{}
	}

	earlier, exists := u.byIno[ino]
	if exists {
		span = spanOf(span, earlier.span)
		index = max(index, earlier.newest)
	}
	record := l.Add(ledger.RecordContent{
		Kind:  ledger.Unacknowledged,
		Ino:   uint64(ino),
		ID:    uint64(span.Off),
		End:   uint64(span.End),
		Count: index,
	})
	l.Remove(earlier.record) // last, so that a crash always leaves a record
	u.byIno[ino] = recordedWrites{record, span, index}
}

// spanOf returns the smallest range that contains all the ranges. There must be at least one.
func spanOf(ranges ...meta.ByteRange) meta.ByteRange {
	span := ranges[0]
	for _, r := range ranges[1:] {
		span.Off = min(span.Off, r.Off)
		span.End = max(span.End, r.End)
	}
	return span
}

// recordUnacknowledged records the writes of other mounts to files that a program here may have mapped.
func (f *FS) recordUnacknowledged(changes []meta.Change) {
	if f.opts.Ledger == nil {
		return
	}

	for _, c := range changes {
		if len(c.Writes) == 0 || !f.isForeignSession(c.Session) {
			continue
		}
		for _, w := range c.Writes {
			if len(w.Ranges) > 0 && f.isMappable(w.Ino) {
				f.announced.unacknowledged.add(f.opts.Ledger, w.Ino, spanOf(w.Ranges...), c.Index)
			}
		}
	}
}

// isMappable reports whether a file has a handle that allows a writable map.
func (f *FS) isMappable(ino meta.Ino) bool {
	f.files.mu.Lock()
	n := f.files.nodes[ino]
	f.files.mu.Unlock()
	if n == nil {
		return false
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mappable.handles > 0
}

// Acknowledged tells the FS that the kernel has dropped its pages for all log entries up to index. It does not block.
func (f *FS) Acknowledged(index uint64) {
	u := &f.announced.unacknowledged
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.notifiesEnded {
		return
	}

	u.acknowledgedTo = max(u.acknowledgedTo, index)
	if isPending(f.inherited.openPagesDropped) { // a new daemon acknowledges without notifies until it serves
		return
	}

	for ino, writes := range u.byIno {
		if writes.newest <= u.acknowledgedTo {
			f.opts.Ledger.Remove(writes.record)
			delete(u.byIno, ino)
		}
	}
}

// NotifiesEnded tells the FS that the kernel gets no more notifies from this daemon, which hands its mount over.
func (f *FS) NotifiesEnded() {
	f.locks.StopGranting()

	u := &f.announced.unacknowledged
	u.mu.Lock()
	defer u.mu.Unlock()
	u.notifiesEnded = true
}

// inheritUnacknowledged takes over the records of the last daemon. Call it after the handles are restored.
func (f *FS) inheritUnacknowledged() {
	l := f.opts.Ledger
	for r, e := range maps.Collect(l.All(ledger.Unacknowledged)) { // a copy, because add makes new records
		if n := f.files.nodes[meta.Ino(e.Ino)]; n != nil {
			span := meta.ByteRange{Off: int64(e.ID), End: int64(e.End)}
			n.file.InheritUnseenWrites(e.Count, span)
			f.announced.unacknowledged.add(l, n.ino, span, e.Count)
		}
		l.Remove(r)
	}
}
