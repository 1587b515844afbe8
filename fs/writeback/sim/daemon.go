package sim

import (
	"context"
	"errors"
	"time"

	"dfs/blockstore/kv/mem"
	"dfs/cluster/lease"
	"dfs/cluster/raft"
	"dfs/cluster/raft/rafttest"
	"dfs/cluster/state"
	"dfs/fs/coherence"
	"dfs/fs/meta"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

// daemon connects a mount to its raft.Core, as cmd/dfsd/node does. See Options.Raft.
type daemon struct {
	*rafttest.Replica
	mount         *mount
	store         *mem.Store
	flushedStore  *mem.Store // the store after a power cut
	machine       *state.Machine
	entryChanges  []meta.Change // of the entry that the machine has just applied or prepared
	endedSessions []uint64      // sessions that this entry ends

	prepared         uint64               // ID of the prepared entry
	reported         lease.LogIndexSet    // the kernel's acknowledgements that the Core knows
	proposals        map[uint64]*proposal // by Seq, until their outcome is known
	opening          *proposal            // the op that opens the session
	snapshotInstalls int                  // counts the installed snapshots
	program          func()               // continues the program of the mount; nil before its first step

	pages      []byte        // the kernel's cache of the file; nil: empty
	leaseUntil time.Duration // the kernel uses its cache until then
}

var (
	_ rafttest.Host             = (*daemon)(nil)
	_ state.PreCommitSubscriber = stateSubscriber{}
)

// proposal is an op on its way through the log.
type proposal struct {
	seq              uint64
	done             bool
	result           []byte
	snapshotInstalls int           // daemon.snapshotInstalls when it was proposed
	deadline         time.Duration // when its caller stops waiting
}

// Open implements rafttest.Storage.
func (d *daemon) Open() raft.Machine {
	var err error
	d.machine, err = state.New(d.store,
		state.Options{Parts: map[byte]state.SubStateMachine{state.TagMeta: meta.FSStateMachine{}}})
	if err != nil {
		panic(err) // unreachable: a store in memory is always whole
	}
	d.machine.Subscribe(stateSubscriber{d})
	return d.machine
}

// Flush implements rafttest.Storage.
func (d *daemon) Flush() { d.flushedStore = d.store.Clone() }

// Wipe implements rafttest.Storage.
func (d *daemon) Wipe() {
	d.store = mem.New()
	d.flushedStore = mem.New()
}

// Crashed implements rafttest.Storage.
func (d *daemon) Crashed(power bool) {
	m := d.mount
	m.tracef("mount %d: killed; power cut: %v", m.number, power)
	m.report.Crashes++
	d.Unprepared()
	if power {
		d.store = d.flushedStore.Clone()
		if m.opts.PowerCuts {
			m.disk.cutPower()
		}
	}
	m.flushes = nil
	m.mayLoseUnclosed()
}

// Started implements rafttest.Mount.
func (d *daemon) Started() {
	m := d.mount
	m.file = &writeback.File{Ino: m.ino}
	m.mountCoherence = &mountCoherence{
		core:          coherence.NewCore(d.Session, d.machine.Applied()),
		begunNotifies: map[uint64]bool{},
	}

	d.entryChanges = nil
	d.endedSessions = nil
	d.reported = lease.LogIndexSet{}
	d.pages = nil
	d.leaseUntil = 0
	d.proposals = map[uint64]*proposal{}
	d.opening = nil
	d.program = nil

	m.heardFrom, m.heardTo = d.machine.Applied(), d.machine.Applied()
	m.session = d.Session
	m.markClosed()
	d.After(0, d.keepSession)
}

// keepSession opens a session, and the next one when that has ended.
func (d *daemon) keepSession() {
	d.After(20*time.Millisecond, d.keepSession)
	switch {
	case d.N > 0 && d.mount.ino == 0: // it is no member yet
		return
	case d.opening == nil:
	case !d.opening.done || d.hasSession():
		return
	default:
		d.Session++
		d.mount.session = d.Session
		d.mount.tracef("mount %d: its session has ended", d.N)
		d.mount.file.MarkLate()
		d.Core.RenewSession(d.Clock(), d.Session)
	}
	d.opening = d.propose(state.Encode(state.OpenSession{Peer: d.ID, Incarnation: d.Session}))
}

// hasSession reports whether the present session is open.
func (d *daemon) hasSession() bool {
	r, _ := d.machine.At(0)
	defer r.Close()
	_, err := state.NewView(r).Session(d.Session)
	return err == nil
}

// stateSubscriber passes the changes of the state to a daemon.
type stateSubscriber struct{ d *daemon }

func (s stateSubscriber) Reset(uint64) {}

func (s stateSubscriber) Prepared(a state.AppliedEntry) {
	s.d.entryChanges = []meta.Change{{Index: a.Index, ShowsEarlier: a.ShowsEarlier}}
	for _, c := range a.Changes {
		if change, ok := c.What.(*meta.Change); ok {
			s.d.entryChanges = append(s.d.entryChanges, *change)
		}
	}
}

func (s stateSubscriber) Applied(a state.AppliedEntry) {
	s.Prepared(a)
	for _, c := range a.Changes {
		if facts, ok := c.What.(*state.ClusterChangeSummary); ok {
			s.d.endedSessions = append(s.d.endedSessions, facts.Ended...)
		}
	}
}

// Prepared implements rafttest.Mount.
func (d *daemon) Prepared(p *raft.PreparedEntry) {
	if d.machine.Prepare(p.Index, p.Proposals) != nil {
		return // the machine has the entry from a snapshot
	}
	d.mount.report.Prepared++
	d.mount.core.Prepare(d.entryChanges...)
	d.entryChanges = nil
	d.prepared = p.ID
	d.acknowledge()
}

// Unprepared implements rafttest.Mount.
func (d *daemon) Unprepared() {
	d.machine.Unprepare()
	d.mount.core.Unprepare()
}

// Applied implements rafttest.Mount.
func (d *daemon) Applied(e *raft.Entry) {
	m := d.mount
	for i, raw := range e.Results {
		m.recordCommit(e.Proposals[i], raw)
	}
	for _, session := range d.endedSessions {
		m.disk.sweep(session)
	}
	if d.entryChanges == nil {
		d.entryChanges = []meta.Change{{Index: e.Index}}
	}
	if e.Index > m.core.Applied() {
		m.core.Apply(d.entryChanges...)
		m.receiveChanges(d.entryChanges...)
	}
	d.entryChanges = nil
	d.endedSessions = nil
	d.acknowledge()
}

// Reset implements rafttest.Mount.
func (d *daemon) Reset(index uint64) {
	d.snapshotInstalls++
	d.mount.logHidden = d.mount.unclosed && !d.mount.opts.Appends
	d.mount.tracef("mount %d: a snapshot hides the entries after %d up to %d", d.N, d.mount.heardTo, index)
	d.mount.heardFrom, d.mount.heardTo = index, index
	d.mount.core.Reset(index)
	d.mount.pendingNotifies = nil
}

// DropCaches implements rafttest.Mount.
func (d *daemon) DropCaches() {
	d.pages = nil
	d.mount.pendingNotifies = nil
	d.mount.core.CachesDropped()
	d.mount.loseLease()
	d.acknowledge()
}

// acknowledge gives the kernel its new notifies, and tells the Core what the kernel has acknowledged.
func (d *daemon) acknowledge() {
	m := d.mount
	m.pendingNotifies = append(m.pendingNotifies, m.core.TakeNotifies()...)
	acked := m.core.Acked()
	if m.opts.Break == AckEarly {
		acked = lease.NewLogIndexSet(m.core.Applied(), nil)
	}
	if acked.Prefix != d.reported.Prefix || len(acked.Above) != len(d.reported.Above) {
		d.reported = acked
		d.Core.KernelAcked(d.Clock(), acked)
	}
	if d.prepared != 0 && m.core.AckedPrepared() {
		d.Core.KernelAckedPrepared(d.Clock(), d.prepared)
		d.prepared = 0
	}
}

// HandleEffects implements rafttest.Mount.
func (d *daemon) HandleEffects(actions raft.Effects) {
	m := d.mount
	for _, out := range actions.Applied {
		p := d.proposals[out.Seq]
		delete(d.proposals, out.Seq)
		p.done = true
		p.result = out.Result
		if out.Ended {
			p.result = state.EncodeResult(nil, fault.New("propose", fault.Ended, ""))
		}
	}

	m.released = d.Core.Released()
	m.core.Release(m.released)
	m.releaseOverlays()
	if st, until := d.Core.Lease(d.Clock()); st == lease.Held {
		d.leaseUntil = until
		m.core.LeaseGranted()
	}
}

// hasLease reports whether the mount may answer its kernel.
func (d *daemon) hasLease() bool {
	st, _ := d.Core.Lease(d.Clock())
	return st == lease.Held || d.mount.opts.Break == IgnoreLease
}

// propose sends a body to the log.
func (d *daemon) propose(body []byte) *proposal {
	seq, err := d.Core.Propose(d.Clock(), d.mount.clock().UnixNano(), body)
	if err != nil {
		d.mount.fail("propose: %v", err)
	}
	p := &proposal{seq: seq, snapshotInstalls: d.snapshotInstalls}
	d.proposals[seq] = p
	return p
}

// commit carries out ProposeCommit on the real log. It returns nil while the flush waits for the outcome.
func (d *daemon) commit(flush *runningFlush, a writeback.ProposeCommit) writeback.ActionResult {
	m := d.mount
	if flush.proposal == nil {
		if a.Session != d.Session {
			return writeback.ProposeResult{Err: fault.Conflict}
		}
		if !d.hasSession() {
			return nil
		}
		flush.proposal = d.propose(meta.Encode(a.Op))
		m.commits[[2]uint64{d.Session, flush.proposal.seq}] = a.Op
		flush.proposal.deadline = m.now + 2*time.Second
		if m.faultOccurs(6) {
			flush.proposal.deadline = m.now + m.cluster.RandomDuration(0, 50*time.Millisecond)
		}
	}

	p := flush.proposal
	if !p.done && m.now < p.deadline {
		return nil
	}

	flush.proposal = nil
	if !p.done {
		m.report.UnknownOutcomes++
		return writeback.ProposeResult{Err: d.unknownOutcomeError(p, a.Op)}
	}

	res, err := meta.DecodeResult(p.result)
	switch {
	case errors.Is(err, fault.Ended) && p.snapshotInstalls != d.snapshotInstalls:
		m.disk.markExtents(a.Op, func(stored *storedExtent) { stored.outcomeUnknown = true })
		err = fault.New("propose", fault.Other, "the op may be in a snapshot")
	case errors.Is(err, fault.Ended):
		err = fault.Conflict
	}
	return writeback.ProposeResult{Result: res, Err: err}
}

// unknownOutcomeError returns the error for a flush that has stopped waiting for p.
func (d *daemon) unknownOutcomeError(p *proposal, op meta.Commit) error {
	d.mount.disk.markExtents(op, func(stored *storedExtent) { stored.outcomeUnknown = true })
	timeoutErr := fault.New("propose", fault.Timeout, "no answer yet")
	if op.Appends() && d.mount.opts.Break == AppendTwice {
		return timeoutErr
	}
	return &meta.UnknownOutcome{Err: timeoutErr, Outcome: func(context.Context) (bool, uint64, error) {
		if !p.done {
			return false, 0, timeoutErr
		}
		res, err := meta.DecodeResult(p.result)
		if errors.Is(err, fault.Ended) && p.snapshotInstalls != d.snapshotInstalls {
			return false, 0, err
		}
		return err == nil, res.Index, nil
	}}
}

// recordCommit records the result of a proposal if it is a commit, and no other replica has applied it before.
func (s *sim) recordCommit(p raft.Proposal, result []byte) {
	key := [2]uint64{p.Session, p.Seq}
	op, isFirst := s.commits[key]
	delete(s.commits, key)
	if res, err := meta.DecodeResult(result); isFirst && err == nil {
		s.recordApplied(op)
		s.tracef("session %x: commit %d at %d", p.Session, len(op.Extents), res.Index)
	}
}
