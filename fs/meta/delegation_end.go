package meta

import (
	"dfs/cluster/state"
	"dfs/net/wire"
)

// EndDelegation ends delegations, because the files were closed without uncommitted changes, or because their holder is
// gone. It skips inodes that are not delegated to Session. If Inos is empty, it ends all delegations of Session, but
// only a limited number in one op. Repeat the op while Result.More is true.
type EndDelegation struct {
	Session uint64
	Inos    []Ino
}

func (EndDelegation) kind() *opDescriptor { return endDelegationOp }

var endDelegationOp = registerOp(opSpec[EndDelegation]{
	number:    8,
	name:      "end delegations",
	OpTraits:  upkeepTraits,
	sender:    admins,
	readerMay: func(o EndDelegation, c state.ProposalContext) bool { return o.Session == c.Session },
	touches:   func(o EndDelegation) TouchedInodes { return TouchedInodes{Inos: o.Inos, Ending: o.Inos} },
	fields: func(f *wire.FieldCodec, o *EndDelegation) {
		wire.Uints(f, &o.Session)
		inosFields(f, &o.Inos)
	},
	apply: (*opApplier).endDelegation,
})

// These limit the writes of an op that acquires delegations or ends all of a session. The latter may be part of the log
// entry that ends the session.
const (
	opBytesMax       = 256 << 10
	inodeBytesApprox = 200 // approximate size of an inode and the record of its delegation
)

// endDelegation ends the listed delegations or, without a list, as many of the session's as one op may.
func (a *opApplier) endDelegation(op EndDelegation) (r Result, err error) {
	inos := op.Inos
	wholeSession := len(op.Inos) == 0
	if wholeSession {
		keys, more, err := a.firstKeys(delegationPrefix(op.Session), nil, func([]byte) bool { return true })
		if err != nil {
			return Result{}, err
		}
		for _, k := range keys {
			inos = append(inos, Ino(uint64At(k, 10)))
		}
		r.More = more
	}

	bytes := 0
	for _, ino := range inos {
		n, err := a.loadInode(ino)
		if err != nil {
			return Result{}, err
		}
		if n == nil || n.DelegatedTo == 0 || n.DelegatedTo != op.Session {
			continue
		}

		bytes += inodeBytesApprox + len(n.Target) + len(n.Aside.Former.Name)

		// Only the end of all delegations may stop early. A list is limited by ListMax.
		if wholeSession && bytes > opBytesMax {
			r.More = true
			break
		}
		if err := a.undelegate(n); err != nil {
			return Result{}, err
		}
	}
	return r, nil
}

// undelegate ends the delegation of n, whichever session has it.
func (a *opApplier) undelegate(n *loadedInode) error {
	a.change.Ended = append(a.change.Ended, n.Ino)
	holder := n.DelegatedTo
	n.DelegatedTo = 0
	n.dirty = true
	return a.tx.Delete(delegationKey(holder, n.Ino))
}

// undelegateTrashed ends the proposer's delegation of n if only the trash keeps n. Another session's delegation stays:
// a late removal may find a new holder, whose changes the proposer does not know. The delegation of an orphan ends with
// ReapOrphans instead.
func (a *opApplier) undelegateTrashed(n *loadedInode) error {
	if !n.InTrash() || n.DelegatedTo == 0 || n.DelegatedTo != a.proposal.Session {
		return nil
	}
	return a.undelegate(n)
}
