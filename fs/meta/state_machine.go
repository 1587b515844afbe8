package meta

import "dfs/cluster/state"

// FSStateMachine is the metadata of the file system behind the log: a state.SubStateMachine under state.TagMeta. Its
// changes have the type *Change.
type FSStateMachine struct{}

var (
	_ state.SubStateMachine     = FSStateMachine{}
	_ state.UnknownOpDetector   = FSStateMachine{}
	_ state.OpMinFormatReporter = FSStateMachine{}
)

// Knows implements state.UnknownOpDetector.
func (FSStateMachine) Knows(body []byte) bool {
	_, err := decodeOp(body)
	return state.IsKnown(err)
}

// LevelOf implements state.OpMinFormatReporter.
func (FSStateMachine) LevelOf(body []byte) uint32 {
	op, err := decodeOp(body)
	if err != nil {
		return 0 // every version refuses it, or Knows does
	}
	return levelOf(op)
}

// Apply applies one op.
func (FSStateMachine) Apply(tx state.Tx, c state.ProposalContext, body []byte) ([]byte, any, error) {
	op, err := decodeOp(body)
	if err != nil {
		return nil, nil, err
	}

	if b, ok := op.(Batch); ok {
		return applyBatch(tx, c, b)
	}
	if e, ok := op.(EndDelegation); ok {
		if tx, err = prefetchInodes(tx, e.Inos); err != nil {
			return nil, nil, err
		}
	}
	r, ch, err := applyOne(newOpApplier(tx, c), op)
	if err != nil {
		return nil, nil, err
	}
	return appendResult(nil, r), ch.orNil(), nil
}

// applyOne applies one op. After an error the caller must discard its writes.
func applyOne(a *opApplier, op Op) (Result, *Change, error) {
	a.isUpkeep = op.kind().Effect == Bookkeeping
	if err := a.checkRole(op); err != nil {
		return Result{}, nil, err
	}

	// The first error skips the remaining steps, and the caller discards the writes.
	r, err := a.applyWithEvents(op)
	if err == nil {
		err = a.checkNotAcquired(op)
	}
	if err == nil {
		err = a.outdateFarState(op.kind().Effect)
	}
	if err == nil {
		err = a.finish()
	}
	if err == nil {
		err = a.checkQuotas(op)
	}
	if err != nil {
		return Result{}, nil, err
	}

	r.Index = a.proposal.Index
	if a.resultInode != nil {
		r.Inode = a.resultInode.Inode
	}
	a.change.Local = a.foreignInodes == 0
	return r, &a.change, nil
}

// Event follows the facts. Delegations and locks end with their session, and the members determine which extents have
// too few copies.
func (FSStateMachine) Event(tx state.Tx, c state.ProposalContext, e state.MembershipEvent) (any, error) {
	a := newOpApplier(tx, c)
	var err error
	switch e := e.(type) {
	case state.SessionEnded:
		if _, err = a.endDelegation(EndDelegation{Session: e.Session}); err == nil && e.Inherited {
			err = a.inheritLocks(e.Session)
		}
		if err == nil {
			_, err = a.releaseEndedSessionLocks(ReleaseEndedSessionLocks{Session: e.Session})
		}
		if err == nil {
			err = a.unchargeSessionFiles(e.Session)
		}
	case state.MembersChanged:
		err = a.membersChanged(e.Members)
	}

	if err == nil {
		err = a.finish()
	}
	if err != nil {
		return nil, err
	}
	return a.change.orNil(), nil
}
