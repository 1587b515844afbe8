// Package drive connects the file system to a running peer.
//
//	MetaStore         the metadata: views of the local state, and ops through the log
//	BlockPoolAdapter  the data: the pool of all block stores
//	LoggedWritePolicy decides which synced writes travel in the log
//	LogReplicaWaiter  waits until synced changes are in the log of a second peer
//	Mount             the mount from its early beginning to its end, with its session and journal
//	LogSubscriber     passes each log entry to the mount and the roster
//	Recaller          asks other mounts to end their delegations
//	LeaderDuties      the leader's work: settles commits, ends the sessions of mounts that are gone
package drive

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"dfs/cluster/people"
	"dfs/fs/coherence"
	"dfs/fs/delegate"
	"dfs/fs/delegate/journal"
	"dfs/fs/meta"
	"dfs/fs/mount"
	"dfs/fs/mount/echo"
	"dfs/fs/mount/holder"
	"dfs/fs/vfs"
)

// Mount is this peer's mount, with its file system, delegations and journal.
type Mount struct {
	MountDeps
	Driver    *coherence.Driver
	Blocks    *CachingBlockAdapter
	fsOptions vfs.Options // see commonOptions

	// for a name in Config.MountAs
	FindPerson func(ctx context.Context, name string) (*mount.WindowsUserIdentity, error)

	FS                 *vfs.FS           // nil without a mount
	Delegations        *delegate.Manager // likewise
	Journal            *journal.Journal
	unreplayedJournals []journal.Leftover // journals of this peer's earlier daemons, until they are replayed
	Redone             atomic.Uint64      // the log index after that replay

	countOnce  sync.Once
	needsMount bool // there is no mount, and the journal may have unsent changes; set by countOnce

	inotifyQueue *echo.Queue // nil unless Config.Inotify is on
	Echoed       echo.ReplayCounts

	Ending         atomic.Bool // the peer is stopping
	Unmounted      atomic.Bool // the mount ended while this peer served
	markedReadOnly atomic.Bool // a daemon has marked the drive read-only; see setReadOnly
	cutOffReported bool        // used only by Watch: the loss of the cluster was reported

	catchUpIndex uint64 // likewise: see watchWaking
	watchedIndex uint64 // likewise: the applied index at its last call

	stop          stopState
	atRiskMarkers atRiskFileMarkers

	reconnectDeadline atomic.Int64 // see wasRecentlyOffline
	writeBack         writeBackHistory

	HandedOver      atomic.Bool // the next daemon continues the mount, so this one leaves it and the session alone
	awaitsSuccessor atomic.Bool // the mount has ended, and the next daemon makes a new one
	// held while an inherited mount begins to answer, and by those that must know whether it has
	beginMu sync.Mutex

	mu     sync.Mutex
	server OSMountFrontend // nil before the mount answers requests
}

// Unmount flushes the drive and unmounts it.
func (d *Mount) Unmount(ctx context.Context) error {
	if d.FS == nil {
		return nil
	}
	d.FS.FlushAll(ctx)
	s := d.front()
	if s == nil {
		return nil
	}
	d.Unmounted.Store(true)
	return s.Unmount()
}

// Config is the configuration of a mount.
type Config struct {
	Data       string // data directory, which the table of mounts shows as the source
	Mount      string // mount point; "" none
	AllowOther bool
	ReadOnly   bool // a new mount is read-only
	IDs        people.IDs
	MountUser  string             // on Windows, the account that may use the drive; see mount.Account
	MountAs    string             // on Windows, the person whose rights apply; see mount.ParsePerson
	WhenCutOff string             // wait, fail or read; "" fail
	CutOff     time.Duration      // how long operations wait for the cluster; 0: the default
	RestAfter  time.Duration      // see coherence.Options.RestAfter
	OffSite    bool               // the peer gets its replicas later, over a slow link
	KeepMount  bool               // after a failure the dead mount stays in place, because another daemon replaces it
	Holder     *holder.DaemonLink // keeps the mount for the next daemon; nil: it ends with this one
	Identity   string             // see fuse.Options
	Guard      []string           // command of the mount's guard; empty: there is none
	Echo       []string           // command of dfs-echo; likewise
	Inotify    string             // echo.Watched or echo.All; anything else is off
	OldKernel  bool               // behave as on kernels before 6.16 (tests)
	OldFiles   bool               // see fuse.Options
	Kernel     FakeKernelMounter  // nil: that of the operating system
}

// watchMounts checks whether another file system is mounted inside the drive, or has it as a layer. Expiring the names
// would break that file system.
func (d *Mount) watchMounts() {
	s := d.front()
	if s != nil && s.CanExpire() && !d.Driver.IsIdle() {
		d.Driver.SetCanExpire(!s.HadNestedMounts())
	}
}

// hasUnsent reports whether this mount has changes that are not in the log yet.
func (d *Mount) hasUnsent() bool {
	return !d.Early.Replayed() || d.FS.AnyUnflushed() || d.Delegations.Status().Queue > 0
}

// onLeaseLost is called when this mount's lease was lost.
func (d *Mount) onLeaseLost() {
	if d.FS != nil {
		d.FS.LoseDelegations()
	}
}

// openFiles returns the files that programs have open in the mount.
func (d *Mount) openFiles() []meta.Ino {
	if d.FS == nil {
		return nil
	}
	return d.FS.OpenInodes()
}

// isInUse implements coherence.Options.InUse. It looks in the order in which a change moves towards the log.
func (d *Mount) isInUse(ino meta.Ino) bool { return d.FS.InUse(ino) || d.Delegations.HasQueuedOps(ino) }

// RequestStats tells what programs have asked of this mount.
func (d *Mount) RequestStats() mount.Stats {
	s := d.front()
	if s == nil {
		return mount.Stats{}
	}
	return s.RequestStats()
}
