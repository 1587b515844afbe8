package locking

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"dfs/fs/coherence"
	"dfs/fs/ledger"
	"dfs/fs/meta"
)

// MountDependencies is the Manager's view of its mount. Nothing here changes the buffer of a file; see
// BufferControl for that. All parts but the Ledger are required.
//
// Only functions with a context wait for the network, and Go may run its function at once. During calls, the Manager
// holds no mutex but those of recovery. The exceptions are Ledger, ChangeMark and Now, which must not call the Manager.
type MountDependencies struct {
	HandleTable
	WriteBuffers
	StateReader
	SessionInfo
	Proposer
	Coherence

	Ledger *ledger.Ledger // records locks and fences for the next daemon; nil: they end with this one
	Log    *slog.Logger

	// Apply applies an op in any session, and waits for its release.
	Apply func(ctx context.Context, op meta.Op) (meta.Result, error)
	// Barrier returns when the newest state has all ops that any mount has seen applied.
	Barrier func(context.Context) error
	// CutOff returns an error while this peer cannot reach a majority.
	CutOff func() error
	// AwaitOldPages waits until the kernel has no page of an inherited handle's file from before this daemon.
	AwaitOldPages func(context.Context) error
	// HasOldPages reports whether AwaitOldPages would wait.
	HasOldPages func() bool

	// ChangeMark returns the number of the newest change that a program has made. It takes no mutex.
	ChangeMark func() uint64

	// Thread returns the thread that has made a request, or 0.
	Thread func(request context.Context) uint32
	// Process returns that thread's process, or the value of likely if there is no thread.
	Process func(request context.Context, likely uint32) uint32

	Go         func(func())    // runs a function in a goroutine that ends before the mount
	Background context.Context // for work that the end of the mount may cut short

	Now          func() time.Time                  // wall clock
	Boot         func() time.Duration              // clock of leases
	Stretch      func(time.Duration) time.Duration // lengthens time limits on slow machines and links
	FlushTimeout time.Duration                     // limits the unlock of a closed handle, with its flush
}

// Handle identifies one open file or directory of the mount.
type Handle uint64

// OpenFile is the part of a handle that locks need. POSIX calls it an open file description.
type OpenFile struct {
	Ino      meta.Ino
	IsDir    bool
	Opener   uint32 // the thread or process, and for a directory the process; 0: unknown
	Writable bool
	Health   HandleHealth

	Wrote      atomic.Bool // a program has written through it
	Overwrites atomic.Bool // it has written at an offset, and not only appended

	writerPID atomic.Uint32 // the first process that wrote through it while fenceSet.inUse was set
}

// HandleHealth tells whether a handle still works.
type HandleHealth interface {
	// Failed reports whether reads, writes and locks through the handle must fail.
	Failed() bool
	// Broken reports whether its close and fsync must fail too.
	Broken() bool
}

// HandleTable is the mount's table of open files.
type HandleTable interface {
	// OpenFile returns fault.Invalid if the handle has ended.
	OpenFile(id Handle) (*OpenFile, error)
	OpenFilesOf(ino meta.Ino) map[Handle]*OpenFile
	// Writers returns the handles that can write, and have not failed.
	Writers() map[Handle]*OpenFile
}

// WriteBuffers describes the files that are open or have unflushed changes. For other files it returns zero values.
type WriteBuffers interface {
	Status(ino meta.Ino) WriteBufferStatus
	// BufferedSize returns the size that this mount's recent changes alone give a file.
	BufferedSize(ino meta.Ino) int64
}

// WriteBufferStatus describes the buffer and the name of one file.
type WriteBufferStatus struct {
	Journaled    bool // it has unflushed bytes whose close has succeeded
	Stuck        bool // the drive refuses its bytes
	WaitsForRoom bool // it refuses them because it is full
	Mappable     bool // it is open for reading and writing, which allows a shared, writable memory map
	HadName      bool // the mount has seen it under a name
	Unlinked     bool // it was seen without a name while the log had all locks of this mount
}

// StateReader reads the newest applied metadata, even if it is not released yet.
type StateReader interface {
	// Newest calls fn with a view of that state.
	Newest(fn func(meta.View) error) error
	// AppliedIndex returns its log index.
	AppliedIndex() uint64
	// Lookup returns the inode of a name, or 0.
	Lookup(dir meta.Ino, name string) meta.Ino
	// Gone reports whether a file no longer exists.
	Gone(ino meta.Ino) bool
	// NamelessInLog reports whether the log has a file without a name. Newest hides that while a commit is queued.
	NamelessInLog(ino meta.Ino) bool
}

// SessionInfo knows the sessions of mounts, and their delegations.
type SessionInfo interface {
	// Session returns this mount's present session.
	Session() uint64
	// OwnSession reports whether a session is the present or an earlier one of this daemon.
	OwnSession(session uint64) bool
	// Delegated reports whether ino is delegated to this mount.
	Delegated(ino meta.Ino) bool
	// HasWriteBack reports whether ino is delegated, and has write-back caching.
	HasWriteBack(ino meta.Ino) bool
	// HasWriteBackByRule reports whether that is so only because of commit=writeback, and not in a new directory.
	HasWriteBackByRule(ino meta.Ino) bool
	// NewRecall returns a function that asks a session to give up ino. After a success, look at the state, and call it
	// again if necessary. It fails when the holder has made no progress for the time limit.
	NewRecall(ino meta.Ino, limit time.Duration) func(ctx context.Context, session uint64) error
}

// Proposer changes the metadata without waiting for the release. vfs.Proposer describes the methods.
type Proposer interface {
	ApplyUnreleased(ctx context.Context, op meta.Op) (meta.Result, error)
	ApplyUnder(ctx context.Context, session uint64, op meta.Op) (meta.Result, error)
	Released(ctx context.Context, index uint64) error
}

// Coherence knows whether the kernel's cache is current. vfs.Coherence describes the methods.
type Coherence interface {
	IsClean(obj coherence.CachedObject) bool
	Wake(ctx context.Context)
	AwaitFresh(ctx context.Context) error
}
