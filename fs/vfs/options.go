package vfs

import (
	"cmp"
	"context"
	"log/slog"
	"os"
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/coherence"
	"dfs/fs/delegate/journal"
	"dfs/fs/ledger"
	"dfs/fs/meta"
	"dfs/fs/vfs/locking"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/procstat"
)

// Options are the parts and settings of an FS. Package drive builds two kinds of FS: that of a mount, and that of a
// visit, which transfers files without a kernel or a lease. Tests get theirs from package fstest.
type Options struct {
	Session uint64         // this daemon's first session; FS.RenewSession sets a later one
	Self    cluster.PeerID // extents with a replica on this peer are not read ahead

	// The following parts are required.

	Log *slog.Logger
	// Stretch lengthens time limits on slow machines and links.
	Stretch func(time.Duration) time.Duration
	// Proposer changes the metadata without waiting for the release.
	Proposer Proposer
	// Carrier lets small synced writes travel in the log.
	Carrier LogCarrier
	// Applied returns the log index of the newest state.
	Applied func() uint64
	// Barrier returns when the newest state has all ops that any mount has seen applied.
	Barrier func(context.Context) error
	// CatchUp returns when this peer has every change that was committed before the call.
	CatchUp func(context.Context) error
	// SecureNames returns when the log up to index is on as many peers as an fsync needs for a layout.
	SecureNames func(ctx context.Context, index uint64, w placement.Layout) error
	// HasOneVoter reports whether a commit may be on the disk of only one voter. Closes then call SecureNames too.
	HasOneVoter func() bool
	// Recall asks the mount with the given session to flush ino and to give up its delegation. That mount calls
	// AnswerRecall.
	Recall func(ctx context.Context, session uint64, ino meta.Ino) error
	// CutOff returns an error while this peer cannot reach a majority. Requests for changes then fail with that error,
	// and nothing is flushed in the background. If the error is fault.ReadOnly, reads are still answered, from a state
	// that may be old.
	CutOff func() error
	// Leaving returns an error while this peer is leaving the cluster. Writes then fail with that error, but earlier
	// changes are still flushed, and reads continue. (The store refuses changes of names by itself.)
	Leaving func() error
	// Distance returns the round trip to a peer, or 0 if it is unknown.
	Distance func(cluster.PeerID) time.Duration
	// MinDistance is like Distance, but never includes queues and busy processors. It may be slow to grow.
	MinDistance func(cluster.PeerID) time.Duration
	// DiskAway reports whether a peer of a location is without one of its disks.
	DiskAway func(placement.ExtentLocation) bool
	// Room lets writes fail on a full drive.
	Room RoomChecker
	// Space returns the space of the drive under a layout.
	Space func(placement.Layout) placement.DriveSpace
	// WithoutTrash is like Space, but counts the trash as free.
	WithoutTrash func(placement.Layout) placement.DriveSpace
	// ShownSpace is for Statfs. It also counts files as free that were just deleted, and may take milliseconds.
	ShownSpace func(context.Context, placement.Layout) placement.DriveSpace
	// Cramped reports whether the disks of the metadata are nearly full.
	Cramped func() bool
	// Inline reports whether the bytes of tiny files may be stored in their inodes instead of in extents.
	Inline func() bool
	// Fragmented asks for defragmentation. It is called when this mount has committed more than FragmentsMax extents to
	// the window of 4 MiB at off. It must not block or call the FS.
	Fragmented func(ino meta.Ino, off int64)
	// CheckLayout returns an error if the owner of a directory may not change its layout in this way.
	CheckLayout func(c Caller, old, next placement.Layout) error
	// LayoutSet is called after a program has tried to set the layout of a directory; err is nil if it succeeded. It
	// must not block.
	LayoutSet func(c Caller, ino meta.Ino, text string, err error)

	// The following parts are nil in a visit. A mount has them all, but a Ledger only if it can outlive its daemon.

	// Delegations are this mount's delegated directories. nil: only new files are delegated, until their close.
	Delegations Delegations
	// Labels knows the files of lost delegations. nil: late bytes of removed files are dropped.
	Labels FileLabels
	// Journal has the bytes of closed files that are not flushed yet. nil: every close flushes.
	Journal *journal.Journal
	// Ledger records the handles for the next daemon, and has those of the last one. nil: they end with this FS.
	Ledger *ledger.Ledger
	// HasLease reports whether this mount has its lease. nil: always.
	HasLease func() bool
	// Rescued is called when a copy has the late bytes of a file. partial says that it may lack others. nil: no calls.
	Rescued func(copy meta.Ino, partial bool)
	// LateLoss is called when the log has refused a change that a task may have seen succeed. It gets the
	// program.Program.TaskProcess of each such task; 0 stands for any task. nil: no calls.
	LateLoss func(taskProcesses []uint32)
	// Dropped is called when accepted bytes of a file are lost. name is one that it once had, or "". nil: no calls.
	Dropped func(ino meta.Ino, name, why string)
	// SetNoWriters logs the promise of FS.PromiseNoWriters, or its end.
	SetNoWriters func(ctx context.Context, on bool) error
	// Pusher puts pages into the kernel's cache before programs ask for them. nil: pages enter the cache only on
	// request.
	Pusher coherence.PagePusher
	// OldestView returns the lowest log index whose state is still kept. nil: all are.
	OldestView func() uint64
	// Cached reports whether BlockPool can read a span from a cache on this machine. nil: never.
	Cached func(blockstore.Span) bool
	// Locks has the parts that only file locks need.
	Locks locking.Options

	// The following settings are optional.

	Now  func() time.Time     // wall clock of timestamps; default time.Now
	Boot func() time.Duration // clock of leases; default CLOCK_BOOTTIME

	Describe func(thread uint32) procstat.Process // default procstat.Describe

	DirtyBytes int64 // limit on the buffers of all files; default 64 MiB
	FileBytes  int64 // limit on the buffer of one file, without its placed windows; default half of DirtyBytes
	AheadBytes int64 // read-ahead cache; default 64 MiB
	PageBytes  int   // page size of this machine's kernel, a power of two; default os.Getpagesize
	CloneMin   int64 // a copy of this size or more shares the source's blocks; default 1 MiB

	Idle         time.Duration // a buffer is flushed after this time without writes; default 1 s
	FlushTimeout time.Duration // time limit of a step of a flush (see FS.doAction); default 60 s
	RecallWait   time.Duration // limit on the wait until another mount gives up a file; default FlushTimeout

	FragmentsMax int // see Fragmented; default 1024

	// Committing is called before a flush proposes op. nil: no calls.
	Committing func(op meta.Commit)
}

