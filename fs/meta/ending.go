package meta

import (
	"slices"

	"dfs/net/cluster"
	"dfs/net/wire"
)

// Limits for the writes that end a session's delegations at once. It may be part of the entry that ends the session.
const (
	opBytesMax       = 256 << 10
	inodeBytesApprox = 200 // approximate size of an inode and the record of its delegation
)

// endDelegation ends delegations: the named ones, or as many of a session as one op may.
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

func (a *opApplier) undelegate(n *loadedInode) error {
	a.change.Ended = append(a.change.Ended, n.Ino)
	holder := n.DelegatedTo
	n.DelegatedTo = 0
	n.dirty = true
	return a.tx.Delete(delegationKey(holder, n.Ino))
}

// undelegateTrashed ends the proposer's delegation of n, if only the trash keeps n. A late removal may find another
// holder, whose changes the proposer does not know. The delegation of an orphan ends with ReapOrphans.
func (a *opApplier) undelegateTrashed(n *loadedInode) error {
	if !n.InTrash() || n.DelegatedTo == 0 || n.DelegatedTo != a.proposal.Session {
		return nil
	}
	return a.undelegate(n)
}

// IsNewTmpfile reports whether a file was created without a name and is still delegated to its creator. The creator may
// not have had time to report that it has the file open.
func (n *Inode) IsNewTmpfile() bool {
	return n.Type == File && n.Nlink == 0 && n.Parent != 0 && n.DelegatedTo != 0
}

// reapOrphans drops as many orphans as one op may.
func (a *opApplier) reapOrphans(op ReapOrphans) (r Result, err error) {
	budget, err := a.history.dropLimit()
	if err != nil {
		return Result{}, err
	}

	for _, ino := range op.Inos {
		n, err := a.loadInode(ino)
		if err != nil {
			return Result{}, err
		}

		// The leader has made the list from an earlier state, so each inode is checked again.
		if n == nil || !n.IsOrphan() || n.IsNewTmpfile() {
			continue
		}
		if budget <= 0 || a.history.isOverBudget() {
			return Result{More: true}, nil
		}

		a.history.chargeInode(n)
		dropped, err := a.dropOrphanRecords(n, budget)
		if err != nil {
			return Result{}, err
		}
		budget -= dropped
		if n.Xattrs > 0 && budget > 0 {
			if dropped, err = a.dropXattrs(n, budget); err != nil {
				return Result{}, err
			}
			budget -= dropped
		}

		// The inode goes only when none of its records and attributes are left.
		if n.Blocks+n.doomedBlocks > 0 || n.Xattrs > 0 {
			r.More = true
			continue
		}
		if err := a.deleteInode(n); err != nil {
			return Result{}, err
		}
	}
	return r, nil
}

// dropOrphanRecords drops up to limit records of an orphan and returns their number. The others are doomed.
func (a *opApplier) dropOrphanRecords(n *loadedInode, limit int) (int, error) {
	if n.Blocks+n.doomedBlocks == 0 {
		return 0, nil
	}
	dropped, err := a.truncateRecords(n, 0, limit)
	n.Size = 0
	a.noteWrite(n, 0, false)
	a.touch(n)
	return dropped, err
}

// deleteInode deletes an inode without data.
func (a *opApplier) deleteInode(n *loadedInode) error {
	keys, _, err := a.firstKeys(cutPrefix(n.Ino), nil, func([]byte) bool { return true })
	if err := a.deleteAll(append(keys, orphanKey(n.Ino)), err); err != nil {
		return err
	}

	if n.DelegatedTo != 0 {
		if err := a.undelegate(n); err != nil {
			return err
		}
	}
	if n.Type == Dir {
		if err := a.setTrashRule(n.Ino, 0); err != nil {
			return err
		}
	}

	if err := a.setLossStatus(&n.Inode, ""); err != nil {
		return err
	}
	if err := a.deleteLocks(n.Ino); err != nil {
		return err
	}

	c, err := a.editCounters()
	if err != nil {
		return err
	}
	c.inodes--
	n.deleted = true
	a.change.Gone = append(a.change.Gone, n.Ino)
	return nil
}

// membersChanged stores the members that count, and deletes the records of blocks freed on removed members.
func (a *opApplier) membersChanged(members []cluster.Member) error {
	a.change.Members = true
	var ids, dead []cluster.PeerID
	for _, m := range members {
		if m.Counts() {
			ids = append(ids, m.ID)
		} else if m.State == cluster.Dead || m.Drains() {
			dead = append(dead, m.ID)
		}
	}

	if err := a.setDeadPeers(sortPeers(dead)); err != nil {
		return err
	}

	ids = sortPeers(ids)
	a.members = ids
	a.membersLoaded = true
	if err := a.tx.Set(membersKey, appendPeers(nil, ids)); err != nil {
		return err
	}
	return a.dropFreedOfNonMembers()
}

// setDeadPeers records the peers that are away for long or are being drained. Most states have no such key.
func (a *opApplier) setDeadPeers(ids []cluster.PeerID) error {
	_, found, err := a.tx.Get(deadKey)
	switch {
	case err != nil:
		return err
	case len(ids) > 0:
		return a.tx.Set(deadKey, appendPeers(nil, ids))
	case found:
		return a.tx.Delete(deadKey)
	}
	return nil
}

// peersThatFree returns the members that must delete their freed blocks: those that count, and dead ones, which may
// come back.
func (a *opApplier) peersThatFree() ([]cluster.PeerID, error) {
	members, err := a.loadMembers()
	if err != nil {
		return nil, err
	}
	return withDeadPeers(a.tx, members)
}

func withDeadPeers(r stateReader, members []cluster.PeerID) ([]cluster.PeerID, error) {
	b, found, err := r.Get(deadKey)
	if err != nil || !found {
		return members, err
	}
	d := wire.NewReader(b)
	dead := readPeers(d, peersMax)
	return sortPeers(slices.Concat(members, dead)), wrapCorrupt("dead members", d.Done())
}

// dropFreedOfNonMembers deletes the lists of freed blocks of peers that are no members. It deletes up to DropMax keys,
// and the rest at the next change.
func (a *opApplier) dropFreedOfNonMembers() error {
	freeingPeers, err := a.peersThatFree()
	if err != nil {
		return err
	}

	var keys [][]byte
	from := keyPrefix('f')
	for {
		var next cluster.PeerID
		found := false
		err := a.tx.Scan(keyPrefix('f'), from, func(k, _ []byte) bool {
			p := cluster.PeerID(k[2:22])
			if isMember(freeingPeers, p) {
				next = p
				found = true
				return false
			}
			keys = append(keys, slices.Clone(k))
			return len(keys) < DropMax
		})

		if err != nil || !found {
			return a.deleteAll(keys, err)
		}

		// The lists of this member stay, so the next scan begins after its last possible key.
		from = freedKey(next, ^uint64(0), ^uint32(0), ^uint16(0))
	}
}
