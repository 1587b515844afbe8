package raft

import (
	"context"

	"dfs/cluster/raft/wal"
	"dfs/net/fault"

	pb "go.etcd.io/raft/v3/raftpb"
)

// applyJob is one job for the applier. Exactly one field is set, except that install comes with done.
type applyJob struct {
	apply        *ApplyBatch
	prepare      *PreparedEntry
	dropPrepared bool                           // discard the prepared entry
	callback     func()                         // called when all earlier jobs are done
	measureState bool                           // measure the machine's size, and how far it is durable
	onSnapshot   func(s Snapshot, index uint64) // open a snapshot, and pass it to this function
	install      *SnapshotInstall               // fetch and install a snapshot
	done         chan error                     // receives the result of install
}

// applyLoop is the applier: the goroutine that applies entries to the machine, and opens and installs its snapshots. It
// runs its jobs in order. It returns at the first error of the machine, or when ctx ends.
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

				// The machine's index may be lower, because it never sees entries without proposals.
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

// prepareEntry makes the machine prepare an entry, and calls OnPrepared. It does nothing unless the machine can prepare
// entries, and this entry is the next one to apply.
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

// unprepare discards the prepared entry, if there is one, and calls OnUnprepared.
func (g *Group) unprepare() {
	if !g.hasPreparedEntry {
		return
	}
	g.hasPreparedEntry = false
	g.options.Machine.(SpeculativeApplier).Unprepare()
	g.options.OnUnprepared()
}

// applyEntry applies e to the machine and fills in e.Results, unless the machine already has the entry. It calls
// OnApplied once for each index.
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

// decodeWAL decodes an entry as the log has stored it.
func decodeWAL(e wal.Entry) (Entry, error) {
	return decodeEntry(e.Index, pb.EntryType(e.Kind), e.Data)
}

// Replay applies the entry at index to m, if it has proposals. A caller that drives a Core itself uses it before
// NewCore, to bring a machine up to the index of the log's configuration.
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
