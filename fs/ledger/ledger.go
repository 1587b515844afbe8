// Package ledger records what a daemon has told its kernel, so that the next daemon can serve the same mount: open
// handles, their locks, known inodes, which files have unflushed bytes, and a copy of small unflushed writes.
//
// A ledger is shared memory that outlives the daemon (fs/mount/holder). It has no names of files. Only one
// daemon uses it at a time, and that daemon may die between any two instructions. So a record is written before the
// reply that it describes, and one store of its first word makes it valid.
//
// The methods of a nil *Ledger and a nil *Record do nothing, so mounts without a ledger need no other code.
package ledger

import (
	"iter"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"
)

// Format must change with the layout or the meaning of anything in a ledger. An update across such a change is a
// restart. New kinds and flags need no new format if it is safe that older daemons ignore them.
const Format = 1

// formatEchoes is Format while there are records of the kind Echo.
const formatEchoes = 2

// CanReadFormat reports whether this version can continue a ledger of a format.
func CanReadFormat(format int) bool { return format == Format || format == formatEchoes }

// voidBit is set in the stored format when the mount must end.
const voidBit = 1 << 63

// RecordKind is the kind of a record.
type RecordKind uint8

// The kinds, with the fields of RecordContent that they use.
const (
	Inode   RecordKind = iota + 1 // the kernel may know Ino; Count: its references, or more
	Handle                        // ID is an open of Ino by PID
	File                          // Ino was written; Count: its spool was checked against writes up to this log index
	Lock                          // owner ID, of process PID, counts on a lock on the bytes [Count, End) of Ino
	Locker                        // owner ID has asked for locks on Ino through the handle Count
	Direct                        // the kernel does not cache the pages of handle ID
	Listing                       // handle ID uses the kernel's cached listing of Ino
	Closed                        // no daemon has carried out an unlock of handle ID, or its close by the owner Count
	Reader                        // Count open requests have no inbox
	// like Handle, for locks from an ended mount; they last while process PID or Count runs
	Orphan
	// the mount has not accepted changes yet; Count is 1 if it replaces one that has ended
	Unserved
	Chunk // part ID of the FileByteBuffer of Ino is the first Count bytes of chunk End
	_     // no longer used
	_     // likewise
	_     // likewise
	Echo  // thread PID, started at Count, only repeats calls; see RequireEchoes
	Mark  // the kernel may have a long name of Ino
	// a daemon that understands format level Count has begun or accepted the ledger
	Accepted
	// a flag says whether commit=writeback was used; Count is the time of the last refusal of a late change, or 0
	WriteBack
	ReadOnly // a daemon has marked the file system read-only, or is about to
)

// Kinds that keep programs from doing harm after a failure.
const (
	Append RecordKind = iota + 40 // an append through handle ID may have taken effect; Count is 0 until its reply
	// process PID has lost its lock on Ino through handle ID, after index Count and time End
	Fence
	FenceNote // belongs to the Fence of handle ID; the flags say what the other fields mean
)

// RecordFlags are defined by the package that writes a kind of records.
type RecordFlags uint16

// If returns f if on is true, and otherwise no flags.
func (f RecordFlags) If(on bool) RecordFlags {
	if on {
		return f
	}
	return 0
}

// RecordContent is the content of a record.
type RecordContent struct {
	Kind                RecordKind
	Flags               RecordFlags
	PID                 uint32
	Ino, ID, Count, End uint64
}

// Has reports whether c has one of the flags.
func (c RecordContent) Has(f RecordFlags) bool { return c.Flags&f != 0 }

// Record is a RecordContent in a ledger. It must not be used after Ledger.Remove.
type Record struct {
	head         atomic.Uint64 // PID, kind and flags; 0: the record is free
	count        atomic.Uint64
	ino, id, end uint64
}

// SetFlags sets or clears flags.
func (r *Record) SetFlags(f RecordFlags, on bool) {
	switch {
	case r == nil:
	case on:
		r.head.Or(uint64(f))
	default:
		r.head.And(^uint64(f))
	}
}

// SetCount changes RecordContent.Count.
func (r *Record) SetCount(n uint64) {
	if r != nil {
		r.count.Store(n)
	}
}

// CountForKernel returns the place of RecordContent.Count, for a system call to write to. r must not be nil.
func (r *Record) CountForKernel() *int64 { return (*int64)(unsafe.Pointer(&r.count)) }

// AddCount adds n to RecordContent.Count.
func (r *Record) AddCount(n int) {
	if r != nil {
		r.count.Add(uint64(n))
	}
}

// MountTerms are fixed for the life of a mount. A daemon that would choose other terms must not take the mount over.
type MountTerms struct {
	Init [256]byte // the kernel's INIT request
	Sum  [32]byte  // of the reply to it, of the mount's place and options, and of the drive's identity
}

type header struct {
	format         atomic.Uint64
	usedRecords    atomic.Uint64 // all later records are free
	earlierDaemons atomic.Uint64 // that have used the ledger before this one
	namesUntil     atomic.Int64
	terms          MountTerms
	inboxes        [inboxCount]RequestInbox
}