// missingParts returns the names of the required parts that opts lacks. Some parts are used only after a rare failure,
// which would be a bad time to find out.
func (opts *Options) missingParts() (names []string) {
	present := map[string]bool{
		"Log":          opts.Log != nil,
		"Stretch":      opts.Stretch != nil,
		"Proposer":     opts.Proposer != nil,
		"Carrier":      opts.Carrier != nil,
		"Applied":      opts.Applied != nil,
		"Barrier":      opts.Barrier != nil,
		"CatchUp":      opts.CatchUp != nil,
		"HasOneVoter":  opts.HasOneVoter != nil,
		"SecureNames":  opts.SecureNames != nil,
		"Recall":       opts.Recall != nil,
		"CutOff":       opts.CutOff != nil,
		"Leaving":      opts.Leaving != nil,
		"Distance":     opts.Distance != nil,
		"MinDistance":  opts.MinDistance != nil,
		"DiskAway":     opts.DiskAway != nil,
		"Room":         opts.Room != nil,
		"Space":        opts.Space != nil,
		"WithoutTrash": opts.WithoutTrash != nil,
		"ShownSpace":   opts.ShownSpace != nil,
		"Cramped":      opts.Cramped != nil,
		"Inline":       opts.Inline != nil,
		"Fragmented":   opts.Fragmented != nil,
		"CheckLayout":  opts.CheckLayout != nil,
		"LayoutSet":    opts.LayoutSet != nil,
	}

	for name, ok := range present {
		if !ok {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func (opts *Options) setDefaults() {
	opts.DirtyBytes = cmp.Or(opts.DirtyBytes, 64<<20)
	opts.FileBytes = cmp.Or(opts.FileBytes, opts.DirtyBytes/2)
	opts.AheadBytes = cmp.Or(opts.AheadBytes, 64<<20)
	opts.PageBytes = cmp.Or(opts.PageBytes, os.Getpagesize())
	opts.CloneMin = cmp.Or(opts.CloneMin, 1<<20)
	opts.Idle = cmp.Or(opts.Idle, time.Second)
	opts.FlushTimeout = cmp.Or(opts.FlushTimeout, time.Minute)
	opts.RecallWait = cmp.Or(opts.RecallWait, opts.FlushTimeout)
	opts.FragmentsMax = cmp.Or(opts.FragmentsMax, 1024)

	if opts.Now == nil {
		opts.Now = time.Now
	}
	if opts.Boot == nil {
		opts.Boot = clock.Boot
	}
	if opts.Describe == nil {
		opts.Describe = procstat.Describe
	}
}
