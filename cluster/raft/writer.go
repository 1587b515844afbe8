package raft

import (
	"context"

	"dfs/cluster/raft/wal"
)

// writeJob is one job for the writer. Exactly one field is set.
type writeJob struct {
	write   *LogWrite
	compact *compactionJob
}

// writeLoop is the writer: the only goroutine that changes the log. It saves all waiting writes with one sync, and
// reports them to the core in order. It returns at the first error, or when ctx ends.
func (g *Group) writeLoop(ctx context.Context) error {
	for {
		jobs := g.writeQueue.takeAll(ctx.Done())
		if jobs == nil {
			return nil
		}

		var batches []wal.Batch
		var batchedWrites []*LogWrite
		flush := func() error {
			if len(batchedWrites) == 0 {
				return nil
			}
			if err := g.log.Save(batches...); err != nil {
				return err
			}
			writes := batchedWrites
			g.inbox.post(func() {
				for _, w := range writes {
					g.core.Persisted(g.now, w)
				}
			})
			batches = nil
			batchedWrites = nil
			return nil
		}

		for _, job := range jobs {
			if c := job.compact; c != nil {
				if err := flush(); err != nil {
					return err
				}
				if err := g.runCompaction(c); err != nil {
					return err
				}
				continue
			}

			// The log may record a snapshot only after the machine has it, and earlier writes must come first.
			if job.write.Install != nil {
				if err := flush(); err != nil {
					return err
				}
				if err := g.awaitInstall(ctx, job.write.Install); err != nil {
					return err
				}
			}

			batches = append(batches, job.write.Batch)
			batchedWrites = append(batchedWrites, job.write)
		}

		if err := flush(); err != nil {
			return err
		}
	}
}

// awaitInstall makes the applier fetch a snapshot, and waits for it.
func (g *Group) awaitInstall(ctx context.Context, install *SnapshotInstall) error {
	done := make(chan error, 1)
	g.applyQueue.push(applyJob{install: install, done: done})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