// Ledger is one daemon's access to a ledger. It is safe for concurrent use.
type Ledger struct {
	*header
	records      []Record
	chunks       []byte
	lentInboxes  atomic.Uint64 // the inboxes in use
	readerRecord *Record       // of this daemon

	mu          sync.Mutex
	freeRecords []*Record // among the used ones
	freeChunks  []uint64
}

// SizeFor returns the size of a ledger with the given number of records. A large ledger uses a part of that for spools.
func SizeFor(records int) int {
	return int(unsafe.Sizeof(header{})) + records*int(unsafe.Sizeof(Record{}))
}

func ledgerIn(memory []byte) *Ledger {
	memory, chunks := splitChunks(memory)
	return &Ledger{
		chunks: chunks,
		header: (*header)(unsafe.Pointer(&memory[0])),
		records: unsafe.Slice((*Record)(unsafe.Pointer(&memory[SizeFor(0)])),
			(len(memory)-SizeFor(0))/(SizeFor(1)-SizeFor(0))),
	}
}

// New begins a ledger in memory, which must be zeros, and aligned like a page.
func New(memory []byte, t MountTerms) *Ledger {
	l := ledgerIn(memory)
	l.terms = t
	l.findFreeChunks()
	l.format.Store(Format)
	return l
}

// Open continues the ledger of a daemon that has ended. It may be void. Open returns nil for another format.
func Open(memory []byte) *Ledger {
	if len(memory) < SizeFor(1) {
		return nil
	}

	l := ledgerIn(memory)
	if !CanReadFormat(int(l.format.Load()&^voidBit)) || l.usedRecords.Load() > uint64(len(l.records)) {
		return nil
	}

	l.earlierDaemons.Add(1)
	l.findFreeChunks()

	// Free records have the kind 0.
	for r := range l.All(0) {
		l.freeRecords = append(l.freeRecords, r)
	}
	return l
}

// Terms returns the terms of the mount.
func (l *Ledger) Terms() MountTerms { return l.terms }

// Invalidate keeps later daemons from taking the mount over.
func (l *Ledger) Invalidate() {
	if l != nil {
		l.format.Or(voidBit)
	}
}

// Valid reports whether another daemon could take the mount over.
func (l *Ledger) Valid() bool { return l != nil && l.format.Load()&voidBit == 0 }

// RequireEchoes sets whether the next daemon must know the kind Echo. Call it before such a record is added.
func (l *Ledger) RequireEchoes(on bool) {
	format := uint64(Format)
	if on {
		format = formatEchoes
	}
	for l != nil {
		if old := l.format.Load(); l.format.CompareAndSwap(old, old&voidBit|format) {
			return
		}
	}
}

// Inherited reports whether another daemon has used the ledger before.
func (l *Ledger) Inherited() bool { return l.FirstNumber() > 0 }

// numbersPerDaemon is the distance between the FirstNumbers of two daemons.
const numbersPerDaemon = 1 << 44

// FirstNumber returns the start of a counter whose values no earlier daemon of the mount has used.
func (l *Ledger) FirstNumber() uint64 {
	if l == nil {
		return 0
	}
	return l.earlierDaemons.Load() * numbersPerDaemon
}

// Add writes a record. If the ledger is full, it becomes void, and the result is nil.
func (l *Ledger) Add(e RecordContent) *Record {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()

	var r *Record
	switch last := len(l.freeRecords) - 1; {
	case last >= 0:
		r, l.freeRecords = l.freeRecords[last], l.freeRecords[:last]
	case l.usedRecords.Load() < uint64(len(l.records)):
		r = &l.records[l.usedRecords.Add(1)-1]
	default:
		l.Invalidate()
		return nil
	}

	r.ino = e.Ino
	r.id = e.ID
	r.end = e.End
	r.count.Store(e.Count)

	// The store of the head makes the record valid, so it comes last.
	r.head.Store(uint64(e.PID)<<32 | uint64(e.Kind)<<16 | uint64(e.Flags))
	return r
}

// Remove frees a record.
func (l *Ledger) Remove(r *Record) {
	if r == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	r.head.Store(0)
	l.freeRecords = append(l.freeRecords, r)
}

// All returns the records of one kind. Meanwhile only the caller may remove records of that kind.
func (l *Ledger) All(k RecordKind) iter.Seq2[*Record, RecordContent] {
	return func(yield func(*Record, RecordContent) bool) {
		if l == nil {
			return
		}
		for i := range l.usedRecords.Load() {
			r := &l.records[i]
			head := r.head.Load()
			if RecordKind(head>>16) != k {
				continue
			}
			if !yield(r, RecordContent{k, RecordFlags(head), uint32(head >> 32), r.ino, r.id, r.count.Load(), r.end}) {
				return
			}
		}
	}
}

// Any reports whether there is a record of a kind.
func (l *Ledger) Any(k RecordKind) bool {
	for range l.All(k) {
		return true
	}
	return false
}

// NoteNameCached records that the kernel may use a name until the given time.
func (l *Ledger) NoteNameCached(until time.Duration) {
	for l != nil {
		if old := l.namesUntil.Load(); int64(until) <= old || l.namesUntil.CompareAndSwap(old, int64(until)) {
			return
		}
	}
}

// NamesUntil returns the latest time that NoteNameCached has got.
func (l *Ledger) NamesUntil() time.Duration { return time.Duration(l.namesUntil.Load()) }
