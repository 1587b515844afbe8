package drive

import (
	"cmp"
	"context"
	"slices"
	"time"

	"dfs/cluster/level"
	"dfs/cluster/recovery"
	"dfs/fs/coherence"
	"dfs/fs/delegate"
	"dfs/fs/delegate/journal"
	"dfs/fs/ledger"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock"
	"dfs/net/fault"
)

// A daemon may inherit the mount of the last one, with its open files. It reads no request before its session is open
// and the journal is replayed, so programs wait instead of meeting a read-only drive. If a change or a lock turns out
// to be lost meanwhile, the daemon starts again, with a new mount.

// handoverCapableMount is an OSMountFrontend that can outlive its daemon.
type handoverCapableMount interface {
	Ledger() *ledger.Ledger
	KeepWaiting()
	HandOver(ctx context.Context, settle func(context.Context) error) error
}

// ledger returns the mount's ledger, or nil.
func (g *StartupWriteGate) ledger() *ledger.Ledger {
	if h, ok := g.server.(handoverCapableMount); ok {
		return h.Ledger()
	}
	return nil
}

// abandonMount ends the inherited mount. The daemon must end with the result.
func (d *Mount) abandonMount(why string) error {
	d.Log.Error("the mount of the last daemon ends; programs that were using it get errors", "why", why)
	d.Early.ledger().Invalidate()
	d.awaitsSuccessor.Store(true)
	return recovery.ErrRestart
}

// PassesSession reports whether the session must outlive this daemon, because the next one needs its locks or its
// unlinked files.
func (d *Mount) PassesSession() bool {
	return d.HandedOver.Load() || (d.awaitsSuccessor.Load() && d.Early.ledger().Any(ledger.Lock))
}

// continuesEarlierUse reports whether programs may have made changes through this mount under an earlier daemon.
func (d *Mount) continuesEarlierUse() bool {
	l := d.Early.ledger()
	return l.Inherited() && !l.Any(ledger.Unserved)
}

// noteNotReplayed implements delegate.Options.NotRedone.
func (d *Mount) noteNotReplayed(ino meta.Ino) {
	d.writeBack.noteLossOfAnyTask()
	if d.continuesEarlierUse() {
		vfs.NoteLoss(d.Early.ledger(), ino)
	}
}

// noteTooLate implements delegate.Options.TooLate.
func (d *Mount) noteTooLate(ino meta.Ino) {
	d.writeBack.noteLossOfAnyTask()
	if d.continuesEarlierUse() {
		vfs.NoteRefusal(d.Early.ledger(), ino)
	}
}

// acceptLedger ends an inherited mount that a release below level.Floor may have served. An old `dfsd up` starts the
// installed daemon after a crash, and ledgers of all releases have the same format numbers. Call it before the log
// runs: the level of the state then proves that the last daemon understood it.
func (d *Mount) acceptLedger() error {
	l := d.Early.ledger()
	understood := uint64(d.Store.Machine.Level())
	for record, e := range l.All(ledger.Accepted) {
		understood = max(understood, e.Count)
		defer l.Remove(record) // only after its successor was added
	}
	if l.Inherited() && understood < uint64(level.Floor) {
		return d.abandonMount("it may belong to a release that is too old for a takeover")
	}

	l.Add(ledger.RecordContent{Kind: ledger.Accepted, Count: uint64(level.Newest)})
	return nil
}

// checkInheritedJournal checks that the journal has all changes that the last daemon has confirmed to programs.
func (d *Mount) checkInheritedJournal() error {
	if len(d.Journal.Damaged()) > 0 || slices.ContainsFunc(d.unreplayedJournals, func(l journal.Leftover) bool {
		return l.Gaps
	}) {
		vfs.NoteLoss(d.Early.ledger(), 0)
		return d.abandonMount("its journal is not whole")
	}
	return nil
}

// InheritsLocks reports whether the first session must get the locks of the last daemon. InheritLocks must follow.
// After fault.Timeout, ask again.
func (d *Mount) InheritsLocks(ctx context.Context) (bool, error) {
	if d.FS == nil || !d.FS.Locks().NeedsRecovery() {
		return false, nil
	}
	if !d.Store.CanReclaim() { // this daemon may have an older state than the last one had
		if err := d.Store.Barrier(ctx); err != nil {
			clock.Sleep(ctx, time.Second)
			return false, fault.New("catch up", fault.Timeout, "%v", err)
		}
	}
	return d.Store.CanReclaim(), nil
}

