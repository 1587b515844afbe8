// Package vfs implements the file system of a mount: files, directories and handles, by inode number. The fronts
// (fs/mount/fuse, fs/mount/winfsp) call it for every request of the kernel. The package uses no FUSE library and stores
// nothing durable. It reads names and attributes from views of the metadata, at the index that the coherence rules
// allow. Changes of metadata go through the log. The bytes of files go directly to and from the peers.
//
// Package writeback decides what happens to written bytes, and this package carries out its actions (carry.go). The
// handles of a file share one buffer. A flush takes bytes from the buffer, divides them at blocks of 512 bytes, stores
// them at peers as extents, and enters them in the file's map with one Commit. A file is flushed when it is closed or
// synced, when a window of 4 MiB is full, when memory is short, after one second without writes, after five seconds of
// continued writes, and when another mount asks for it (AnswerRecall).
//
// Costs: a WRITE of 1 MiB is one copy into the buffer, without a round trip. A full window, or the close of a small
// file, costs one Put for each replica and one Commit. A READ costs one local view. It needs no round trip if the bytes
// were read ahead, or if the same megabyte is read again and again (heat.go, push.go).
//
// A flush ends when its commit is applied here. Some calls promise that other mounts see the bytes, so they also wait
// for the release: fsync, AnswerRecall, Seek, locks, Allocate and close. Changes in a delegated directory need no
// release.
//
// A new file is delegated to the mount that created it until it is closed. Attributes that are set meanwhile are part
// of the close's Commit. In a delegated directory the file stays delegated after the close. If that directory is new,
// the flush follows in the background (delay.go), a tenth of a second later or when another mount looks at the file.
// Until the flush, the bytes are in the journal (journal.go). The flushes of many such files share their puts
// (together.go).
//
// Locks, outer first. No mutex is held during a call of Store, Blocks or Coherence. node.turn is held while a flush is
// taken from the buffer, and during a whole truncation:
//
//	node.turn             a one-slot channel: the order of flushes and truncations of one file
//	  FS.mu               tables of nodes and handles
//	    node.mu           one file's state
//	      ahead.mu, endings.mu, locks.mu, pushing.mu
//
// sequence.mu (of a handle) is taken before ahead.mu, delayed.mu before node.mu, and accessed.mu last.
package vfs

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/cluster"
	"dfs/cluster/clock"
	"dfs/cluster/fault"
	"dfs/cluster/placement"
	"dfs/fs/coherence"
	"dfs/fs/delegate/journal"
	"dfs/fs/extent"
	"dfs/fs/meta"
)

// Blocks stores extents at peers and reads them.
type Blocks interface {
	// Write stores data, a multiple of blockstore.Size, at peers. It returns extents that cover it, in order; their Off
	// is relative to data's start. The caller keeps data. With hard, the extents survive a power cut of all their peers
	// when Write returns, without a Sync.
	Write(
		ctx context.Context, data []byte, note blockstore.Note, w placement.Layout, hard bool,
	) ([]extent.Extent, error)
	// WriteAll is like Write without hard, for several buffers with a note each. Each peer gets one request for all
	// buffers. After an error no buffer was written.
	WriteAll(
		ctx context.Context, data [][]byte, notes []blockstore.Note, w placement.Layout,
	) ([][]extent.Extent, error)
	// Read fills p, which is s.Bytes() long, with verified blocks. fault.NotExist, fault.Damaged: there is no valid
	// replica.
	Read(ctx context.Context, s blockstore.Span, l placement.Location, p []byte) error
	// Discard reports that an extent was never committed and never will be. The extent is stored at peers, and was
	// written with note. It is deleted later.
	Discard(s blockstore.Span, note blockstore.Note, peers []cluster.PeerID)
	Syncer
}

