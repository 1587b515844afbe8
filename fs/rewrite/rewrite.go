// Package rewrite stores sound data in a better way, while programs use it:
//
//	convert.go    as its layout asks: erasure-coded stripes, or replicas again
//	pack.go       small files together in one extent
//	defrag.go     many small extents as few large ones
//	encrypt.go    encrypted, if it is older than the cluster's key
//	balance.go    on emptier peers
//	surplus.go    without copies that it no longer needs
//	align.go      on the same peers for all files that share it
//	relayout.go   with the new layout of a directory above it
//	moved.go      with the layout of the directory that it was moved to
//
// Each of them is a walk that reads a view, writes and syncs the new data, and proposes an op that compares the old
// records. So a program's write always wins, and a walk may be interrupted at any time. The steps are those of package
// repair. The files *_job.go say when the walks run. The walks are tested in fs/repair, together with the repairs that
// they must not disturb.
package rewrite

import (
	"context"
	"time"

	"dfs/cluster/job"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/clock"
)

// Rewriter does the walks. Two walks of one kind must not run at the same time, except for conversions.
type Rewriter struct {
	repairer       *repair.Repairer
	repairOpts     repair.Options
	moveRate       job.RateLimiter           // of Balance, AlignReplicas and DropSurplus
	encryptRate    job.RateLimiter           // of Encrypt
	loadYielder    job.ForegroundLoadYielder // of Defragment and Convert
	defragSlot     chan struct{}             // full while a window is defragmented, and during the pause after it
	stripeCommitMu clock.Mutex               // see commitStripe
}

// New returns a Rewriter with the options and the session of rp.
func New(rp *repair.Repairer) *Rewriter {
	opts := rp.Options()
	return &Rewriter{
		repairer:    rp,
		repairOpts:  opts,
		moveRate:    job.RateLimiter{Limit: opts.Rate},
		encryptRate: job.RateLimiter{Limit: opts.Rate},
		defragSlot:  make(chan struct{}, 1),
	}
}

// walkExtents goes over all extents once. For each part, find reads a view and returns the next place and whether that
// is the end; the time for that is limited to a tenth of a core. Then work gets the result, while no view is open.
func walkExtents[T any](
	ctx context.Context, rw *Rewriter,
	find func(*meta.StateView, meta.ExtentScanCursor) (T, meta.ExtentScanCursor, bool, error),
	work func(T) error,
) error {
	var pos meta.ExtentScanCursor
	for done := false; !done; {
		began := time.Now()
		v, err := rw.repairOpts.View()
		if err != nil {
			return err
		}

		var found T
		found, pos, done, err = find(v, pos)
		v.Close()
		if err == nil {
			err = job.Throttle(ctx, began)
		}
		if err == nil {
			err = work(found)
		}

		if err != nil {
			return err
		}
	}
	return ctx.Err()
}
