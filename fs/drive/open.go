package drive

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"sync/atomic"

	"dfs/blockstore/cache"
	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
	"dfs/cluster/datadir"
	"dfs/cluster/events"
	"dfs/cluster/identity"
	"dfs/cluster/lease"
	"dfs/cluster/member"
	"dfs/cluster/roster"
	"dfs/fs/coherence"
	"dfs/fs/delegate"
	"dfs/fs/delegate/journal"
	"dfs/fs/ledger"
	"dfs/fs/meta"
	"dfs/fs/mount/echo"
	"dfs/fs/vfs"
	"dfs/fs/vfs/locking"
	"dfs/net/clock"
	"dfs/net/peer"
	"dfs/net/procstat"
)

// MountDeps are the parts and settings of a peer that its Mount uses.
type MountDeps struct {
	Config  Config
	Early   *StartupWriteGate
	ID      *identity.Identity
	Data    *datadir.Dir
	Log     *slog.Logger
	Events  *events.RecentRing
	Net     *peer.Net
	Roster  *roster.Roster
	Members *member.Membership
	Store   *MetaStore
	Logs    *LogReplicaWaiter
	Recalls *Recaller
	Pool    *pool.Pool
	Cache   *cache.Cache // nil: there is none
	Started *atomic.Bool // set when this peer serves
}

// OpenMount creates the coherence driver. With a mount point it also opens the journal, and creates the file system.
// files has those of its options that do not follow from deps.
func OpenMount(deps MountDeps, files vfs.Options) (_ *Mount, err error) {
	d := &Mount{MountDeps: deps}
	d.Driver = d.newDriver()
	d.Blocks = &CachingBlockAdapter{
		BlockPoolAdapter: BlockPoolAdapter{Pool: deps.Pool, Store: deps.Store},
		Self:             deps.ID.ID(),
		Cache:            deps.Cache,
		Silent:           deps.Net.IsSilent,
		CutOff:           d.cutOffElapsed,
		newestView:       d.newestView,
		retry:            d.retryAcrossOutages,
	}
	d.fsOptions = d.commonOptions(files)
	if deps.Config.Mount == "" {
		return d, nil
	}

	d.Journal, d.unreplayedJournals, err = journal.Open(deps.Data.PartPath("journal"), deps.Store.Session.ID.Load(),
		journal.Options{Cipher: deps.Data.Cipher, Disabling: deps.Early.ledger().Invalidate})
	if err != nil {
		return nil, err
	}
	if err := d.acceptLedger(); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	d.writeBack.open(deps.Early.ledger())
	if deps.Early.ledger().Inherited() {
		d.markedReadOnly.Store(deps.Early.ledger().Any(ledger.ReadOnly))
		if err := d.checkInheritedJournal(); err != nil {
			return nil, errors.Join(err, d.Close())
		}
	}

	if c := deps.Config; len(c.Echo) > 0 && (c.Inotify == echo.Watched || c.Inotify == echo.All) {
		d.inotifyQueue = echo.NewQueue()
	}

	d.Delegations = d.newDelegations()
	d.FS = d.newFS()
	deps.Store.Forecast.Open = d.FS.OpenInodes
	return d, nil
}

// Close closes the journal, after everything that runs has ended.
func (d *Mount) Close() error {
	if d.Journal == nil {
		return nil
	}
	return d.Journal.Close()
}

// newDriver returns the coherence driver, which keeps the kernel's caches consistent with the state.
func (d *Mount) newDriver() *coherence.Driver {
	g := d.Store.Group
	return coherence.NewDriver(d.Store.Machine.Applied(), coherence.Options{
		Session:       d.Store.Session.ID.Load(),
		Views:         d.Store.At,
		Acked:         d.onAcknowledged,
		Hurry:         g.Hurry,
		AckedPrepared: g.KernelAckedPrepared,
		Rejoin:        g.Rejoin,
		Rest:          g.EnterIdle,
		RestAfter:     d.Config.RestAfter,
		Unused:        d.prepareIdle,
		Open:          d.openFiles,
		InUse:         d.isInUse,
		Lost:          d.onLeaseLost,
		Now:           clock.Boot,
		WhenCutOff:    WhenCutOff(d.Config.WhenCutOff),
		CutOffAfter:   d.Config.CutOff,
		Stretch:       d.Net.ScaleTimeout,
		Early:         d.Config.Mount != "",
		Log:           d.Log,
	})
}

// onAcknowledged passes on the changes for which the kernel has dropped its caches.
func (d *Mount) onAcknowledged(changes lease.LogIndexSet) {
	if d.FS != nil {
		d.FS.Acknowledged(changes.Prefix)
	}
	d.Store.Group.KernelAcked(changes)
}

