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
	to, toMax uint64 // the index up to which the log is cut: normally, and if the disk is nearly full
	conf      wal.EncodedMembership
}

// compact marks the log as synced, and deletes entries that neither this machine nor a reasonably slow follower needs.
func (g *Group) compact() {
	g.applier.push(applyJob{measure: true}) // for the next compaction
	g.core.SetStateSize(g.size.Load())

	durable := g.durable.Load()
	applied := g.core.applied
	toMax := min(durable, applied)
	g.writer.push(writeJob{compact: &compactionJob{min(toMax, g.compactLimit(applied)), toMax, g.core.Conf()}})

	unflushed := g.log.Weight(durable, entryWeight) - g.log.Weight(max(durable, applied), entryWeight)
	if g.flusher != nil && isFlushDue(unflushed, g.size.Load(), g.options.Keep) {
		g.flusher.request()
	}
}

// compactLimit returns the index up to which the log may be cut. Later entries are kept for followers that are catching
// up or were away for a while.
func (g *Group) compactLimit(applied uint64) uint64 {
	behind := func(n uint64) uint64 { return applied - min(applied, n) }
	needed := max(g.core.cutLimit(), behind(holdEntriesMax))
	if g.options.Keep > 0 {
		return min(behind(g.options.Keep), needed)
	}
	return min(max(g.core.catchUps.breakEvenIndex(), behind(keepEntriesMax)), behind(keepEntriesMin), needed)
}

// writeLoop is the goroutine that persists. It syncs all waiting writes together.
func (g *Group) writeLoop(ctx context.Context) error {
	for {
		jobs := g.writer.takeAll(ctx.Done())
		if jobs == nil {
			return nil
		}

		var batches []wal.Batch
		var done []*LogWrite
		flush := func() error {
			if len(done) == 0 {
				return nil
			}
			if err := g.log.Save(batches...); err != nil {
				return err
			}
			writes := done
			g.inbox.post(func() {
				for _, w := range writes {
					g.core.Persisted(g.now, w)
				}
			})
			batches = nil
			done = nil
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
			done = append(done, job.write)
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
	plain, err := g.log.HasPlainData()
	if err != nil {
		return err
	}
	g.encrypted.Store(encrypts && !plain)
	if plain && g.flusher != nil {
		g.flusher.request() // unencrypted entries can be deleted only after the state is flushed
	}

	g.holdForCheckpoint(job, plain)
	if job.toMax == 0 {
		return nil
	}

	if err := g.log.Compact(job.to, job.conf); err != nil {
		return err
	}

	// Plain data must go, and a full disk has no room for entries that only followers need.
	if plain || (g.options.DiskNearlyFull != nil && g.options.DiskNearlyFull()) {
		return g.log.Compact(job.toMax, job.conf)
	}
	if g.log.Size() > g.options.KeepBytes {
		return g.log.Compact(min(job.toMax, g.log.OldestWithin(g.options.KeepBytes/2, 0)), job.conf)
	}
	return nil
}

// Encrypted reports whether all proposals in the log on disk are known to be encrypted.
func (g *Group) Encrypted() bool { return g.encrypted.Load() }

// awaitInstall makes the applier fetch a snapshot, and waits for it.
func (g *Group) awaitInstall(ctx context.Context, install *SnapshotInstall) error {
	done := make(chan error, 1)
	g.applier.push(applyJob{install: install, done: done})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// applyJob is one job for the goroutine that owns the machine.
type applyJob struct {
	apply   *ApplyBatch
	prepare *EarlyCacheInvalidation
	drop    bool // discard the prepared entry
	then    func()
	measure bool // measure how far the machine is durable
	open    func(s Snapshot, index uint64)
	install *SnapshotInstall
	done    chan error
}

// applyLoop is the goroutine that owns the machine.
func (g *Group) applyLoop(ctx context.Context) error {
	handedUpTo := g.coreStartIndex // newest entry that was handed out
	defer g.unprepare()            // a prepared entry holds the machine's store open

	for {
		jobs := g.applier.takeAll(ctx.Done())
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
					handedUpTo = job.apply.Entries[i].Index
				}
				g.inbox.post(func() { g.core.Applied(g.now, job.apply) })
			case job.then != nil:
				job.then()
			case job.drop:
				g.unprepare()
			case job.measure:
				g.measureState() // not after each entry, because it looks at every table
			case job.prepare != nil:
				g.prepareEntry(job.prepare, handedUpTo)
			case job.open != nil:
				s, err := g.options.Machine.Snapshot()
				if err != nil {
					return fault.Wrap("raft snapshot", err)
				}
				job.open(s, max(handedUpTo, s.Index()))
			case job.install != nil:
				// A prepared entry belongs to the state that the snapshot replaces.
				g.unprepare()
				err := g.fetchSnapshot(ctx, job.install)
				if err == nil {
					handedUpTo = job.install.Index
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
func (g *Group) prepareEntry(req *EarlyCacheInvalidation, handedUpTo uint64) {
	m, ok := g.options.Machine.(SpeculativeApplier)
	if !ok || g.options.OnPrepared == nil || req.Index != handedUpTo+1 {
		return
	}
	if err := m.Prepare(req.Index, req.Proposals); err != nil {
		return // Apply will report the error
	}
	g.prepared = true
	g.options.OnPrepared(req.ID)
}

func (g *Group) unprepare() {
	if !g.prepared {
		return
	}
	g.prepared = false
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

	g.prepared = false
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
