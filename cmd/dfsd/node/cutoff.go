package node

import (
	"context"
	"sync"
	"time"

	"dfs/cluster"
	"dfs/cluster/clock"
	"dfs/cluster/fault"
	"dfs/cluster/stall"
	"dfs/fs/coherence"
	"dfs/fs/mount"
)

// cutOffAfter is Config.CutOff's default.
const cutOffAfter = 15 * time.Second

// forever is the time limit of operations that wait for the cluster without limit.
const forever = 10 * 365 * 24 * time.Hour

// cutOff refuses changes while this peer is cut off, if the peer is configured that way. It refuses new changes at
// once, and ends waiting ones when look finds the peer cut off. It is safe for concurrent use.
type cutOff struct {
	is func() bool // the peer is cut off now

	mu      sync.Mutex
	why     error           // the error for refused changes
	ctx     context.Context // canceled when look finds the peer cut off
	release context.CancelCauseFunc
}

func newCutOff(is func() bool) *cutOff {
	c := &cutOff{is: is, why: fault.CutOff}
	c.ctx, c.release = context.WithCancelCause(context.Background())
	return c
}

// err returns the reason why changes are refused now, or nil.
func (c *cutOff) err() error {
	if !c.is() {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.why
}

// look ends waiting changes if the peer is cut off. They and later ones fail with why.
func (c *cutOff) look(why error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.why = why
	if c.is() {
		c.release(why)
	}
}

// within returns a context that ends when the peer is cut off, and a function that releases it. It fails if the peer is
// already cut off.
func (c *cutOff) within(ctx context.Context) (context.Context, func(), error) {
	if err := c.err(); err != nil {
		return nil, nil, err
	}
	c.mu.Lock()
	if c.ctx.Err() != nil {
		c.ctx, c.release = context.WithCancelCause(context.Background())
	}
	cut := c.ctx
	c.mu.Unlock()
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(cut, func() { cancel(cutOffError{context.Cause(cut)}) })
	return ctx, func() {
		stop()
		cancel(nil)
	}, nil
}

// cutOffError is the cause of a context that ended because the peer was cut off.
type cutOffError struct{ error }

// because returns the error of a change made under a context from within: err, or the reason if the peer was cut off
// meanwhile.
func because(ctx context.Context, err error) error {
	if short, ok := context.Cause(ctx).(cutOffError); ok && err != nil {
		return short.error
	}
	return err
}

// cutOff reports whether operations on this mount no longer wait for the cluster.
func (d *mounted) cutOff() bool {
	_, cut := d.driver.CutOff()
	return cut && d.fs != nil && (d.started.Load() || d.ending.Load())
}

// leaseProblem describes a mount without a lease: the reason, and the effect on users.
type leaseProblem struct {
	long  bool // for longer than --cut-off-after
	why   string
	state string
}

// leaseProblem returns the state of this mount; ok is true while it has its lease.
func (d *mounted) leaseProblem() (p leaseProblem, ok bool) {
	if _, held := d.driver.LeaseUntil(); held {
		return p, true
	}
	lost, cut := d.driver.CutOff()
	away := clock.Boot() - lost
	p.long = cut
	p.why = d.outOfReach(d.roster.view())
	if d.data.stalls.Verdict() != stall.Well {
		p.why = "this peer's " + noAnswer
	}
	switch policy := whenCutOff(d.cfg.WhenCutOff); {
	case policy == coherence.Wait:
		p.long = away >= d.patience()
		p.state = "operations wait"
	case !p.long:
		p.state = "operations wait, for " + d.patience().String() + " at most"
	case policy == coherence.Read:
		p.state = "the drive is read-only and shows what this peer last knew, at " + time.Now().Add(-away).Format(
			time.TimeOnly)
	default:
		p.state = "operations fail"
	}
	return p, false
}

// patience is how long operations wait for the cluster.
func (d *mounted) patience() time.Duration {
	if d.cfg.CutOff == 0 {
		return cutOffAfter
	}
	return d.cfg.CutOff
}

// watchCutOff ends waiting changes once the lease has been lost for too long, and reports when the mount is cut off or
// back.
func (d *mounted) watchCutOff() {
	if d.fs == nil {
		return
	}
	if !d.started.Load() {
		d.label(d.early.readOnly())
		return
	}
	p, ok := d.leaseProblem()
	switch {
	case ok && d.toldCutOff:
		d.log.Info("the cluster is back: this mount serves again")
		d.events.add("connected", "the cluster is back: this mount serves again")
	case p.long && !d.toldCutOff:
		d.log.Warn("cut off from the cluster", "why", p.why, "now", p.state)
		d.events.add("cut off", p.why+"; "+p.state)
	}
	d.toldCutOff = p.long
	kind := fault.CutOff
	if whenCutOff(d.cfg.WhenCutOff) == coherence.Read {
		kind = fault.ReadOnly
	}
	if p.long {
		d.store.cut.look(fault.New("change", kind, "%s; %s", p.why, p.state))
	} else {
		d.store.cut.look(kind) // the peer may be cut off before the next call, and the kind decides on EROFS or EIO
	}
	d.label(p.long && kind == fault.ReadOnly)
}

// markedBriefly reports whether the mount is marked read-only and will not stay so. That of a reader stays.
func (d *mounted) markedBriefly() bool { return d.labelled.Load() && d.roster.role() != cluster.Reader }

// label marks the mount read-only in the kernel. If the kernel refuses that, because a program has a file open for
// writing or this process is not root, only writes return the error.
func (d *mounted) label(readOnly bool) {
	readOnly = readOnly || d.roster.role() == cluster.Reader
	if readOnly == d.labelled.Load() {
		return
	}
	err := mount.SetReadOnly(d.cfg.Mount, readOnly)
	switch {
	case err == nil:
		d.labelled.Store(readOnly)
	case !readOnly:
		d.log.Warn("the mount is still marked read-only", "err", err)
	}
}