// InheritLocks decides on the locks of the last daemon, when the first session has been opened.
func (d *Mount) InheritLocks(ctx context.Context) error {
	if d.Early.ledger() == nil {
		return nil
	}

	v, err := d.awaitFullView(ctx)
	if err != nil {
		return err
	}
	defer v.Close()

	held, err := v.HeldBy(d.Store.Session.ID.Load())
	switch {
	case err != nil:
		return err
	case d.FS.Locks().Unrecoverable(held):
		return d.abandonMount("programs have lost their file locks")
	case d.FS.Locks().Recover(held):
		loss := d.describeLockLoss("its daemon was down")
		d.Log.Warn(loss)
		d.Events.Add("locks lost", loss)
	}
	return nil
}

// resume is the last step before the mount accepts changes.
func (d *Mount) resume(ctx context.Context) error {
	l := d.Early.ledger()
	if l == nil {
		d.reportEarlierLosses()
		return nil
	}
	if err := d.Delegations.Replaying(func() error { return d.FS.Resume(ctx) }); err != nil {
		return err
	}
	d.Early.server.(handoverCapableMount).KeepWaiting() // first, because the refusal of mapped pages is a loss, too
	if l.Inherited() && !l.Valid() {
		return d.abandonMount("changes were lost with that daemon")
	}

	d.reportEarlierLosses()
	for r, e := range l.All(ledger.Unserved) {
		if e.Count > 0 {
			d.Events.Add("mount ended", "the mount could not outlive its daemon, and a new one replaces it; "+
				"restart the programs on this machine that were using the drive", "mount", d.Config.Mount)
		}
		l.Remove(r)
	}
	return nil
}

// awaitInherited waits until the requests of an inherited mount can be answered. It returns false if ctx ends first, or
// the mount must end.
func (d *Mount) awaitInherited(ctx context.Context) (bool, error) {
	if WhenCutOff(d.Config.WhenCutOff) == coherence.Read { // reads will be answered in any case
		d.Early.server.(handoverCapableMount).KeepWaiting()
	}

	tick := clock.NewAlignedTicker(ctx, sleepPoll)
	defer tick.Stop()
	for !d.showsLastState() {
		select {
		case <-d.Early.served:
			return true, nil
		case <-ctx.Done():
			return false, nil
		case <-tick.C:
		}
	}

	unsent := d.FS.HasSpools() || (d.continuesEarlierUse() && d.Unsent() != (delegate.UnsentCounts{}))
	if unsent || d.FS.Locks().Unrecoverable(nil) || !d.Early.ledger().Valid() {
		return false, d.abandonMount("its changes and locks cannot be restored while this peer is disconnected")
	}
	return true, nil
}

// PrepareHandOver implements holder.MountHandOverSource.
func (d *Mount) PrepareHandOver(ctx context.Context) error {
	if d.FS == nil || d.Unmounted.Load() {
		return nil
	}
	err := d.flushForHandover(ctx)
	if err != nil && (fault.KindOf(err) != fault.Busy || d.FS.AnyStuck()) { // programs may write on
		return err
	}
	if d.Driver.Serves() {
		d.Delegations.GiveUpAll(ctx) // or programs would wait while the leader ends them, for seconds if there are many
	}
	return nil
}

// flushForHandover flushes. It returns the reason why the next daemon could not inherit everything now, or nil.
func (d *Mount) flushForHandover(ctx context.Context) error {
	if !d.Early.ledger().Valid() {
		return fault.New("mount", fault.Unsupported, "it cannot outlive this daemon")
	}
	if !d.Early.Replayed() {
		return d.FS.Locks().CheckHandover() // programs have changed nothing yet
	}

	if d.hasUnsent() && !d.Driver.Serves() && d.Driver.Ready(ctx) != nil {
		return fault.New("flush", fault.CutOff,
			"this peer is disconnected, and has written data that is not stored yet")
	}

	locksErr := d.FS.Locks().CheckHandover()
	flushErr := d.FS.PrepareHandover(ctx)
	if files := d.describeStuckFiles(); files != "" {
		flushErr = fault.New("flush", fault.Busy, "written bytes are not stored yet, in %s; %s", files, StuckAdvice)
	}
	return cmp.Or(locksErr, flushErr)
}

// HandOver implements holder.MountHandOverSource.
func (d *Mount) HandOver(ctx context.Context) error {
	d.beginMu.Lock()
	defer d.beginMu.Unlock()
	if h, ok := d.front().(handoverCapableMount); ok && !d.Unmounted.Load() {
		if err := h.HandOver(ctx, d.flushForHandover); err != nil {
			return err
		}
	}
	d.HandedOver.Store(true)
	return nil
}
