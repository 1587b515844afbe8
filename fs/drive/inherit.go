package drive

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"dfs/cluster/recovery"
	"dfs/fs/coherence"
	"dfs/fs/delegate/journal"
	"dfs/fs/mount"
	"dfs/fs/mount/ledger"
	"dfs/net/clock"
	"dfs/net/fault"
)

// A daemon may inherit the mount of the last one, with its open files. It reads no request before its session is open
// and the journal is replayed, so programs wait instead of meeting a read-only drive.

// heritable is a Front that can outlive its daemon.
type heritable interface {
	Ledger() *ledger.Ledger
	KeepWaiting()
	HandOver(ctx context.Context, settle func(context.Context) error) error
}

// ledger returns the mount's ledger, or nil.
func (e *Early) ledger() *ledger.Ledger {
	if h, ok := e.server.(heritable); ok {
		return h.Ledger()
	}
	return nil
}

// inherit checks that the journal has all changes that the last daemon has confirmed to programs. If not, the daemon
// must start again, with a new mount.
func (d *Mount) inherit() error {
	if len(d.Journal.Damaged()) > 0 || slices.ContainsFunc(d.undone, func(l journal.Leftover) bool { return l.Gaps }) {
		d.Log.Error("the journal of the last daemon is not whole; programs that were using the mount get errors")
		d.Early.ledger().Void()
		return recovery.ErrAgain
	}
	at, err := mount.At(d.Config.Mount)
	d.labelled.Store(at != nil && slices.Contains(strings.Split(at.Options, ","), "ro"))
	return err
}

// InheritsLocks reports whether the first session must get the locks of the last daemon. InheritLocks must follow.
// After fault.Timeout, ask again.
func (d *Mount) InheritsLocks(ctx context.Context) (bool, error) {
	if d.FS == nil || !d.FS.InheritsLocks() {
		return false, nil
	}
	if !d.Store.CanRegain() { // this daemon may have an older state than the last one had
		if err := d.Store.Barrier(ctx); err != nil {
			clock.Sleep(ctx, time.Second)
			return false, fault.New("catch up", fault.Timeout, "%v", err)
		}
	}
	return d.Store.CanRegain(), nil
}

// InheritLocks decides on the locks of the last daemon, when the first session has been opened.
func (d *Mount) InheritLocks(ctx context.Context) error {
	if !d.Early.ledger().Inherited() {
		return nil
	}
	v, err := d.fetched(ctx)
	if err != nil {
		return err
	}
	defer v.Close()
	held, err := v.HeldBy(d.Store.Session.ID.Load())
	if err == nil && d.FS.InheritLocks(held) {
		d.reportLostLocks()
	}
	return err
}

func (d *Mount) reportLostLocks() {
	const loss = "programs on this machine have lost their file locks while its daemon was down; restart them"
	d.Log.Warn(loss)
	d.Events.Add("locks lost", loss)
}

// awaitInherited waits until the requests of an inherited mount can be answered. It returns false if ctx ends first.
func (d *Mount) awaitInherited(ctx context.Context) bool {
	if WhenCutOff(d.Config.WhenCutOff) == coherence.Read { // reads will be answered in any case
		d.Early.server.(heritable).KeepWaiting()
	}
	tick := clock.NewTicker(ctx, sleepPoll)
	defer tick.Stop()
	for !d.showsLastState() {
		select {
		case <-d.Early.served:
			return true
		case <-ctx.Done():
			return false
		case <-tick.C:
		}
	}
	if d.FS.InheritLocks(nil) {
		d.reportLostLocks()
	}
	return true
}

// PrepareHandOver implements holder.Daemon.
func (d *Mount) PrepareHandOver(ctx context.Context) error {
	if d.FS == nil || d.Unmounted.Load() {
		return nil
	}
	if err := d.settle(ctx); err != nil && fault.KindOf(err) != fault.Busy { // programs may write on
		return err
	}
	if d.Driver.Serves() {
		d.Delegations.GiveUpAll(ctx) // or programs would wait while the leader ends them, for seconds if there are many
	}
	return nil
}

// settle flushes. It returns the reason why the next daemon could not inherit everything now, or nil.
func (d *Mount) settle(ctx context.Context) error {
	if !d.Early.ledger().Valid() {
		return fault.New("mount", fault.Unsupported, "it cannot outlive this daemon")
	}
	if !d.Early.Redone() {
		return d.FS.CanPassLocks() // programs have changed nothing yet
	}
	if d.owes() && !d.Driver.Serves() && d.Driver.Ready(ctx) != nil {
		return fault.New("flush", fault.CutOff, "this peer is cut off, and has written bytes that are not stored yet")
	}
	return cmp.Or(d.FS.CanPassLocks(), d.FS.Settle(ctx))
}

// HandOver implements holder.Daemon.
func (d *Mount) HandOver(ctx context.Context) error {
	d.beginning.Lock()
	defer d.beginning.Unlock()
	if h, ok := d.front().(heritable); ok && !d.Unmounted.Load() {
		if err := h.HandOver(ctx, d.settle); err != nil {
			return err
		}
	}
	d.HandedOver.Store(true)
	return nil
}
