package meta

import (
	"slices"

	"dfs/net/fault"
	"dfs/net/wire"
)

// AcquireDelegations delegates existing inodes to the session that proposes it. Other mounts must drop what their
// kernels have cached of these inodes. Once the entry is released, the session may change them alone. Until the
// delegation ends, changes by other sessions fail with fault.Delegated.
//
// The op skips inodes that are gone, delegated or without a name, the root, and directories with the layout option
// commit=close. It also skips the rest once it has written as much as one op may. Change.Acquired lists the inodes that
// it has delegated.
type AcquireDelegations struct{ Inos []Ino }

func (AcquireDelegations) kind() *opDescriptor { return acquireDelegationsOp }

var acquireDelegationsOp = registerOp(opSpec[AcquireDelegations]{
	number:   30,
	name:     "delegate",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields:   func(f *wire.FieldCodec, o *AcquireDelegations) { inosFields(f, &o.Inos) },
	apply:    withoutResult((*opApplier).acquireDelegations),
})

// AcquiredInode is an inode that an AcquireDelegations has delegated.
type AcquiredInode struct {
	Ino Ino
	Dir bool
}

// acquiredMark is the value under the key of a delegation that was acquired, and did not come with a new inode.
var acquiredMark = []byte{1}

func (a *opApplier) acquireDelegations(op AcquireDelegations) error {
	if a.proposal.Session == 0 {
		return fault.New("acquire", fault.Invalid, "no session")
	}
	tracksChangers, err := a.tracksLastChangers()
	if err != nil {
		return err
	}

	bytes := 0
	for _, ino := range op.Inos {
		n, err := a.loadInode(ino)
		if err != nil {
			return err
		}
		if n == nil || n.DelegatedTo != 0 || n.Nlink == 0 || n.Ino == Root || (n.Type == Dir && n.Layout.CommitClose) {
			continue
		}

		// One op may write only a limited amount, so it skips the remaining inodes.
		bytes += inodeBytesApprox + len(n.Target) + len(n.Aside.Former.Name)
		if bytes > opBytesMax {
			return nil
		}

		n.DelegatedTo = a.proposal.Session
		n.dirty = true
		if tracksChangers {
			n.lastChangers.acquirer = a.proposal.Session
		}

		// The new holder adopts the rights as they are now, so its own late ops do not yield to them.
		if n.lastChangers.rightsSetter != 0 {
			n.lastChangers.rightsSetter = a.proposal.Session
		}

		a.change.Acquired = append(a.change.Acquired, AcquiredInode{n.Ino, n.Type == Dir})
		if err := a.tx.Set(delegationKey(n.DelegatedTo, n.Ino), acquiredMark); err != nil {
			return err
		}
	}
	return nil
}

// checkNotAcquired returns fault.Delegated if op has loaded an inode that another session has acquired. Ops that
// programs cannot see, or that change only atimes, always pass. So do ops on inodes that are delegated to their
// creator: another mount learns of such an inode only after it has recalled it.
func (a *opApplier) checkNotAcquired(op Op) error {
	if e := op.kind().Effect; e == Bookkeeping || e == AccessTime {
		return nil
	}
	for _, n := range a.inodes {
		if n.DelegatedTo == 0 || n.DelegatedTo == a.proposal.Session {
			continue
		}

		mark, _, err := a.tx.Get(delegationKey(n.DelegatedTo, n.Ino))
		if err != nil {
			return err
		}
		if slices.Equal(mark, acquiredMark) {
			return fault.New("change", fault.Delegated, "inode %d, to session %x", n.Ino, n.DelegatedTo)
		}
	}
	return nil
}
