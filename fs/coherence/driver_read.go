package coherence

import (
	"context"
	"time"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// Read calls fn with a view from which a request about obj may be answered. It first waits for a lease, and for the
// release of pending changes of obj. It may call fn more than once; only the last call counts. The returned duration is
// how long the kernel may cache the answer; 0 forbids caching.
//
// Read returns the error of fn, or fault.Timeout when ctx ends. If the mount is cut off, Options.WhenCutOff decides. By
// default Read returns fault.CutOff. If the option allows reads without a lease, Read uses the newest state of this
// peer, and forbids caching.
func (d *Driver) Read(
	ctx context.Context, obj CachedObject, fn func(meta.View) error,
) (valid time.Duration, err error) {
	q := NewRetriableObjectRead(obj)
	for {
		view, cache, stale, err := d.awaitView(ctx, q)
		if err != nil {
			return 0, err
		}
		err = fn(view)
		view.Close()
		if stale {
			return 0, err
		}

		// If the lease has ended during the read, the answer may be old, and the loop reads again.
		if valid, ok := d.validityAfterRead(q.object, cache); ok {
			if valid == 0 && err == nil {
				err = d.awaitStaleCacheDrop(ctx, obj)
			}
			return valid, err
		}
	}
}

// ReadDelegated is like Read, for an object that is delegated to this mount. No other mount can change obj, so
// ReadDelegated waits only for the lease.
func (d *Driver) ReadDelegated(
	ctx context.Context, obj CachedObject, fn func() error,
) (valid time.Duration, err error) {
	d.mu.Lock()
	// The lease may have run out although d.leaseHeld is true. That is checked only after fn, to save one reading of
	// the clock.
	held := d.leaseHeld
	d.markUsed()
	d.mu.Unlock()

	for stale := false; ; held = false {
		if !held {
			if stale, err = d.awaitLease(ctx, d.readWaitLeft); err != nil {
				return 0, err
			}
		}

		err = fn()
		if stale {
			return 0, err
		}

		d.mu.Lock()
		now := d.opts.Now()
		leased := d.leaseHeld && now < d.leaseEnd
		if leased && d.kernel != nil {
			valid = d.grantValidity(obj.changeKey(), now)
		}
		d.mu.Unlock()

		if leased {
			if valid == 0 && err == nil {
				err = d.awaitStaleCacheDrop(ctx, obj)
			}
			return valid, err
		}
	}
}

// InvalidateAttrs makes the kernel drop an inode's attributes. The kernel also ignores the attributes in replies that
// are already on their way.
func (d *Driver) InvalidateAttrs(ino meta.Ino) {
	d.mu.Lock()
	k := d.kernel
	d.mu.Unlock()
	if k == nil || k.InvalAttrNow(ino) {
		return
	}
	if err := k.InvalInode(ino, -1, 0); err != nil {
		d.opts.Log.Warn("kernel refused to drop attributes", "ino", ino, "err", err)
	}
}

// Ready waits for a lease, which every change needs. It returns fault.Timeout when ctx ends, and fault.CutOff when the
// mount is cut off. Options that allow reads without a lease do not prevent that error.
func (d *Driver) Ready(ctx context.Context) error {
	stale, err := d.awaitLease(ctx, d.leaseWaitLeft)
	if err == nil && stale {
		err = d.cutOffError()
	}
	return err
}

// awaitLease waits for a lease. The result "stale" means that the mount has no lease, but answers reads anyway.
func (d *Driver) awaitLease(
	ctx context.Context, waitLeft func(now time.Duration) time.Duration,
) (stale bool, err error) {
	for {
		d.mu.Lock()
		d.markUsed()
		now := d.opts.Now()
		if d.leaseHeld && now < d.leaseEnd {
			d.mu.Unlock()
			return false, nil
		}

		left := time.Duration(1<<63 - 1)
		if d.opts.WhenCutOff != Wait {
			left = waitLeft(now)
		}
		changed := d.stateChanged.C()
		d.mu.Unlock()

		switch {
		case left > 0:
		case d.opts.WhenCutOff == Read:
			return true, nil
		default:
			return false, d.cutOffError()
		}
		if err := awaitChange(ctx, changed, left); err != nil {
			return false, err
		}
	}
}

// SkipLeaseWait makes reads do without a lease at once for the given time, if Options.WhenCutOff allows such reads at
// all. Changes wait as before. A suspension of the machine counts for that time.
func (d *Driver) SkipLeaseWait(duration time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.opts.WhenCutOff == Read {
		d.skipWaitUntil = d.opts.Now() + duration
		d.stateChanged.Send()
	}
}

// readWaitLeft is leaseWaitLeft for reads.
func (d *Driver) readWaitLeft(now time.Duration) time.Duration {
	if now < d.skipWaitUntil {
		return d.lostAt - now // positive while a mount wakes from an idle period
	}
	return d.leaseWaitLeft(now)
}

func (d *Driver) cutOffError() error {
	return fault.New("read metadata", fault.CutOff, "no lease for %v: this peer cannot reach a quorum",
		d.LeaseTimeout().Round(time.Millisecond))
}

// awaitView waits until q may be answered, and opens the view for the answer. The result "cache" says that the kernel
// may cache the answer. The result "stale" says that the mount has no lease and answers anyway, so the view may be out
// of date.
func (d *Driver) awaitView(ctx context.Context, q *RetriableObjectRead) (v meta.View, cache, stale bool, err error) {
	for {
		d.mu.Lock()
		d.markUsed()
		now := d.opts.Now()
		leased := d.leaseHeld && now < d.leaseEnd
		if leased && !d.hasStalePages(q.object) {
			if decision := d.core.Answer(q); !decision.Wait {
				// Open the view while mu is held. Otherwise Driver.Floor could meanwhile report that the state at
				// decision.At is no longer needed, and that state could be discarded.
				v, err = d.opts.Views(decision.At)
				d.mu.Unlock()
				return v, decision.Cache, false, err
			}
		}

		left := time.Duration(1<<63 - 1)
		if !leased && d.opts.WhenCutOff != Wait {
			left = d.readWaitLeft(now)
			if left <= 0 && d.opts.WhenCutOff == Read && !d.mustDropCaches && now >= d.noStaleUntil {
				at := d.core.Applied()
				if at == 0 { // this peer has just joined; an empty drive would be a wrong answer
					d.mu.Unlock()
					return nil, false, false, d.cutOffError()
				}
				d.servedStale = true
				v, err = d.opts.Views(at)
				d.mu.Unlock()
				return v, false, true, err
			}
		}

		changed := d.stateChanged.C()
		d.mu.Unlock()
		if leased && d.opts.Hurry != nil {
			d.opts.Hurry()
		}

		if left <= 0 && d.opts.WhenCutOff == Read {
			left = pollInterval // do not answer without a lease yet: caches are being dropped, or a lease is expected
		}
		if left <= 0 {
			return nil, false, false, d.cutOffError()
		}

		if err := awaitChange(ctx, changed, left); err != nil {
			return nil, false, false, err
		}
	}
}

// awaitChange waits until the channel is closed or the duration has passed, but at most a second. If ctx ends first, it
// returns an error.
func awaitChange(ctx context.Context, changed <-chan struct{}, left time.Duration) error {
	t := time.NewTimer(min(left, time.Second))
	defer t.Stop()
	select {
	case <-changed:
	case <-t.C:
	case <-ctx.Done():
		return fault.WrapKind("read metadata", fault.Timeout, ctx.Err())
	}
	return nil
}

// validityAfterRead returns how long the kernel may cache an answer about obj that was just read. It returns false if
// the lease has ended since the read. Then the answer must not be given at all.
func (d *Driver) validityAfterRead(obj CachedObject, cache bool) (time.Duration, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.opts.Now()
	if !d.leaseHeld || now >= d.leaseEnd {
		return 0, false
	}
	if !cache || !d.core.IsClean(obj) || d.kernel == nil {
		return 0, true
	}
	return d.grantValidity(obj, now), true
}

// grantValidity returns how long the kernel may cache an answer about obj that is given now, under the lease. The
// caller holds mu.
func (d *Driver) grantValidity(obj CachedObject, now time.Duration) time.Duration {
	d.markUsed()
	if d.hasOldPages(obj) || d.core.IsBarrierClosed(obj) {
		return 0
	}

	valid := Validity(obj, now, d.leaseEnd, d.guardWorking && d.canExpire)
	if obj.kind == kindEntry || obj.kind == kindList {
		if !d.core.MayCacheNames(obj.ino) {
			return 0
		}
		valid = min(valid, NameValidity)
		d.core.RecordCachedName(obj.ino, now+valid)
		if obj.kind == kindList {
			d.core.RecordListing(obj.ino, now)
		}
	}
	return valid
}

// IsClean reports whether every change of obj is acknowledged and released.
func (d *Driver) IsClean(obj CachedObject) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.core.IsClean(obj) && !d.hasStalePages(obj) && !d.hasOldPages(obj) && !d.core.IsBarrierClosed(obj)
}
