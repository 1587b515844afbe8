package state

import (
	"bytes"
	"slices"

	"dfs/blockstore/kv"
	"dfs/cluster/raft"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Apply applies one entry. It returns fault.Invalid for an entry that the state contains already.
func (m *Machine) Apply(index uint64, proposals []raft.Proposal) ([][]byte, error) {
	if index <= m.Applied() {
		return nil, fault.New("state apply", fault.Invalid, "entry %d after %d", index, m.Applied())
	}
	if len(proposals) == 0 {
		m.setApplied(index) // not stored: after a restart such entries are replayed and change nothing
		return nil, nil
	}

	prepared := m.prepared
	m.prepared = nil

	// A new leader has replaced the prepared entry.
	if prepared != nil && !prepared.matches(index, proposals) {
		prepared.entry.tx.Close()
		prepared = nil
	}
	if prepared == nil {
		var err error
		if prepared, err = m.applyUncommitted(index, proposals); err != nil {
			return nil, err
		}
	}

	defer prepared.entry.tx.Close()
	if err := prepared.entry.tx.Commit(); err != nil {
		return nil, fault.Wrap("state commit", err)
	}

	m.setApplied(index)
	applied := prepared.toAppliedEntry()
	for _, c := range applied.Changes {
		if f, ok := c.What.(*ClusterChangeSummary); ok && f.Level > 0 {
			m.level.Store(f.Level)
		}
	}

	for _, subscriber := range m.subscribers {
		subscriber.Applied(applied)
	}
	return prepared.results, nil
}

// speculativelyAppliedEntry is an entry that was applied in a transaction that is not committed yet.
type speculativelyAppliedEntry struct {
	entry     entryApplier
	proposals []raft.Proposal
	results   [][]byte
}

// matches reports whether e is the entry at index with these proposals.
func (e *speculativelyAppliedEntry) matches(index uint64, ps []raft.Proposal) bool {
	return e.entry.index == index && slices.EqualFunc(e.proposals, ps, func(a, b raft.Proposal) bool {
		return a.Session == b.Session && a.Seq == b.Seq && a.Low == b.Low && a.Time == b.Time &&
			bytes.Equal(a.Body, b.Body)
	})
}

func (e *speculativelyAppliedEntry) toAppliedEntry() AppliedEntry {
	return AppliedEntry{
		Index:        e.entry.index,
		Changes:      e.entry.changes,
		Keys:         e.entry.keys,
		ShowsEarlier: e.entry.showsEarlier,
		Stamp:        e.entry.stamp,
	}
}

// applyUncommitted applies an entry in a new transaction and does not commit it.
func (m *Machine) applyUncommitted(index uint64, proposals []raft.Proposal) (_ *speculativelyAppliedEntry, err error) {
	p := &speculativelyAppliedEntry{
		proposals: proposals,
		results:   make([][]byte, len(proposals)),
		entry:     entryApplier{machine: m, tx: m.store.Begin(index), index: index},
	}
	defer func() {
		if err != nil {
			p.entry.tx.Close()
		}
	}()

	for i, proposal := range proposals {
		p.results[i], err = p.entry.applyProposal(uint32(i), proposal)
		if err != nil {
			return nil, fault.Wrap("state apply", err)
		}
	}

	if err := p.entry.extendHistory(proposals); err != nil {
		return nil, fault.Wrap("state apply", err)
	}
	if err := p.entry.tx.Set(appliedKey, wire.AppendUint(nil, index)); err != nil {
		return nil, fault.Wrap("state apply", err)
	}
	return p, nil
}

// Prepare implements raft.SpeculativeApplier.
func (m *Machine) Prepare(index uint64, ps []raft.Proposal) error {
	m.Unprepare()
	if index <= m.Applied() {
		return fault.New("state prepare", fault.Invalid, "entry %d after %d", index, m.Applied())
	}
	p, err := m.applyUncommitted(index, ps)
	if err != nil {
		return err
	}

	m.prepared = p
	a := p.toAppliedEntry()
	for _, subscriber := range m.subscribers {
		if f, ok := subscriber.(PreCommitSubscriber); ok {
			f.Prepared(a)
		}
	}
	return nil
}

// Unprepare implements raft.SpeculativeApplier.
func (m *Machine) Unprepare() {
	if m.prepared != nil {
		m.prepared.entry.tx.Close()
		m.prepared = nil
	}
}

// entryApplier is a log entry that is being applied.
type entryApplier struct {
	machine      *Machine
	tx           kv.Txn
	index        uint64
	changes      []SubMachineChange
	keys         []string
	showsEarlier bool
	stamp        ProposerAndTime
	bytesWritten int // written so far
	keysWritten  int
}

// applyProposal applies one proposal and returns its encoded result. For a repeat it returns the stored result. The
// error of a failed op is part of the result. A returned error stops the replica: it means that the store failed, or
// that only a later version of dfs knows the proposal.
func (e *entryApplier) applyProposal(opNumber uint32, p raft.Proposal) ([]byte, error) {
	propCtx := ProposalContext{Index: e.index, Op: opNumber, Session: p.Session, Time: p.Time}
	tx := newProposalWriteOverlay(e.tx)
	session, known, err := readSession(tx, p.Session)
	if err != nil {
		return nil, err
	}

	if known {
		if r, done, err := session.resultWithoutApplying(tx, p); err != nil || done {
			e.showsEarlier = true // the result comes from an earlier entry
			return r, err
		}
	} else if !isOpenSession(p.Body) {
		return EncodeResult(nil, errSessionEnded(p.Session)), nil
	}

	propCtx.Peer = session.Peer
	if known && e.machine.hasNonAdmins.Load() {
		propCtx.Role, err = roleOf(tx, session.Peer)
		if err != nil {
			return nil, err
		}
	}

	e.stamp = ProposerAndTime{Peer: propCtx.Peer, Time: propCtx.Time}
	payload, changes, opErr := e.dispatch(tx, propCtx, p.Body)

	// A part may have swallowed a failure of the store, so the transaction is asked, not the part.
	if tx.storeErr != nil {
		return nil, tx.storeErr
	}
	if !IsKnown(opErr) {
		return nil, opErr
	}

	// The first proposal of an entry is exempt, so that a large one can be applied at all.
	if opErr == nil && (e.keysWritten+len(tx.writes) > EntryWrites || e.bytesWritten+tx.bytes > EntryBytes) &&
		opNumber > 0 {
		opErr = fault.New("apply", fault.Busy, "entry %d is full", e.index)
	}

	// A failed op changes nothing, so its writes are dropped.
	if opErr != nil {
		tx = newProposalWriteOverlay(e.tx)
		changes = nil
		e.showsEarlier = true
	}
	if len(changes) == 0 {
		e.showsEarlier = true // the result describes changes of earlier entries
	}

	result := EncodeResult(payload, opErr)

	// The result must be stored even if the op has reached its limits.
	tx.unlimited = true
	if err := storeResult(tx, p, result); err != nil {
		return nil, err
	}

	e.bytesWritten += tx.bytes
	e.keysWritten += len(tx.writes)
	e.keys = append(e.keys, tx.sortedKeys()...)
	for _, ch := range changes {
		ch.Session = p.Session
		ch.Seq = p.Seq
		e.changes = append(e.changes, ch)
	}
	return result, tx.flush()
}

// dispatch passes the body to the part that its tag names.
func (e *entryApplier) dispatch(
	tx *proposalWriteOverlay, propCtx ProposalContext, body []byte,
) ([]byte, []SubMachineChange, error) {
	if len(body) == 0 {
		return nil, nil, fault.New("apply", fault.Invalid, "no body")
	}
	tag := body[0]
	if tag == TagFacts {
		return e.applyFact(tx, propCtx, body[1:])
	}
	part, ok := e.machine.parts[tag]
	if !ok {
		return nil, nil, NewerVersionError("part %d of the state", tag)
	}
	payload, change, err := part.Apply(tx, propCtx, body[1:])
	if err != nil || change == nil {
		return payload, nil, err
	}
	return payload, []SubMachineChange{{Tag: tag, What: change}}, nil
}

// notifyParts sends an event to all parts.
func (e *entryApplier) notifyParts(
	tx *proposalWriteOverlay, propCtx ProposalContext, ev MembershipEvent,
) ([]SubMachineChange, error) {
	var changes []SubMachineChange
	for _, tag := range e.machine.tags {
		change, err := e.machine.parts[tag].Event(tx, propCtx, ev)
		if err != nil {
			return nil, err
		}
		if change != nil {
			changes = append(changes, SubMachineChange{Tag: tag, What: change})
		}
	}
	return changes, nil
}
