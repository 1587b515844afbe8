package coherence

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"dfs/cluster/lease"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/latency"
)

// Kernel is the mount's kernel, as far as the driver uses it. It is no error to invalidate an inode or a name that the
// kernel does not know.
//
// InvalInode with a negative offset drops only attributes, and waits at most for a reply that is in flight. With other
// offsets it drops pages, too. It may then wait for requests that the daemon has not answered yet, and so may
// InvalEntry.
type Kernel interface {
	Has(ino meta.Ino) bool // the kernel knows the inode, or a reply with it is in flight
	// InvalAttrNow drops the attributes of ino without waiting. It returns false if it would have to wait, or has
	// failed.
	InvalAttrNow(ino meta.Ino) (done bool)
	InvalInode(ino meta.Ino, off, n int64) error
	InvalEntry(dir meta.Ino, name string) error
	ExpireNames() error // fault.Unsupported before Linux 6.16
	// NoteRenamed reports a rename by another mount, before any request can see it. The zero event stands for unknown
	// renames of any inode. It must not block.
	//
	// For a rename the kernel looks up both names, one after the other, and does nothing if both are the same file.
	// Between the two replies another mount may move the file from the first name to the second. Both mounts would then
	// report a successful rename, though only one did it. DESIGN.md says how fs/mount/fuse prevents that.
	NoteRenamed(rename meta.FileChangeEvent)
	KnownInodes() []meta.Ino // the inodes that the kernel knows
}

// RenameSettlingKernel is a Kernel that can be told when a remote rename no longer races with local ones.
type RenameSettlingKernel interface {
	// DropName is InvalEntry, and reports whether the kernel had cached the name. Only then is it certain that the
	// notify has locked the directory.
	DropName(dir meta.Ino, name string) (dropped bool, err error)
	// NoteRenameSettled cancels one earlier NoteRenamed for ino. It must not block.
	NoteRenameSettled(ino meta.Ino)
}

// CutOffPolicy says what a mount does once it has been without a lease for the time Options.CutOffAfter.
type CutOffPolicy uint8

const (
	Fail CutOffPolicy = iota // operations fail with fault.CutOff
	Wait                     // operations wait
	Read                     // reads answer from the last known state; writes fail
)

// Options of a Driver.
type Options struct {
	Session uint64
	Views   func(index uint64) (meta.View, error)
	Acked   func(lease.LogIndexSet) // called whenever the set of acknowledged changes has grown
	// Lost is called when the lease is lost, because the mount's delegations may then end. It may be nil.
	Lost          func()
	AckedPrepared func(id uint64)      // called when the entry that was prepared under id is acknowledged; may be nil
	Hurry         func()               // called when a request waits for a release; may be nil
	Rejoin        func()               // called when the kernel's caches are empty, to ask for a new lease
	Open          func() []meta.Ino    // the inodes that programs have open; may be nil
	Now           func() time.Duration // CLOCK_BOOTTIME
	WhenCutOff    CutOffPolicy
	CutOffAfter   time.Duration // default 15 s
	Early         bool          // the peer is not ready yet: ignore leases until Driver.Serve is called
	Log           *slog.Logger

	// InUse reports whether a file is open, is being opened, or has changes that the log lacks. The pages of other
	// files outlive a lease. If InUse is nil, no pages do.
	InUse func(meta.Ino) bool

	Stretch func(time.Duration) time.Duration // lengthens a wait on slow machines and links; may be nil

	// Rest gives up the lease, see driver_idle.go; nil: the mount never goes idle. After Rest has returned,
	// Driver.SetLease must get no end of that lease any more.
	Rest      func()
	RestAfter time.Duration // time without requests before the mount goes idle, at least a second; default RestAfter
	// Unused reports that no file is open or locked, and that the mount has no delegations. It is required with Rest.
	Unused func(context.Context) bool
}

const (
	cutOffAfter  = 15 * time.Second
	notifyMax    = 256 // maximum notifies in the kernel at once; each needs a goroutine
	pollInterval = 50 * time.Millisecond
	// If two ticks of Run are further apart than this, the process or its machine was suspended.
	suspendGap = time.Second
)

// Options.Views, Kernel.Has, Kernel.NoteRenamed and the LeaseExpiryWatchdog are called while Driver.mu is held, so they
// must not call the driver. Options.Acked is called while Driver.reportMu is held, so it must not wait for the driver.