// Syncer syncs extents to disk.
type Syncer interface {
	// Sync returns when all peers at these locations have synced their extents. If some peers do not answer, one synced
	// peer for each location is enough. failed lists the peers that did not sync.
	Sync(ctx context.Context, at []placement.Location) (failed []cluster.PeerID, err error)
	// Moment returns a number for the present moment, never 0. StartedSince reports whether a peer has restarted since
	// a moment, according to its last answer. A restarted peer may have lost extents that it received earlier, even if
	// a later Sync succeeds.
	Moment() uint64
	StartedSince(peer cluster.PeerID, moment uint64) bool
}

// Coherence decides which state may answer a request, and whether the kernel may cache the answer.
type Coherence interface {
	// Read runs fn on a view that may answer requests about obj. It waits for the lease, and while a change of obj is
	// being released. valid is how long the kernel may cache the answer; 0: not at all.
	Read(ctx context.Context, obj coherence.Object, fn func(meta.View) error) (valid time.Duration, err error)
	// Hold reports that the daemon has a request for which the kernel has locked dirs. end must be called when the
	// request is answered. exclusive is true for requests that change names, and false for look-ups and listings.
	Hold(exclusive bool, dirs ...meta.Ino) (end func())
	// Clean reports whether no change of obj is being released.
	Clean(obj coherence.Object) bool
	// Doubt makes the kernel drop the attributes and ACLs of an inode, and ignore replies with them that are in flight.
	Doubt(ino meta.Ino)
	// Lease returns the number of the current lease. The kernel may not cache an answer that was read under another
	// lease.
	Lease() uint64
}

// Proposer changes the metadata without waiting for the release. A flush in the background must not wait until another
// mount's kernel has dropped its caches, because that kernel may wait for pages which the flush has locked.
type Proposer interface {
	// ApplyUnreleased returns when op is committed and applied here.
	ApplyUnreleased(ctx context.Context, op meta.Op) (meta.Result, error)
	// ApplyUnder is ApplyUnreleased for an op that relies on earlier ops of a session. If another session has begun, it
	// changes nothing and returns fault.Conflict. If the outcome of an append is unknown, the error is a *meta.Unheard.
	ApplyUnder(ctx context.Context, session uint64, op meta.Op) (meta.Result, error)
	// Released returns when the entry at index is released. If it is released already, Released returns nil at once,
	// even if ctx has ended. From then on every view that Coherence gives contains the entry.
	Released(ctx context.Context, index uint64) error
}

// waiting is the Proposer of a store whose Apply always waits for the release.
type waiting struct{ meta.Store }

var _ Proposer = waiting{}

func (w waiting) ApplyUnreleased(ctx context.Context, op meta.Op) (meta.Result, error) {
	return w.Apply(ctx, op)
}

func (w waiting) ApplyUnder(ctx context.Context, _ uint64, op meta.Op) (meta.Result, error) {
	return w.Apply(ctx, op)
}

func (waiting) Released(context.Context, uint64) error { return nil }

// Delegations are the directories and files that only this mount may change (fs/delegate).
type Delegations interface {
	// Delegated reports whether ino is delegated to this mount.
	Delegated(ino meta.Ino) bool
	// InNewDir reports whether ino is delegated and was created in a new directory of this mount. A close need not
	// commit such a file, because another mount recalls the delegation before it looks at the file.
	InNewDir(ino meta.Ino) bool
	// InOldDir reports whether ino is delegated and belongs to an older directory, which this mount has taken. A close
	// must commit such a file, but does not end the delegation.
	InOldDir(ino meta.Ino) bool
	// Syncing reports that an fsync is in progress, until end is called. Settle follows.
	Syncing() (end func())
	// ReserveSlot reserves a slot among the ops for the next commit of ino, before all later ops. FreeSlot must follow
	// when the flush has ended, whether it succeeded or not. The result is 0 if there is no new slot.
	ReserveSlot(ino meta.Ino) (slot uint64)
	FreeSlot(ino meta.Ino, slot uint64)
	// Settle returns when all earlier ops are in the log.
	Settle(ctx context.Context) error
	// Ending reports that GiveUp of ino follows. From now on ops on ino go through the log.
	Ending(ino meta.Ino)
	// GiveUp ends the delegation of ino after all earlier ops.
	GiveUp(ctx context.Context, ino meta.Ino) error
}

