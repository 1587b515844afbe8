package node

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"dfs/cluster/stage"
	"dfs/fs/drive"
	"dfs/fs/meta"
	"dfs/fs/rewrite"
)

const (
	defragAfter = time.Minute // time without writes after which a window is rewritten
	defragRate  = 32 << 20    // bytes a second
	crowdQueue  = 64          // windows queued for gather; the leader's walk finds any others
)

// fragmentedWindow is a window of a file that this peer's mount has written in many pieces.
type fragmentedWindow struct {
	ino meta.Ino
	off int64
}

// defragmenter rewrites files with many small extents into fewer, larger ones.
type defragmenter struct {
	log      *slog.Logger
	store    *drive.Store
	rewriter *rewrite.Rewriter
	calm     time.Duration // see Config
	started  *atomic.Bool  // this peer serves
	leading  *atomic.Bool

	crowds   chan fragmentedWindow // windows of this peer's mount, see gather
	gathered atomic.Int64          // bytes rewritten here
}

// crowded queues a window for gather. It never blocks.
func (d *defragmenter) crowded(ino meta.Ino, off int64) {
	select {
	case d.crowds <- fragmentedWindow{ino, off}:
	default:
	}
}

// gather rewrites windows that this peer's mount has written in many pieces.
func (d *defragmenter) gather(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case c := <-d.crowds:
			bytes, err := d.rewriter.Gather(ctx, c.ino, c.off)
			d.gathered.Add(bytes)
			if err != nil && ctx.Err() == nil {
				d.log.Debug("a window with many pieces was not defragmented", "ino", c.ino, "off", c.off, "err", err)
			}
		}
	}
}

// defragment walks over all extents on the leader now and then, if the log has moved.
func (d *defragmenter) defragment(ctx context.Context) error {
	tick := time.NewTicker(max(d.calm/2, stage.CheckEvery))
	defer tick.Stop()
	var seen uint64 // index at the last walk that found nothing to do later
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		v := d.store.Image(0)
		at := v.Index()
		v.Close()
		if !d.leading.Load() || !d.started.Load() || at == seen {
			continue
		}
		began := time.Now()
		bytes, young, err := d.rewriter.Defragment(ctx, d.calm, defragRate)
		d.gathered.Add(bytes)
		if err != nil && ctx.Err() == nil {
			d.log.Warn("the walk for defragmentation ended early", "err", err)
		}
		if bytes > 0 {
			d.log.Info("defragmented", "bytes", bytes, "took", time.Since(began).Round(time.Millisecond))
		}
		if err == nil && !young {
			seen = at
		}
	}
}
