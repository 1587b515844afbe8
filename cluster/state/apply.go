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
func (m *Machine) Apply(index uint64, ps []raft.Proposal) ([][]byte, error) {
	if index <= m.Applied() {
		return nil, fault.New("state apply", fault.Invalid, "entry %d after %d", index, m.Applied())
	}
	if len(ps) == 0 {
		m.setApplied(index) // not stored: after a restart such entries are replayed and change nothing
		return nil, nil
	}

	p := m.prepared
	m.prepared = nil

	// A new leader has replaced the prepared entry.
	if p != nil && !p.matches(index, ps) {
		p.entry.tx.Close()
		p = nil
	}
	if p == nil {
		var err error
		if p, err = m.applyUncommitted(index, ps); err != nil {
			return nil, err
		}
	}

	defer p.entry.tx.Close()
	if err := p.entry.tx.Commit(); err != nil {
		return nil, fault.Wrap("state commit", err)
	}

	m.setApplied(index)
	a := p.applied()
	for _, c := range a.Changes {
		if f, ok := c.What.(*FactChanges); ok && f.Level > 0 {
			m.level.Store(f.Level)
		}
	}

	for _, f := range m.subscribers {
		f.Applied(a)
	}
	return p.results, nil
}

// preparedEntry is an entry that was applied in a transaction that is not committed yet.
type preparedEntry struct {
	entry   entryApplier
	ps      []raft.Proposal
	results [][]byte
}

// matches reports whether p is the entry at index with these proposals.
func (p *preparedEntry) matches(index uint64, ps []raft.Proposal) bool {
	return p.entry.index == index && slices.EqualFunc(p.ps, ps, func(a, b raft.Proposal) bool {
		return a.Session == b.Session && a.Seq == b.Seq && a.Low == b.Low && a.Time == b.Time &&
			bytes.Equal(a.Body, b.Body)
	})
}

func (p *preparedEntry) applied() AppliedEntry {
	return AppliedEntry{Index: p.entry.index, Changes: p.entry.changes, Keys: p.entry.keys,
		ShowsEarlier: p.entry.showsEarlier,
		Stamp:        p.entry.stamp}
}

// applyUncommitted applies an entry in a new transaction and does not commit it.
func (m *Machine) applyUncommitted(index uint64, ps []raft.Proposal) (_ *preparedEntry, err error) {
	p := &preparedEntry{ps: ps, results: make([][]byte, len(ps)),
		entry: entryApplier{m: m, tx: m.store.Begin(index), index: index}}
	defer func() {
		if err != nil {
			p.entry.tx.Close()
		}
	}()

	for i, one := range ps {
		p.results[i], err = p.entry.applyProposal(uint32(i), one)
		if err != nil {
			return nil, fault.Wrap("state apply", err)
		}
	}

	if err := p.entry.extendHistory(ps); err != nil {
		return nil, fault.Wrap("state apply", err)
	}
	if err := p.entry.tx.Set(appliedKey, wire.AppendUint(nil, index)); err != nil {
		return nil, fault.Wrap("state apply", err)
	}
	return p, nil
}

// Prepare implements raft.EntryPreparer.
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
	a := p.applied()
	for _, f := range m.subscribers {
		if f, ok := f.(PrepareSubscriber); ok {
			f.Prepared(a)
		}
	}
	return nil
}

// Unprepare implements raft.EntryPreparer.
func (m *Machine) Unprepare() {
	if m.prepared != nil {
		m.prepared.entry.tx.Close()
		m.prepared = nil
	}
}

// entryApplier is a log entry that is being applied.
type entryApplier struct {
	m            *Machine
	tx           kv.Txn
	index        uint64
	changes      []PartChange
	keys         []string
	showsEarlier bool
	stamp        ProposalStamp
	bytes        int // written so far
	writes       int
}

// applyProposal applies one proposal and returns its encoded result. For a repeat it returns the stored result. The
// error of a failed op is part of the result. A returned error stops the replica: it means that the store failed, or
// that only a later version of dfs knows the proposal.
func (e *entryApplier) applyProposal(n uint32, p raft.Proposal) ([]byte, error) {
	c := ProposalContext{Index: e.index, Op: n, Session: p.Session, Time: p.Time}
	o := newProposalTx(e.tx)
	s, known, err := readSession(o, p.Session)
	if err != nil {
		return nil, err
	}

	if known {
		if r, done, err := s.resultWithoutApplying(o, p); err != nil || done {
			e.showsEarlier = true // the result comes from an earlier entry
			return r, err
		}
	} else if !isOpenSession(p.Body) {
		return EncodeResult(nil, errSessionEnded(p.Session)), nil
	}

	c.Peer = s.Peer
	if known && e.m.hasNonAdmins.Load() {
		c.Role, err = roleOf(o, s.Peer)
		if err != nil {
			return nil, err
		}
	}

	e.stamp = ProposalStamp{Peer: c.Peer, Time: c.Time}
	payload, changes, opErr := e.dispatch(o, c, p.Body)

	// A part may have swallowed a failure of the store, so the transaction is asked, not the part.
	if o.storeErr != nil {
		return nil, o.storeErr
	}
	if !IsKnown(opErr) {
		return nil, opErr
	}

	// The first proposal of an entry is exempt, so that a large one can be applied at all.
	if opErr == nil && (e.writes+len(o.writes) > EntryWrites || e.bytes+o.bytes > EntryBytes) && n > 0 {
		opErr = fault.New("apply", fault.Busy, "entry %d is full", e.index)
	}

	// A failed op changes nothing, so its writes are dropped.
	if opErr != nil {
		o = newProposalTx(e.tx)
		changes = nil
		e.showsEarlier = true
	}
	if len(changes) == 0 {
		e.showsEarlier = true // the result describes changes of earlier entries
	}

	result := EncodeResult(payload, opErr)

	// The result must be stored even if the op has reached its limits.
	o.unlimited = true
	if err := storeResult(o, p, result); err != nil {
		return nil, err
	}

	e.bytes += o.bytes
	e.writes += len(o.writes)
	e.keys = append(e.keys, o.sortedKeys()...)
	for _, ch := range changes {
		ch.Session = p.Session
		ch.Seq = p.Seq
		e.changes = append(e.changes, ch)
	}
	return result, o.flush()
}

// dispatch passes the body to the part that its tag names.
func (e *entryApplier) dispatch(o *proposalTx, c ProposalContext, body []byte) ([]byte, []PartChange, error) {
	if len(body) == 0 {
		return nil, nil, fault.New("apply", fault.Invalid, "no body")
	}
	tag := body[0]
	if tag == TagFacts {
		return e.applyFact(o, c, body[1:])
	}
	part, ok := e.m.parts[tag]
	if !ok {
		return nil, nil, NewerVersionError("part %d of the state", tag)
	}
	payload, what, err := part.Apply(o, c, body[1:])
	if err != nil || what == nil {
		return payload, nil, err
	}
	return payload, []PartChange{{Tag: tag, What: what}}, nil
}

// notifyParts sends an event to all parts.
func (e *entryApplier) notifyParts(o *proposalTx, c ProposalContext, ev FactEvent) ([]PartChange, error) {
	var changes []PartChange
	for _, tag := range e.m.tags {
		what, err := e.m.parts[tag].Event(o, c, ev)
		if err != nil {
			return nil, err
		}
		if what != nil {
			changes = append(changes, PartChange{Tag: tag, What: what})
		}
	}
	return changes, nil
}
