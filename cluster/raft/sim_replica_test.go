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
	s       *sim
	machine *journal
	kept    *journal          // the machine as its disk would restore it
	bodies  map[uint64]string // by seq
	indexes map[uint64]uint64
	reads   map[uint64]uint64 // by token: the newest index of which a proposer knew when the read began
	acked   uint64
	prep    *raft.EarlyCacheInvalidation
	early   uint64 // index that is acknowledged before it is applied; 0: none
	guess   string // the contents of that entry, if it is committed
}

var _ rafttest.Host = (*simReplica)(nil)

func (r *simReplica) Open() raft.Machine { return r.machine }
func (r *simReplica) Flush()             { r.kept = r.machine.clone() }
func (r *simReplica) Wipe()              { r.machine, r.kept = newJournal(), newJournal() }

func (r *simReplica) Crashed(power bool) {
	if power {
		r.machine = r.kept.clone()
	}
}

func (r *simReplica) Started() {
	r.prep = nil
	r.early = 0
	r.acked = r.machine.Applied()
	r.bodies = map[uint64]string{}
	r.indexes = map[uint64]uint64{}
	r.reads = map[uint64]uint64{}
	r.After(r.s.Between(0, time.Second), r.propose)
}

func (r *simReplica) propose() {
	s := r.s
	if s.Quiet {
		return
	}
	crowd := time.Duration(max(1, len(s.all)/5)) // it proposes as much as five replicas
	r.After(s.Between(0, crowd*200*time.Millisecond), r.propose)
	if r.state() == lease.Idle && s.Rand.IntN(20) != 0 { // background work still proposes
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

func (r *simReplica) Prepared(p *raft.EarlyCacheInvalidation) {
	r.prep = p
	r.ackPrepared()
}

func (r *simReplica) Unprepared() {
	r.prep = nil
	r.early = 0
}
func (r *simReplica) Reset(index uint64) { r.ack(index) }
func (r *simReplica) DropCaches()        { r.ack(r.Through) }

func (r *simReplica) Applied(e *raft.Entry) {
	if r.early == e.Index && r.guess == rafttest.Bodies(e.Proposals) && r.acked == e.Index-1 {
		r.acked = e.Index
	}
	if r.prep != nil && r.prep.Index <= e.Index {
		r.Unprepared()
	}
	if r.acked == e.Index {
		r.ack(e.Index)
	}
	r.After(r.s.Between(0, 30*time.Millisecond), func() {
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
	if r.prep == nil || r.prep.Index != r.Through+1 || r.acked != r.Through || r.early == r.prep.Index {
		return
	}
	r.early = r.prep.Index
	r.guess = rafttest.Bodies(r.prep.Proposals)
	r.s.counts.Early++
	r.Core.KernelAckedPrepared(r.Clock(), r.prep.ID)
}

func (r *simReplica) Worked(e raft.PendingIOActions) {
	for _, out := range e.Applied {
		r.indexes[out.Seq] = out.Index
		r.applied(out.Index)
	}
	for _, p := range e.Reads {
		if p.Index < r.reads[p.Token] {
			r.s.failf("replica %d may read at %d, and a proposer knew of %d before", r.N, p.Index, r.reads[p.Token])
		}
		delete(r.reads, p.Token)
	}
	for _, seq := range e.Released {
		r.released(seq)
	}
}

// applied handles the outcome of a proposal. Its caller tells a program on another machine, which reads at once.
func (r *simReplica) applied(index uint64) {
	s := r.s
	if !slices.ContainsFunc(s.all, func(o *simReplica) bool {
		return o != r && o.Core != nil && o.Core.Status(o.Clock()).Commit >= index
	}) {
		s.counts.Shortcuts++
	}
	if other := s.all[s.Rand.IntN(len(s.all))]; other.Core != nil && other.Epoch == r.Epoch {
		if other.Core.TickInterval() != raft.Tick && (s.Quiet || s.Rand.IntN(10) != 0) { // each read ends a batch
			return
		}
		other.After(0, func() { other.reads[other.Core.ReadIndex(other.Clock())] = index })
	}
}

// released checks the promise of a release.
func (r *simReplica) released(seq uint64) {
	s := r.s
	index := r.indexes[seq]
	s.counts.Released++
	if r.Epoch == s.epoch {
		s.told[r.bodies[seq]] = index
	}
	for _, other := range s.all {
		if other.Core == nil || other.Epoch != r.Epoch {
			continue
		}
		if other.acked >= index || (other.early == index && other.acked == index-1 && other.guess == s.History[index]) {
			continue
		}
		if state, _ := other.Core.Lease(other.Clock()); state == lease.Held {
			s.failf("replica %d was told of %d, replica %d holds a lease and has acknowledged %d", r.N, index, other.N,
				other.acked)
		}
	}
}