func (d *Mount) newDelegations() *delegate.Manager {
	return delegate.New(d.Store, d.Driver, delegate.Options{
		Session: d.Store.Session.ID.Load(),
		Journal: d.Journal,
		Peer:    d.ID.ID(),
		Stretch: d.Net.ScaleTimeout,
		Recall:  d.Recalls.Recall,
		Log:     d.Log,

		NotRedone: d.noteNotReplayed,
		TooLate:   d.noteTooLate,
		Rescued:   d.reportRescued,
		Undone:    d.reportRefusedChanges,
		UID:       d.Config.IDs.Users.Drive(uint32(max(os.Getuid(), 0))),
		GID:       d.Config.IDs.Groups.Drive(uint32(max(os.Getgid(), 0))),

		// A cycle: the file system is built on the delegations.
		LockedIn: func(dir meta.Ino) bool { return d.FS.Locks().LockedIn(dir) },
		InUse:    func(ino meta.Ino) bool { return d.FS.InUse(ino) },
		Refused:  func(ino meta.Ino, err error) { d.FS.NoteRefused(ino, err) },
		Overtaken: func(ctx context.Context, file meta.LastKnownFileAttrs, cs []meta.Commit, wait bool, done func()) {
			d.FS.Overtaken(ctx, file, cs, wait, done)
		},
		BeforeGiveUp: func(ino meta.Ino) { d.FS.FlushBeforeRecall(ino) },
		FlushClosed:  func() { d.FS.FlushClosed() },
		LogClosedIn: func(ctx context.Context, include func(meta.Ino) bool) error {
			return d.FS.LogClosedIn(ctx, include)
		},
		AnsweredEarly: func(ctx context.Context, op meta.Op, ino meta.Ino) { d.FS.NoteEarlyAnswer(ctx, op, ino) },
		LateLoss:      func(ino meta.Ino) { d.FS.NoteLateLoss(ino) },
		IsTaskFile:    func(ino meta.Ino) bool { return d.FS.IsTaskFile(ino) },
		Promoted:      d.writeBack.noteUse,
	})
}

// commonOptions adds the options that the file systems of a mount and of a visit share.
func (d *Mount) commonOptions(opts vfs.Options) vfs.Options {
	opts.Self = d.ID.ID()
	opts.Log = d.Log
	opts.Recall = d.Recalls.Recall
	opts.Barrier = d.Store.Barrier
	opts.CatchUp = d.Store.CatchUp
	opts.Applied = d.Store.Machine.Applied
	opts.Leaving = d.leavingErr
	opts.Stretch = d.Net.ScaleTimeout
	opts.Distance = d.distance
	opts.MinDistance = d.Net.Distance
	opts.Room = d.Blocks.BlockPoolAdapter
	opts.DiskAway = d.Blocks.BlockPoolAdapter.diskAway
	opts.Cramped = d.Store.Cramped.Load
	opts.Space = func(w placement.Layout) placement.DriveSpace { return placement.SpaceOf(d.Pool.View(), w) }
	opts.WithoutTrash = func(w placement.Layout) placement.DriveSpace {
		return d.Store.SpaceWithoutTrash(d.Pool.View(), w)
	}
	opts.ShownSpace = func(ctx context.Context, w placement.Layout) placement.DriveSpace {
		return d.Store.shownSpace(ctx, d.Pool.View(), w)
	}
	return opts
}

func (d *Mount) newFS() *vfs.FS {
	opts := d.fsOptions
	opts.Session = d.Store.Session.ID.Load()
	opts.Labels = d.Delegations
	opts.Rescued = d.reportRescued
	opts.LateLoss = d.writeBack.noteLateLoss
	opts.Proposer = d.Delegations
	opts.Delegations = d.Delegations
	opts.Pusher = d.Delegations
	opts.Dropped = d.droppedEvents()
	opts.Journal = d.Journal
	opts.Ledger = d.Early.ledger()
	opts.SetNoWriters = d.Store.setNoWriters
	opts.CutOff = d.cutOffErr
	opts.HasLease = d.Driver.Serves
	opts.OldestView = d.Store.Machine.Floor
	opts.Cached = d.Blocks.isCached

	opts.Locks = locking.Options{
		History:       d.Store,
		MayReserve:    d.mayReserve,
		DrainCloses:   d.Recalls.drainCloses,
		Processes:     procstat.Inspector{Point: d.Config.Mount},
		DatabaseInUse: d.databaseEvents(),
		LimitReached:  d.lockLimitEvents(),
		FenceRefused:  d.fenceEvents(),
	}
	opts.Carrier = cachingLogPolicy{LoggedWritePolicy{Pool: d.Pool, Store: d.Store, Logs: d.Logs}, d.Blocks}
	if WhenCutOff(d.Config.WhenCutOff) == coherence.Wait {
		opts.FlushTimeout = Forever
	}

	return vfs.New(d.Delegations, d.Blocks, d.Delegations, opts)
}
