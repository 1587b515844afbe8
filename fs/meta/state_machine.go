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

// Apply applies the encoded op in body. It returns the encoded result, and a *Change or nil.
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

// applyOne checks and applies one op that is no Batch. The Change is valid until a begins its next op. After an error
// the caller must discard the op's writes.
func applyOne(a *opApplier, op Op) (Result, *Change, error) {
	a.isUpkeep = op.kind().Effect == Bookkeeping
	if err := a.checkRole(op); err != nil {
		return Result{}, nil, err
	}

	// Delegations and quotas are checked after the op has run, because only then is it known which inodes it uses, and
	// how much room.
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

// Event updates the metadata after a change in the cluster. The end of a session ends its delegations and locks, and
// the quota charges of its files without a name. A change of the members is stored, because they determine which
// extents have too few copies.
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