// Driver runs one Core. It passes applied changes to the Core, and sends the
// Core's notifies to the kernel. It makes requests wait until they may be answered. It is safe for
// concurrent use.
type Driver struct {
	opts Options

	reportMu     sync.Mutex        // serialises calls of Acked; locked before mu
	reportedAcks lease.LogIndexSet // last value passed to Acked; guarded by reporting
	reportedID   uint64            // last value passed to AckedPrepared; guarded by reporting

	leasesLost        atomic.Uint64 // number of leases lost; changed under mu
	isShorteningNames atomic.Bool   // a round of shortenNames runs

	mu               sync.Mutex
	kernel           Kernel              // nil: there is no cache to invalidate
	pruner           PruningKernel       // the kernel, if it can have long names
	canExpire        bool                // the kernel can expire all names without a lock
	guard            LeaseExpiryWatchdog // nil: the mount has no guard process
	guardWorking     bool                // the guard was working when Run last checked
	core             *Core
	pushes           pushTable
	oldPageSets      []*inodesWithStalePages
	idle             idleState
	dirDrop          dirAttrDrop
	nameWaitTicks    int                     // no lease counts for this many ticks of Run; see shortNameTicks
	keepsNames       bool                    // the last lease ended with all names out of reach, and none has to expire
	awaitingServe    bool                    // Options.Early is set, and Serve has not been called yet
	newestLeaseEnd   time.Duration           // end of the newest granted lease, even if it is still ignored; 0 none
	leaseEnd         time.Duration           // end of the lease under which the mount answers; 0 none
	leaseHeld        bool                    // the mount got a lease and has not noticed a loss; it may have run out
	lostAt           time.Duration           // Options.CutOffAfter counts from here; usually the end of the last lease
	lastTick         time.Duration           // last tick of Run; 0 never
	stateChanged     clock.ChangeBroadcaster // wakes waiting requests, which then check again
	runWakeup        chan struct{}           // one slot: wakes Run for notifies or a reset
	dueNotifies      []Notify                // notifies that Run must send
	preparedID       uint64                  // ID of the last prepared entry
	mustDropCaches   bool                    // the caches must be dropped
	dropAt           time.Duration           // earliest time to drop them
	servedStale      bool                    // a read was answered without a lease since the caches were last dropped
	noStaleUntil     time.Duration           // no answers without a lease before this time, because a lease is expected
	skipWaitUntil    time.Duration           // see SkipLeaseWait
	mustDropAttrsNow bool                    // names and attributes must be dropped at once, before dropAt
	validUntil       time.Duration           // latest end of any validity given to the kernel under a guard
	// end of the validity of names that were cached under a guard, and cannot be expired
	namesValidUntil      time.Duration
	mustDropGuardedAttrs bool          // the attributes that were cached under a guard must be dropped
	revokedLeaseEnd      time.Duration // end of the last lease that nearly ran out, so that all names were expired
	renewedLate          bool          // the guard was due before a renewal came; Run logs that
	// when to drop the caches once more, because of replies that were in flight; 0 never
	dropAgainAt time.Duration
}

// NewDriver returns the driver of a mount whose replica is at index applied. Without a kernel it acknowledges every
// change at once.
func NewDriver(applied uint64, opts Options) *Driver {
	opts.CutOffAfter = cmp.Or(opts.CutOffAfter, cutOffAfter)
	opts.RestAfter = max(cmp.Or(opts.RestAfter, IdleAfter), deliveryTimeMax)
	if opts.Stretch == nil {
		opts.Stretch = latency.Unscaled
	}
	if opts.Log == nil {
		opts.Log = slog.New(slog.DiscardHandler)
	}

	return &Driver{
		opts:          opts,
		awaitingServe: opts.Early,
		core:          NewCore(opts.Session, applied),
		pushes:        pushTable{},
		idle:          idleState{unusedSince: opts.Now()},
		lostAt:        opts.Now(),
		runWakeup:     make(chan struct{}, 1),
	}
}

// Attach sets the kernel. Call it before the first reply to that kernel. canExpire says that the kernel can expire all
// names without a lock. Only such a kernel can have a guard; guard is nil if there is none.
func (d *Driver) Attach(kernel Kernel, canExpire bool, guard LeaseExpiryWatchdog) {
	if barrierKernel, ok := kernel.(BarrierKernel); ok {
		barrierKernel.UseBarriers(d)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if pruner, ok := kernel.(PruningKernel); ok {
		d.pruner = pruner
		d.core.UseMarks(pruner.UseLongNames(d))
	}
	d.kernel = kernel
	d.canExpire = canExpire
	d.guard = guard
	d.guardWorking = guard != nil && guard.Working()
	d.updateGuard()
}

// SetSession sets the session that this mount's own changes carry from now on.
func (d *Driver) SetSession(session uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.core.session = session
}

// Applied records the changes of one log entry, after the replica has applied it. Call it for every entry in log order,
// even if the entry changed nothing. Applied sends the notifies that cannot block, and leaves the others to Run.
func (d *Driver) Applied(changes ...meta.Change) {
	d.mu.Lock()
	prepared := d.core.prepared != nil
	d.core.Apply(changes...)
	d.expireIfNamesOutdated()
	d.reportRenames(changes)
	d.reportSettledRenames()
	d.pushes.markChangedStale(changes)
	if prepared {
		d.wakeRequests() // the release may have arrived before the entry was applied
	}
	d.mu.Unlock()
	d.dispatchNotifies()
}

// reportRenames reports the renames of other mounts. It does so without a lease too, because a rename that waits for
// the next lease keeps the inode that it has looked up. But an idle mount has no such rename. The caller holds mu.
func (d *Driver) reportRenames(changes []meta.Change) {
	for _, c := range changes {
		if d.kernel == nil || c.Session == d.core.session || d.idle.phase == phaseIdle {
			continue
		}
		for _, e := range c.Events {
			// A look-up may still get an unknown inode under its old name, unless the inode is delegated.
			isMove := e.Kind == meta.EventRename || e.Kind == meta.EventExchange
			if isMove && (!c.Local || d.kernel.Has(e.Ino)) {
				d.kernel.NoteRenamed(e)
			}
		}
	}
}

// reportSettledRenames must precede the release of these renames. The caller holds mu.
func (d *Driver) reportSettledRenames() {
	for _, ino := range d.core.TakeSettledRenames() {
		if k, ok := d.kernel.(RenameSettlingKernel); ok {
			k.NoteRenameSettled(ino)
		}
	}
}

// Prepared records the changes of the next log entry before that entry is committed. Applied or Unprepared must follow.
// When the kernel has acknowledged the changes, the driver calls Options.AckedPrepared with id.
func (d *Driver) Prepared(id uint64, changes ...meta.Change) {
	d.mu.Lock()
	d.core.Prepare(changes...)
	d.expireIfNamesOutdated()
	d.pushes.markChangedStale(changes)
	d.preparedID = id
	d.mu.Unlock()
	d.dispatchNotifies()
}

// Unprepared reports that the prepared entry will not be applied.
func (d *Driver) Unprepared() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.core.Unprepare()
	d.wakeRequests()
}

