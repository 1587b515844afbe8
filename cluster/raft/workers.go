package raft

import (
	"context"

	"dfs/cluster/raft/wal"
	"dfs/net/fault"

	pb "go.etcd.io/raft/v3/raftpb"
)

// writeJob is one job for the writer: a write or a compaction.
type writeJob struct {
	write   *LogWrite
	compact *compactionJob
}

type compactionJob struct {
	cutIndex, cutIndexMax uint64 // the index up to which the log is cut: normally, and if the disk is nearly full
	conf                  wal.EncodedMembership
}

// compact marks the log as synced, and deletes entries that neither this machine nor a reasonably slow follower needs.
func (g *Group) compact() {
	g.applyQueue.push(applyJob{measureState: true}) // for the next compaction
	g.core.SetStateSize(g.stateSize.Load())

	durable := g.durableIndex.Load()
	applied := g.core.appliedIndex
	cutIndexMax := min(durable, applied)
	g.writeQueue.push(writeJob{compact: &compactionJob{min(cutIndexMax, g.compactLimit(applied)), cutIndexMax,
		g.core.Conf()}})

	unflushed := g.log.Weight(durable, entryWeight) - g.log.Weight(max(durable, applied), entryWeight)
	if g.flusher != nil && isFlushDue(unflushed, g.stateSize.Load(), g.options.Keep) {
		g.flusher.request()
	}
}

// compactLimit returns the index up to which the log may be cut. Later entries are kept for followers that are catching
// up or were away for a while.
func (g *Group) compactLimit(applied uint64) uint64 {
	indexBack := func(n uint64) uint64 { return applied - min(applied, n) }
	followerLimit := max(g.core.cutLimit(), indexBack(holdEntriesMax))
	if g.options.Keep > 0 {
		return min(indexBack(g.options.Keep), followerLimit)
	}
	return min(max(g.core.breakEvenIndex(), indexBack(keepEntriesMax)), indexBack(keepEntriesMin),
		followerLimit)
}

// writeLoop is the goroutine that persists. It syncs all waiting writes together.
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

func (g *Group) runCompaction(job *compactionJob) error {
	if err := g.log.MarkSynced(); err != nil {
		return err
	}

	encrypts := g.options.Cipher.Enabled()
	hasPlaintext, err := g.log.HasPlainData()
	if err != nil {
		return err
	}
	g.encrypted.Store(encrypts && !hasPlaintext)
	if hasPlaintext && g.flusher != nil {
		g.flusher.request() // unencrypted entries can be deleted only after the state is flushed
	}

	g.holdForCheckpoint(job, hasPlaintext)
	if job.cutIndexMax == 0 {
		return nil
	}

	if err := g.log.Compact(job.cutIndex, job.conf); err != nil {
		return err
	}

	// Plain data must go, and a full disk has no room for entries that only followers need.
	if hasPlaintext || (g.options.DiskNearlyFull != nil && g.options.DiskNearlyFull()) {
		return g.log.Compact(job.cutIndexMax, job.conf)
	}
	if g.log.Size() > g.options.KeepBytes {
		return g.log.Compact(min(job.cutIndexMax, g.log.OldestWithin(g.options.KeepBytes/2, 0)), job.conf)
	}
	return nil
}

// Encrypted reports whether all proposals in the log on disk are known to be encrypted.
func (g *Group) Encrypted() bool { return g.encrypted.Load() }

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

// applyJob is one job for the goroutine that owns the machine.
type applyJob struct {
	apply        *ApplyBatch
	prepare      *EarlyCacheInvalidation
	dropPrepared bool // discard the prepared entry
	callback     func()
	measureState bool // measure how far the machine is durable
	onSnapshot   func(s Snapshot, index uint64)
	install      *SnapshotInstall
	done         chan error
}

// applyLoop is the goroutine that owns the machine.
func (g *Group) applyLoop(ctx context.Context) error {
	lastDispatched := g.coreStartIndex // newest entry that was handed out
	defer g.unprepare()                // a prepared entry holds the machine's store open

	for {
		jobs := g.applyQueue.takeAll(ctx.Done())
		if jobs == nil {
			return nil
		}

		for _, job := range jobs {
			switch {
			case job.apply != nil:
				for i := range job.apply.Entries {
					if err := g.applyEntry(&job.apply.Entries[i]); err != nil {
						return err
					}
					lastDispatched = job.apply.Entries[i].Index
				}
				g.inbox.post(func() { g.core.Applied(g.now, job.apply) })
			case job.callback != nil:
				job.callback()
			case job.dropPrepared:
				g.unprepare()
			case job.measureState:
				g.measureState() // not after each entry, because it looks at every table
			case job.prepare != nil:
				g.prepareEntry(job.prepare, lastDispatched)
			case job.onSnapshot != nil:
				s, err := g.options.Machine.Snapshot()
				if err != nil {
					return fault.Wrap("raft snapshot", err)
				}
				job.onSnapshot(s, max(lastDispatched, s.Index()))
			case job.install != nil:
				// A prepared entry belongs to the state that the snapshot replaces.
				g.unprepare()
				err := g.fetchSnapshot(ctx, job.install)
				if err == nil {
					lastDispatched = job.install.Index
				}
				job.done <- err
				if err != nil {
					return err
				}
			}

			if ctx.Err() != nil {
				return nil
			}
		}
	}
}

// prepareEntry makes the machine prepare an entry, if it can.
func (g *Group) prepareEntry(req *EarlyCacheInvalidation, lastDispatched uint64) {
	m, ok := g.options.Machine.(SpeculativeApplier)
	if !ok || g.options.OnPrepared == nil || req.Index != lastDispatched+1 {
		return
	}
	if err := m.Prepare(req.Index, req.Proposals); err != nil {
		return // Apply will report the error
	}
	g.hasPreparedEntry = true
	g.options.OnPrepared(req.ID)
}

func (g *Group) unprepare() {
	if !g.hasPreparedEntry {
		return
	}
	g.hasPreparedEntry = false
	g.options.Machine.(SpeculativeApplier).Unprepare()
	g.options.OnUnprepared()
}

// applyEntry passes an entry to the machine, unless the machine already has it.
func (g *Group) applyEntry(e *Entry) error {
	if len(e.Proposals) > 0 && e.Index > g.options.Machine.Applied() {
		results, err := g.options.Machine.Apply(e.Index, e.Proposals)
		if err != nil {
			return fault.Wrap("raft apply", err)
		}
		if len(results) != len(e.Proposals) {
			panic("raft: the machine returned another number of results than there were proposals")
		}
		e.Results = results
	}

	g.hasPreparedEntry = false
	if e.Index > g.lastReported {
		g.lastReported = e.Index
		if g.options.OnApplied != nil {
			g.options.OnApplied(e.Index)
		}
	}
	return nil
}

func decodeWAL(e wal.Entry) (Entry, error) {
	return decodeEntry(e.Index, pb.EntryType(e.Kind), e.Data)
}

// Replay passes the entry at index to m, if it has proposals. A driver of a Core uses it for a machine that lags
// behind the log's configuration, to apply the entries up to the index at which the Core begins.
func Replay(log *wal.Log, index uint64, m Machine) error {
	es, err := log.Entries(index, index+1, 0)
	if err != nil {
		return err
	}
	e, err := decodeWAL(es[0])
	if err != nil || len(e.Proposals) == 0 {
		return err
	}
	_, err = m.Apply(index, e.Proposals)
	return err
}