// Caller identifies the user of a request.
type Caller struct {
	UID, GID uint32
	Umask    uint32 // removed from the modes of new files unless a default ACL decides
}

// Attr has the attributes of a file. The kernel may cache them until the time Until on the clock Options.Boot; 0: not
// at all.
type Attr struct {
	Inode meta.Inode
	Until time.Duration
}

// Entry is the answer to a look-up of a name. If there is no such name, Inode.Ino is 0, and the kernel may cache that
// until EntryUntil.
type Entry struct {
	Inode      meta.Inode
	EntryUntil time.Duration
	AttrUntil  time.Duration
}

// Options of an FS. The zero value works.
type Options struct {
	Session uint64         // this daemon's session, until Renew; delegations of other sessions are recalled
	Self    cluster.PeerID // extents with a replica on this peer are not read ahead
	Log     *slog.Logger
	Now     func() time.Time     // wall clock of timestamps; default time.Now
	Boot    func() time.Duration // clock of leases; default CLOCK_BOOTTIME

	DirtyBytes int64 // limit on the buffers of all files; default 64 MiB
	FileBytes  int64 // limit on the buffer of one file; default half of DirtyBytes
	AheadBytes int64 // read-ahead cache; default 64 MiB
	PageBytes  int   // page size of this machine's kernel, a power of two; default os.Getpagesize
	CloneMin   int64 // smallest copy that shares blocks, because copying less is faster; default 1 MiB

	Idle         time.Duration // a buffer is flushed after this time without writes; default 1 s
	FlushTimeout time.Duration // limit on each wait of a flush except the transfer of bytes; default 60 s
	RecallWait   time.Duration // limit on the wait until another mount gives up a file; default FlushTimeout

	// Proposer changes the metadata without waiting for the release. nil: every change waits.
	Proposer Proposer
	// Delegations are this mount's delegated directories. nil: only new files are delegated, until their close.
	Delegations Delegations
	// Pusher puts pages into the kernel's cache before programs ask for them. nil: no such pages.
	Pusher coherence.Pusher
	// Journal has the bytes of closed files that are not flushed yet. nil: every close flushes.
	Journal *journal.Journal
	// Recall asks the mount with the given session to flush ino and to give up its delegation. That mount calls
	// AnswerRecall. nil: there is no other mount.
	Recall func(ctx context.Context, session uint64, ino meta.Ino) error
	// CutOff returns the reason why nothing can be changed now, or nil. Requests for changes fail with it, and nothing
	// is flushed in the background. With fault.ReadOnly reads are still answered, from a state that may be old. nil:
	// this mount is never cut off.
	CutOff func() error
	// Leaving returns the reason why programs may not write any more, or nil. Earlier changes are still flushed, and
	// reads continue. The store refuses changes of names itself. nil: this mount stays.
	Leaving func() error
	// Crowded is called with a window of a file, 4 MiB at off, to which this mount has committed more than CrowdMax
	// extents. It must not block or call the FS. nil: no calls.
	Crowded  func(ino meta.Ino, off int64)
	CrowdMax int // default 1024

	// LayoutSet is called after a program has set the attribute Layout of a directory, or has tried to and was refused.
	// It must not block. nil: no calls.
	LayoutSet func(c Caller, ino meta.Ino, text string, err error)

	// Inline reports whether tiny files may live in their inodes. nil: never.
	Inline func() bool

	// Statfs returns the size of the drive and its free space in bytes. nil: 1 TiB.
	Statfs func() (total, free int64)
}

