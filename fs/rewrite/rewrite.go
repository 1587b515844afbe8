// Package rewrite reorganizes healthy data in the background, while programs use it:
//
//	convert.go    erasure-codes files, or replicates them again, as their layouts require
//	pack.go       packs small files into one extent
//	defrag.go     merges many small extents into a few large ones
//	encrypt.go    encrypts data that was stored before the cluster had a key
//	balance.go    moves data from full peers to emptier ones
//	surplus.go    drops surplus replicas
//	align.go      makes all files that share an extent use the same replicas
//	relayout.go   propagates a directory's new layout to its descendants
//	moved.go      gives files a safer layout at once, after a move or a higher replica count
//	lag.go        finds data that is less safe than its layout, and gives it replicas if no conversion takes it
//
// Each of these is a walk over the file maps. It reads a view, writes and syncs the new data, and proposes an op that
// succeeds only if the old records are unchanged. So a program's write always wins, and a walk can be interrupted at
// any time. A piece is one record of a file map; it refers to all or part of an extent.
//
// The files *_job.go schedule the walks. Package repair provides the steps that copy, verify and commit. It also has
// the tests of the walks, because they must not interfere with repairs.
package rewrite

import (
	"context"
	"time"

	"dfs/cluster/job"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/clock"
)

// Rewriter runs the walks. Two walks of the same kind must not run concurrently, except for conversions.
type Rewriter struct {
	repairer       *repair.Repairer
	repairOpts     repair.Options
	moveRate       job.RateLimiter           // limits Balance, AlignReplicas and DropSurplus
	encryptRate    job.RateLimiter           // limits Encrypt
	loadYielder    job.ForegroundLoadYielder // pauses Defragment and Convert under foreground load
	defragSlot     chan struct{}             // semaphore, held while a window is rewritten and in the pause after it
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

// walkExtents walks over all extents once, in batches. For each batch, find reads a view and returns its findings, the
// next cursor, and whether the walk is done. It is throttled to a tenth of a core. Then work processes the findings,
// with no view open.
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
