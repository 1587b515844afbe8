// Package wal stores the log on disk. It preserves a peer's promises to the others through a power failure.
//
// A Log is a directory of preallocated segment files. A segment begins with a head. The head names the entry before
// the segment, and repeats the newest vote and configuration, so that older segments can be deleted whole:
//
//	segment   head  record*  zeros
//	record    length u32 | crc u32 | synced u64 | kind u8 | 0 (7 bytes) | payload | 0 (to a multiple of 8)
//
// The crc is CRC-32C over the segment's number, the record's offset, and the whole record except the crc itself. The
// field synced is the offset up to which the file was on disk when the record was written. It distinguishes a torn tail
// from damage. Suppose that replay finds an invalid record. If a later, valid record says that this offset was already
// synced, then acknowledged bytes are damaged, and the log refuses to open with fault.Corrupt. Otherwise a power
// failure has torn the record before its sync, and the log ends there.
//
// The data of an entry may be encrypted. The crc covers the encrypted bytes, so a torn tail is found without the key.
//
// Entries of one segment are consecutive. An entry that replaces a conflicting one begins a new segment, so no
// segment contradicts itself. Replay reads the segments in order. Each segment first cuts the log back to its own
// beginning, so the newest entries remain.
//
// In theory a save costs one write and one fdatasync for all waiting entries, however many there are. Preallocated
// space becomes part of the file at its first sync, and that sync costs a second write to the disk. The log therefore
// writes zeros ahead. Memory is about 64 bytes per entry, plus the data of the newest entries up to
// Options.CacheBytes. Older entries are read from disk.
//
// The very last records have no record after them until MarkSynced or Close writes one a little later. Damage within
// that time looks like a torn tail.
//
// A failed write or sync ends the Log. Nothing is retried, because the contents of the disk are unknown after a
// failed sync.
package wal

import (
	"io"
	"sync"

	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/net/fault"
)

// Entry is one entry of the log.
type Entry struct {
	Index, Term uint64
	Kind        uint8 // opaque to this package
	Data        []byte
}

// HardState is the election state that a peer must not forget.
type HardState struct{ Term, Vote, Commit uint64 }

// Conf is the configuration as of an index. Its encoding is opaque to this package.
type Conf struct {
	Index uint64
	Data  []byte
}

// LogPosition identifies an entry by its index and term.
type LogPosition struct{ Index, Term uint64 }

// Batch is one change of the log for Save. If the power fails, all of it, none of it or a part from its start is
// durable.
type Batch struct {
	// Base, if not nil, replaces the whole log by the position of a snapshot. Entries continue after it. Conf is then
	// required.
	Base *LogPosition
	// Entries are consecutive, and begin at most one after the last entry of the log. They replace the entries that
	// they overlap.
	Entries []Entry
	Hard    *HardState // nil: unchanged
	Conf    *Conf      // nil: unchanged
	// Lazy means that no promise depends on the batch yet. It may wait for the next batch that is not lazy.
	Lazy bool
	// SyncLater means that Save only writes the batch. Its entries can be read at once. They are durable after Sync, or
	// with the next batch that is synced.
	SyncLater bool
}

// Limits for the contents of a Log.
const (
	DataMax = 4 << 20  // bytes of data in an entry
	ConfMax = 64 << 10 // bytes of a configuration
)

// Options are the options of a Log. The zero value works.
type Options struct {
	SegmentBytes int64 // size of a segment file, at least 1 KiB; 0: 16 MiB
	CacheBytes   int64 // data of entries kept in memory; 0: 8 MiB, as much as may be in flight to a follower

	// Cipher encrypts the data of entries of the kind SecretKind. Everything else is plain, because Salvage needs it.
	Cipher     *crypt.LocalCipher
	SecretKind uint8
}

// Log is an open log. Only one goroutine may call Save, Compact and Close. The other methods are safe for concurrent
// use.
type Log struct {
	disk     disk.Disk
	lock     io.Closer
	opts     Options
	unsynced unsyncedRecords

	// The next fields belong to the writing goroutine.
	segs              []*segment  // the last one is being written
	buf               []byte      // records not yet written
	bufferedSlots     []entrySlot // the entries in buf
	failure           error       // the first failed write or sync; it ends the Log
	syncMarkerWritten bool        // no save since the last MarkSynced

	mu          sync.RWMutex
	base        LogPosition // the entry before the first
	slots       []entrySlot // slots[i] is entry base.Index+1+i
	hard        HardState
	conf        Conf
	firstCached int   // slots before it have no data in memory
	cachedBytes int64 // bytes of data in memory
}

