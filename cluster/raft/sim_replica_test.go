package raft_test

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/cluster/lease"
	"dfs/cluster/raft"
	"dfs/cluster/raft/rafttest"
	"dfs/net/fault"
)

// simReplica is a replica that proposes all the time, and whose kernel acknowledges entries after a random time.
type simReplica struct {
	*rafttest.Replica
	sim            *simulation
	machine        *listMachine
	flushed        *listMachine      // the machine as its disk would restore it
	bodies         map[uint64]string // by seq
	indexes        map[uint64]uint64
	reads          map[uint64]uint64 // by token: the newest index of which a proposer knew when the read began
	acked          uint64
	preparedEntry  *raft.PreparedEntry
	earlyAckIndex  uint64 // index that is acknowledged before it is applied; 0: none
	earlyAckBodies string // the contents of that entry, if it is committed
}

var _ rafttest.Host = (*simReplica)(nil)

func (r *simReplica) Open() raft.Machine { return r.machine }
func (r *simReplica) Flush()             { r.flushed = r.machine.clone() }
func (r *simReplica) Wipe()              { r.machine, r.flushed = newListMachine(), newListMachine() }

func (r *simReplica) Crashed(powerCut bool) {
	if powerCut {
		r.machine = r.flushed.clone()
	}
}

func (r *simReplica) Started() {
	r.preparedEntry = nil
	r.earlyAckIndex = 0
	r.acked = r.machine.Applied()
	r.bodies = map[uint64]string{}
	r.indexes = map[uint64]uint64{}
	r.reads = map[uint64]uint64{}
	r.After(r.sim.RandomDuration(0, time.Second), r.propose)
}

func (r *simReplica) propose() {
	s := r.sim
	if s.FaultsEnded {
		return
	}

	slowdown := time.Duration(max(1, len(s.replicas)/5)) // a large cluster proposes as much as five replicas
	r.After(s.RandomDuration(0, slowdown*200*time.Millisecond), r.propose)
	if r.leaseState() == lease.Idle && s.Rand.IntN(20) != 0 { // background work still proposes
		return
	}
	if r.StoresNothing && r.N > 1 && s.Rand.IntN(10) != 0 { // a proposer syncs at once
		return
	}

	s.counts.Proposed++
	body := fmt.Sprintf("%d-%d", r.Session, s.counts.Proposed)
	seq, err := r.Core.Propose(r.Clock(), int64(s.Now), []byte(body))
	if err != nil {
		if !errors.Is(err, fault.Busy) {
			s.failf("propose: %v", err)
		}
		return
	}
	r.bodies[seq] = body
}

func (r *simReplica) Prepared(p *raft.PreparedEntry) {
	r.preparedEntry = p
	r.ackPrepared()
}

func (r *simReplica) Unprepared() {
	r.preparedEntry = nil
	r.earlyAckIndex = 0
}
func (r *simReplica) Reset(index uint64) { r.ack(index) }
func (r *simReplica) DropCaches()        { r.ack(r.LastApplied) }

func (r *simReplica) Applied(e *raft.Entry) {
	if r.earlyAckIndex == e.Index && r.earlyAckBodies == rafttest.Bodies(e.Proposals) && r.acked == e.Index-1 {
		r.acked = e.Index
	}
	if r.preparedEntry != nil && r.preparedEntry.Index <= e.Index {
		r.Unprepared()
	}
	if r.acked == e.Index {
		r.ack(e.Index)
	}
	r.After(r.sim.RandomDuration(0, 30*time.Millisecond), func() {
		if e.Index > r.acked {
			r.ack(e.Index)
			r.ackPrepared()
		}
	})
}

// ack makes the kernel acknowledge all entries up to index.
func (r *simReplica) ack(index uint64) {
	r.acked = index
	r.Core.KernelAcked(r.Clock(), lease.NewLogIndexSet(index, nil))
}

// ackPrepared makes the kernel acknowledge the prepared entry, once it has acknowledged all earlier ones.
func (r *simReplica) ackPrepared() {
	if r.preparedEntry == nil || r.preparedEntry.Index != r.LastApplied+1 || r.acked != r.LastApplied ||
		r.earlyAckIndex == r.preparedEntry.Index {
		return
	}
	r.earlyAckIndex = r.preparedEntry.Index
	r.earlyAckBodies = rafttest.Bodies(r.preparedEntry.Proposals)
	r.sim.counts.EarlyAcks++
	r.Core.KernelAckedPrepared(r.Clock(), r.preparedEntry.ID)
}

func (r *simReplica) HandleEffects(actions raft.Effects) {
	for _, out := range actions.Applied {
		r.indexes[out.Seq] = out.Index
		r.onProposalApplied(out.Index)
	}
	for _, read := range actions.Reads {
		if read.Index < r.reads[read.Token] {
			r.sim.failf("replica %d may read at %d, and a proposer knew of %d before",
				r.N, read.Index, r.reads[read.Token])
		}
		delete(r.reads, read.Token)
	}
	for _, seq := range actions.Released {
		r.checkRelease(seq)
	}
}

// onProposalApplied handles the outcome of a proposal. Its caller tells a program on another machine, which reads at
// once.
func (r *simReplica) onProposalApplied(index uint64) {
	s := r.sim
	if !slices.ContainsFunc(s.replicas, func(o *simReplica) bool {
		return o != r && o.Core != nil && o.Core.Status(o.Clock()).Commit >= index
	}) {
		s.counts.Shortcuts++
	}

	if other := s.replicas[s.Rand.IntN(len(s.replicas))]; other.Core != nil && other.Epoch == r.Epoch {
		if other.Core.TickInterval() != raft.Tick && (s.FaultsEnded || s.Rand.IntN(10) != 0) { // each read ends a batch
			return
		}
		other.After(0, func() { other.reads[other.Core.ReadIndex(other.Clock())] = index })
	}
}

// checkRelease checks that every mount with a lease has acknowledged a released proposal.
func (r *simReplica) checkRelease(seq uint64) {
	s := r.sim
	index := r.indexes[seq]
	s.counts.Released++
	if r.Epoch == s.epoch {
		s.acknowledged[r.bodies[seq]] = index
	}

	for _, other := range s.replicas {
		if other.Core == nil || other.Epoch != r.Epoch {
			continue
		}
		if other.acked >= index ||
			(other.earlyAckIndex == index && other.acked == index-1 && other.earlyAckBodies == s.History[index]) {
			continue
		}
		if state, _ := other.Core.Lease(other.Clock()); state == lease.Held {
			s.failf("replica %d was told of %d, replica %d holds a lease and has acknowledged %d", r.N, index, other.N,
				other.acked)
		}
	}
}
