package meta

import (
	"dfs/cluster/fault"
)

// Take delegates existing inodes to the session that proposes it. Other mounts must drop what their kernels have cached
// of them (Change.Taken). So the session may change them alone from the release of the entry on. Until the delegation
// ends, changes by other sessions have the error fault.Delegated.
//
// The op skips inodes that are gone, delegated or without a name, the root, and directories with the layout option
// commit=close. It also skips the rest once it has written as much as one op may. Change.Taken lists the others.
type Take struct{ Inos []Ino }

// Taken is an inode of a Take.
type Taken struct {
	Ino Ino
	Dir bool
}

// takenMark is the value of a delegation whose inode existed before. Other delegations have no value.
var takenMark = []byte{1}

func (a *apply) take(op Take) error {
	if a.c.Session == 0 {
		return fault.New("take", fault.Invalid, "no session")
	}
	bytes := 0
	for _, ino := range op.Inos {
		n, err := a.node(ino)
		if err != nil {
			return err
		}
		if n == nil || n.Grant != 0 || n.Nlink == 0 || n.Ino == Root || n.Type == Dir && n.Layout.CommitClose {
			continue
		}
		if bytes += inodeBytes + len(n.Target); bytes > endBytes {
			return nil
		}
		n.Grant, n.dirty = a.c.Session, true
		a.ch.Taken = append(a.ch.Taken, Taken{n.Ino, n.Type == Dir})
		if err := a.tx.Set(delegationKey(n.Grant, n.Ino), takenMark); err != nil {
			return err
		}
	}
	return nil
}

// checkNotTaken returns fault.Delegated if op uses an inode that another session has taken. Ops that change neither
// names nor bytes nor attributes for programs are always possible. For inodes that another session has created there is
// no such check: no mount knows them before it has recalled them.
func (a *apply) checkNotTaken(op Op) error {
	if e := op.kind().Effect; e == Bookkeeping || e == AccessTime {
		return nil
	}
	for _, n := range a.nodes {
		if n.Grant == 0 || n.Grant == a.c.Session {
			continue
		}
		mark, _, err := a.tx.Get(delegationKey(n.Grant, n.Ino))
		if err != nil {
			return err
		}
		if len(mark) > 0 {
			return fault.New("change", fault.Delegated, "inode %d, to session %x", n.Ino, n.Grant)
		}
	}
	return nil
}
