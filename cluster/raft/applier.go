package raft

import (
	"context"

	"dfs/cluster/raft/wal"
	"dfs/net/fault"

	pb "go.etcd.io/raft/v3/raftpb"
)

// applyJob is one job for the goroutine that owns the machine.
type applyJob struct {
	apply        *ApplyBatch
	prepare      *PreparedEntry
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
func (g *Group) prepareEntry(req *PreparedEntry, lastDispatched uint64) {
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
