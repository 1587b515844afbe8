package drive

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	"dfs/cluster/roster"
	"dfs/cluster/stage"
	"dfs/fs/coherence"
	"dfs/fs/mount/fuse"
	"dfs/net/fault"
)

// StartupWriteGate limits what programs may do on a mount that is not served yet. The mount appears when the daemon
// starts, so that no program writes into the directory below it while this peer waits for the others. The coherence
// driver handles reads: no lease counts before Serve. StartupWriteGate refuses changes until the last daemon's journal
// is replayed. The zero value refuses nothing. It is safe for concurrent use.
type StartupWriteGate struct {
	phase         atomic.Int32
	replayPending atomic.Bool     // see Replayed
	server        OSMountFrontend // from the mount until Run; nil: there is no early mount
	served        chan struct{}   // closed by Serve
}

// Phases of an early mount.
const (
	phaseServing   int32 = iota // the last one
	phaseWaiting                // the peer waits for the cluster
	phaseReplaying              // the last daemon's journal is being replayed
)

// MountEarly makes the drive appear, if c has a mount point. Requests wait until there is a Mount to answer them.
func MountEarly(
	ctx context.Context, c Config, members *roster.Roster, log *slog.Logger,
) (_ *StartupWriteGate, err error) {
	e := &StartupWriteGate{served: make(chan struct{})}
	if c.Mount == "" {
		return e, nil
	}

	e.phase.Store(phaseWaiting)
	e.replayPending.Store(true)
	if c.Kernel == nil {
		e.server, err = mountFront(ctx, c, members, log)
	}
	return e, err
}

// Replayed reports whether the mount has no journal of the last daemon left to replay.
func (g *StartupWriteGate) Replayed() bool { return !g.replayPending.Load() }

var errEarly = fault.New("change", fault.ReadOnly,
	"this peer is starting, and the drive is read-only here until it has reached the others")

// CheckWritable returns the reason why programs cannot change anything yet, or nil.
func (g *StartupWriteGate) CheckWritable() error {
	if g.phase.Load() == phaseServing {
		return nil
	}
	return errEarly
}

// cutOffErr returns the reason why no other peer can be asked now, or nil.
func (d *Mount) cutOffErr() error {
	if d.showsLastState() {
		return errEarly
	}
	return d.Store.CutOff.Err()
}

// showsLastState reports whether this peer waits for the cluster, and shows its last state meanwhile.
func (d *Mount) showsLastState() bool {
	return d.Early.phase.Load() == phaseWaiting && WhenCutOff(d.Config.WhenCutOff) == coherence.Read &&
		d.cutOffElapsed()
}

// RemoveMount removes the mount of a peer that never ran. If another daemon follows, the mount stays for it.
func (g *StartupWriteGate) RemoveMount(keep bool) error {
	if g.server == nil || keep {
		return nil
	}
	return g.server.Unmount()
}

// mountLifecycle is the drive's mount, from its early beginning until the unmount.
type mountLifecycle struct {
	*stage.GoroutineGroup
	keepMount bool // see Config.KeepMount
	ended     bool // guarded by Mount.beginMu
}

// disconnecter is a mount that can stay in place after its service has ended.
type disconnecter interface {
	// Disconnect ends the service. Programs then get errors, and the mount stays in place.
	Disconnect() error
}

var _ disconnecter = (*fuse.Server)(nil)

// BeginEarly answers requests as --when-cut-off says, until the drive can be served.
func (d *Mount) BeginEarly(ctx context.Context, fail context.CancelCauseFunc) (*mountLifecycle, error) {
	lifecycle := &mountLifecycle{GoroutineGroup: stage.NewGoroutineGroup(ctx, fail), keepMount: d.Config.KeepMount}
	if d.FS == nil {
		return lifecycle, nil
	}

	begin := func() (OSMountFrontend, error) {
		d.beginMu.Lock()
		defer d.beginMu.Unlock()
		if lifecycle.ended || d.HandedOver.Load() {
			return nil, nil
		}
		return d.attachFront(ctx)
	}

	var server OSMountFrontend
	var err error
	inherited := d.Early.ledger().Inherited()

	// An inherited mount begins only after awaitInherited, so that its programs wait for the replay.
	if !inherited {
		if server, err = begin(); err != nil {
			return lifecycle, err
		}
	}

	lifecycle.Run("mount", func(ctx context.Context) (err error) {
		if inherited {
			if ready, err := d.awaitInherited(ctx); !ready {
				return err
			}
			server, err = begin()
		}
		if server == nil {
			return err
		}

		err = server.Run(ctx)
		if err == nil && ctx.Err() == nil && !d.Unmounted.Swap(true) {
			d.Log.Warn("another process has unmounted the drive", "mount", d.Config.Mount)
		}
		return err
	})
	return lifecycle, nil
}

// End unmounts the drive. If this peer fails and another daemon follows, the mount stays in place until that
// daemon has its own, because programs must not see the directory below it. err is the result of the peer's run, and
// ctx its context.
func (d *Mount) End(ctx context.Context, mounting *mountLifecycle, err error) {
	d.beginMu.Lock()
	alreadyEnded := mounting.ended
	mounting.ended = true
	d.beginMu.Unlock()
	if alreadyEnded {
		return
	}

	if s, ok := d.front().(disconnecter); ok && mounting.keepMount && runFailed(ctx, err) && !d.HandedOver.Load() {
		d.Unmounted.Store(true) // by this peer
		d.awaitsSuccessor.Store(true)
		if err := s.Disconnect(); err != nil {
			d.Log.Warn("the mount answers until this daemon has ended", "err", err)
		}
	}

	mounting.GoroutineGroup.End()
}

// runFailed reports whether a run that returned err ended by itself, and not because ctx was canceled.
func runFailed(ctx context.Context, err error) bool {
	if ctx.Err() != nil {
		return !errors.Is(context.Cause(ctx), context.Canceled)
	}
	return err != nil
}

// Serve replays the last daemon's journal and then lets the mount be served. After an error the mount must not be
// served: the rest of the journal would be replayed later, over newer changes.
func (d *Mount) Serve(ctx context.Context) error {
	d.Early.phase.Store(phaseReplaying)
	if err := d.replayJournals(ctx); err != nil {
		return fault.Wrap("redo what the last daemon had done", err)
	}
	if err := d.beginJournal(ctx); err != nil {
		return err
	}
	if err := d.resume(ctx); err != nil {
		return err
	}

	if problem, names := d.HiddenFiles(); problem != "" {
		d.Events.Add("files hidden", problem, "files", fmt.Sprintf("%q", names))
	}

	d.Redone.Store(d.Store.Applied.Index())
	d.Early.phase.Store(phaseServing)
	d.Driver.Serve()
	close(d.Early.served)
	return nil
}
