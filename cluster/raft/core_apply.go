package raft

import (
	"slices"
	"time"

	"dfs/net/wire"

	pb "go.etcd.io/raft/v3/raftpb"
)

// queueApply turns committed entries into an Apply effect.
func (c *Core) queueApply(m *pb.Message) {
	batch := &ApplyBatch{responses: m.GetResponses(), Entries: make([]Entry, 0, len(m.GetEntries()))}
	for _, e := range m.GetEntries() {
		entry, err := decodeEntry(e.GetIndex(), e.GetType(), e.GetData())
		if err != nil {
			panic(libraryPanic{err.Error()})
		}
		batch.Entries = append(batch.Entries, entry)
		c.dispatchedIndex = entry.Index
		if entry.change != nil {
			c.dispatchedConfIndex = entry.Index
		}
	}

	// The prepared entry is committed now, so it is applied like any other.
	if c.prepared != nil && c.prepared.Index <= c.dispatchedIndex {
		c.prepared = nil
	}
	c.out.Apply = append(c.out.Apply, batch)
}

// decodeEntry decodes an entry of the log: a change of members, a limit for leases, or proposals. The bodies of the
// proposals alias data.
func decodeEntry(index uint64, kind pb.EntryType, data []byte) (e Entry, err error) {
	e.Index = index
	if kind == pb.EntryConfChangeV2 {
		e.change, e.peers, err = decodeChange(data)
		return e, err
	}
	if isLimitEntry(data) {
		r := wire.NewReader(data[1:])
		e.leaseLimit = readLimit(r)
		return e, r.Done()
	}
	e.Proposals, err = readProposals(data)
	return e, err
}

// Applied reports that the machine contains the entries of batch, and that their results are filled in.
func (c *Core) Applied(now time.Duration, batch *ApplyBatch) {
	c.now = now
	confIndexBefore := c.confIndex
	for i := range batch.Entries {
		c.applyOne(&batch.Entries[i])
	}

	c.deliverResponses(batch.responses)

	// The change may have given this peer the vote that it lacked for a take-over.
	if c.confIndex != confIndexBefore {
		c.retryTakeOver()
	}
	c.advanceChange()
}

// applyOne records that the machine has applied e, and reports the outcomes of this peer's proposals in it.
func (c *Core) applyOne(e *Entry) {
	c.appliedIndex = e.Index
	if e.change != nil {
		c.reconfigure(e)
	}

	c.applyLimit(e)
	if len(e.Proposals) == 0 {
		c.emptyEntries = append(c.emptyEntries, e.Index)
		c.updateHolder()
	}

	for i, p := range e.Proposals {
		delete(c.lead.acceptedProposals, proposalKey{p.Session, p.Seq})

		// Only this peer's proposals have a waiting caller. An entry that the machine had already comes without
		// results.
		if p.Session != c.opts.Session || i >= len(e.Results) {
			continue
		}

		// A proposal that was withdrawn, or is in the log twice, is no longer in flight.
		n, ok := c.findInFlight(p.Seq)
		if !ok {
			continue
		}

		c.inFlight = slices.Delete(c.inFlight, n, n+1)
		c.out.Applied = append(c.out.Applied, ProposalOutcome{Seq: p.Seq, Index: e.Index, Result: e.Results[i]})
		c.awaitingRelease = append(c.awaitingRelease, appliedProposal{p.Seq, e.Index})
	}
}