// segment is one file of the log.
type segment struct {
	seq          uint64      // its number, which is also its name
	base         LogPosition // the entry before its first one
	file         disk.File
	size         int64 // of the file
	end          int64 // offset of the next record
	prealloc     disk.PreallocWriter
	syncedOffset int64 // the records before this offset are known to be on disk
	hasPlaintext bool  // has data that would be encrypted now
}

// entrySlot describes an entry in memory, and says where its record is.
type entrySlot struct {
	term           uint64
	seg            *segment
	off            int64 // of its record in seg
	kind           uint8
	size           uint32 // bytes of data
	cumulativeSize int64  // total size of this entry and of all entries pushed before it, see push
	data           []byte // nil if not cached
}

// First returns the index of the first entry in the log. In a log without entries it is Last+1.
func (l *Log) First() uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.base.Index + 1
}

// Last returns the index of the newest entry, or of the log's base if there are no entries.
func (l *Log) Last() uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.last()
}

func (l *Log) last() uint64 { return l.base.Index + uint64(len(l.slots)) }

// Term returns the term of an entry from First-1 to Last. It returns fault.NotExist for other entries.
func (l *Log) Term(index uint64) (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	switch {
	case index == l.base.Index:
		return l.base.Term, nil
	case index < l.base.Index || index > l.last():
		return 0, fault.New("log term", fault.NotExist, "entry %d", index)
	}
	return l.slots[index-l.base.Index-1].term, nil
}

// Hard returns the election state saved last.
func (l *Log) Hard() HardState {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.hard
}

// Conf returns the newest saved configuration.
func (l *Log) Conf() Conf {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.conf
}

// Entries returns the entries [lo, hi). It ends early to stay within max bytes of data, but returns at least one entry.
// The caller must not change the data. Entries returns fault.NotExist when an entry is not in the log, and
// fault.Corrupt when the disk has lost it.
func (l *Log) Entries(lo, hi, max uint64) ([]Entry, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if lo <= l.base.Index || hi > l.last()+1 || lo >= hi {
		return nil, fault.New("log entries", fault.NotExist, "[%d, %d)", lo, hi)
	}

	var out []Entry
	var size uint64
	for i := lo; i < hi; i++ {
		s := &l.slots[i-l.base.Index-1]
		size += uint64(s.size)
		if len(out) > 0 && size > max {
			break
		}

		data := s.data
		if data == nil && s.size > 0 {
			e, err := s.seg.readEntryAt(s.off, int(s.size), l.opts.Cipher)
			if err != nil {
				return nil, err
			}
			if e.Index != i || e.Term != s.term {
				return nil, fault.New("log entries", fault.Corrupt, "entry %d", i)
			}
			data = e.Data
		}
		out = append(out, Entry{Index: i, Term: s.term, Kind: s.kind, Data: data})
	}
	return out, nil
}

// Close writes lazy batches and closes the files. The Log must not be used afterwards.
func (l *Log) Close() error {
	err := l.failure
	if err == nil {
		err = l.flush()
	}
	if err == nil {
		err = l.MarkSynced()
	}
	if err != nil {
		_ = l.Sync() // after it, no other call of Sync uses the files
	}

	for _, s := range l.segs {
		s.file.Close()
	}
	if cerr := l.lock.Close(); err == nil {
		err = cerr
	}
	return err
}

// Kind returns an entry's kind, if the entry is in the log.
func (l *Log) Kind(index uint64) (uint8, bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if index <= l.base.Index || index > l.last() {
		return 0, false
	}
	return l.slots[index-l.base.Index-1].kind, true
}

// Size returns the total size of the segments in bytes. Only the writing goroutine may call it.
func (l *Log) Size() (n int64) {
	for _, s := range l.segs {
		n += s.size
	}
	return n
}