// dispatchNotifies handles the notifies of a new change: it sends those that cannot block, and wakes Run for the
// others.
func (d *Driver) dispatchNotifies() {
	if d.notifyNow() {
		d.wakeRun()
	}
	d.reportAcks()
}

// notifyNow sends the notifies that cannot block, and reports whether others are left for Run. It skips inodes that the
// kernel does not know. That is safe: the kernel has cached nothing of such an inode, and may cache a later reply about
// it only if that reply contains the change.
func (d *Driver) notifyNow() (moreLeft bool) {
	d.mu.Lock()
	defer d.mu.Unlock()

	kernel := d.kernel
	var attrs []Notify
	for _, n := range d.core.TakeNotifies() {
		switch {
		case kernel == nil || (!kernel.Has(n.Ino) && d.pushes[n.Ino] == nil):
			d.core.NotifyBegun(n.ID)
			d.core.NotifyDone(n.ID)
		case n.Kind == InvalAttr:
			d.core.NotifyBegun(n.ID)
			attrs = append(attrs, n)
		default:
			d.dueNotifies = append(d.dueNotifies, n)
		}
	}

	// The kernel must not be called under mu.
	for _, n := range attrs {
		d.mu.Unlock()
		done := kernel.InvalAttrNow(n.Ino)
		d.mu.Lock()
		if done {
			d.core.NotifyDone(n.ID)
		} else {
			d.dueNotifies = append(d.dueNotifies, n)
		}
	}
	return len(d.dueNotifies) > 0 || d.mustDropCaches || len(d.core.kept.outdatedFiles) > 0
}

// reportAcks passes the acknowledged changes to the leader (Options.Acked), if there are new ones.
func (d *Driver) reportAcks() {
	d.reportMu.Lock()
	defer d.reportMu.Unlock()
	d.mu.Lock()
	d.reportSettledRenames()
	acked := d.core.Acked()
	ackedPrepared := d.core.AckedPrepared()
	id := d.preparedID
	d.mu.Unlock()

	// The set only grows, so its prefix and its length show whether it has changed.
	if acked.Prefix != d.reportedAcks.Prefix || len(acked.Above) != len(d.reportedAcks.Above) {
		d.reportedAcks = acked
		d.opts.Acked(acked)
	}
	if ackedPrepared && id != d.reportedID && d.opts.AckedPrepared != nil {
		d.reportedID = id
		d.opts.AckedPrepared(id)
	}
}

// Reset tells the driver that a snapshot, taken at the given log index, has replaced the state.
func (d *Driver) Reset(index uint64) {
	d.mu.Lock()
	d.core.Reset(index)
	if d.kernel != nil {
		d.kernel.NoteRenamed(meta.FileChangeEvent{})
	}
	d.loseLease()
	d.stopKeepingNames()
	d.mu.Unlock()
	d.wakeRun()
}

// Released records which log entries the leader has released, and wakes the requests that wait for a release.
func (d *Driver) Released(released lease.LogIndexSet) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.core.Release(released)
	d.wakeRequests()
}

// wakeRequests wakes waiting requests, which then check again.
func (d *Driver) wakeRequests() {
	d.stateChanged.Send()
}

func (d *Driver) wakeRun() { clock.Wake(d.runWakeup) }

// Floor returns the lowest index whose state a request may still read.
func (d *Driver) Floor() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.core.Floor()
}

// Acked returns the changes that the kernel has acknowledged.
func (d *Driver) Acked() lease.LogIndexSet {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.core.Acked()
}