func (o *Options) setDefaults() {
	set := func(d *time.Duration, v time.Duration) {
		if *d == 0 {
			*d = v
		}
	}
	size := func(n *int64, v int64) {
		if *n == 0 {
			*n = v
		}
	}
	size(&o.DirtyBytes, 64<<20)
	size(&o.FileBytes, o.DirtyBytes/2)
	size(&o.AheadBytes, 64<<20)
	size(&o.CloneMin, 1<<20)
	set(&o.Idle, time.Second)
	set(&o.FlushTimeout, time.Minute)
	set(&o.RecallWait, o.FlushTimeout)
	if o.PageBytes == 0 {
		o.PageBytes = os.Getpagesize()
	}
	if o.CrowdMax == 0 {
		o.CrowdMax = 1024
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Boot == nil {
		o.Boot = clock.Boot
	}
	if o.CutOff == nil {
		o.CutOff = func() error { return nil }
	}
	if o.Leaving == nil {
		o.Leaving = func() error { return nil }
	}
}

// FS is the file system of one mount. All methods are safe for concurrent use. Errors have the kinds of the ops that a
// method proposes. In addition, fault.Stale means that the inode is gone, and fault.Invalid that the handle is unknown.
type FS struct {
	store       meta.Store
	proposer    Proposer
	delegations Delegations // nil: see Options
	blocks      Blocks
	refusals    refusals
	coh         Coherence
	o           Options

	session    atomic.Uint64
	dirty      atomic.Int64 // bytes charged to all buffers
	lostBytes  atomic.Bool  // written bytes were dropped; the kernel may still show them
	loggedRead atomic.Int64 // when a failed read was last logged
	tasks      tasks
	ahead      *ahead
	pushing    pushing
	endings    endings
	recent     recent
	delayed    delayedFlushes
	records    atomic.Uint64 // number of the newest journal record
	merged     merges
	locks      locks
	reserved   reservations
	accessed   accessed

	mu      sync.Mutex
	nodes   map[meta.Ino]*node
	handles map[Handle]*handle
	last    Handle
}

// New returns a file system on metadata m and blocks b. c decides which states its answers may show.
func New(m meta.Store, b Blocks, c Coherence, o Options) *FS {
	o.setDefaults()
	if o.Proposer == nil {
		o.Proposer = waiting{m}
	}
	f := &FS{
		store: m, proposer: o.Proposer, delegations: o.Delegations, blocks: b, coh: c, o: o,
		nodes:   map[meta.Ino]*node{},
		handles: map[Handle]*handle{},
	}
	f.locks = newLocks()
	f.reserved = reservations{all: map[lockKind]*reservation{}, contended: map[lockKind]time.Time{}}
	f.session.Store(o.Session)
	f.records.Store(uint64(o.Now().UnixNano())) // above the record numbers of earlier daemons
	f.ahead = newAhead(b, o.AheadBytes, &f.tasks)
	f.endings.recalled = map[meta.Ino]bool{}
	f.recent.files = map[meta.Ino]unsyncedAt{}
	return f
}

func (f *FS) now() meta.Time { return meta.Time(f.o.Now().UnixNano()) }

// newest runs fn on the newest applied state, released or not, as ops see it when they are applied. It returns
// fault.Busy while the state is being fetched, because then a missing inode may exist.
func (f *FS) newest(fn func(meta.View) error) error {
	v, err := f.store.At(0)
	if err != nil {
		return err
	}
	defer v.Close()
	if v.Index() == 0 {
		return fault.New("vfs", fault.Busy, "the state is being fetched from the others")
	}
	return fn(v)
}

// statePoll is the pause between checks whether the state has been fetched.
const statePoll = 20 * time.Millisecond

// awaited is like newest, but waits while the state is being fetched. It does not wait for the lease, which may depend
// on a lock that the kernel holds for this request.
func (f *FS) awaited(ctx context.Context, fn func(meta.View) error) error {
	for {
		err := f.newest(fn)
		if !errors.Is(err, fault.Busy) {
			return err
		}
		if cut := f.o.CutOff(); cut != nil {
			return cut
		}
		if !clock.Sleep(ctx, statePoll) {
			return fault.Because("wait for the state", fault.EndOf(ctx), ctx.Err())
		}
	}
}

// Writable returns the reason why nothing can be changed now, or nil. It is for fronts whose systems do not report
// failed changes to programs.
func (f *FS) Writable() error { return cmp.Or(f.o.CutOff(), f.o.Leaving()) }
