package meta

import (
	"slices"

	"dfs/cluster/level"
	"dfs/net/cluster"
	"dfs/net/wire"
)

// lastChangers let a mount that sends changes late, or replays its journal, find out what has happened to
// an inode meanwhile. They exist since level.Homes. Most inodes have none.
type lastChangers struct {
	attrSetter      uint64 // session that last set attributes, unless the inode was still delegated to its creator
	acquirer        uint64 // session that last acquired the inode, unless another one has changed it since
	journalRecord   uint64 // see Inode.Record
	recordIsPartial bool
	// like attrSetter, for the mode, the owner and ACLs; a session that acquires the inode adopts them
	rightsSetter uint64
}

func (s lastChangers) append(b []byte) []byte {
	return wire.AppendUint(wire.AppendBool(appendUints(b, s.attrSetter, s.acquirer, s.journalRecord),
		s.recordIsPartial), s.rightsSetter)
}

func readLastChangers(d *wire.Reader) lastChangers {
	return lastChangers{d.Uint(), d.Uint(), d.Uint(), d.Bool(), d.Uint()}
}

// Record returns the fields Record and Partial of the file's last commit that named a record. Commits of batches that
// are not partial do not count, because the journal itself has them.
func (n *Inode) Record() (number uint64, partial bool) {
	return n.lastChangers.journalRecord, n.lastChangers.recordIsPartial
}

// ChangedByOthers reports whether another mount has written to n or set attributes of it, since n was last delegated to
// the mount with these sessions.
func (n *Inode) ChangedByOthers(sessions []uint64) bool {
	other := func(s uint64) bool { return s != 0 && !slices.Contains(sessions, s) }
	return (other(n.lastChangers.attrSetter) || other(n.Writer)) &&
		(n.lastChangers.acquirer == 0 || other(n.lastChangers.acquirer))
}

// AttrsSetByOthers is ChangedByOthers without the writes. It knows only of changes since level.Homes, whereas
// Inode.Writer may be older.
func (n *Inode) AttrsSetByOthers(sessions []uint64) bool {
	setter := n.lastChangers.attrSetter
	return (setter != 0 && !slices.Contains(sessions, setter) && !n.AcquiredBy(sessions)) ||
		n.RightsSetByOthers(sessions...)
}

// AcquiredBy reports whether one of these sessions has acquired n, and no other has changed it since.
func (n *Inode) AcquiredBy(sessions []uint64) bool {
	return slices.Contains(sessions, n.lastChangers.acquirer)
}

// SetRights has the attributes that decide who may use a file.
const SetRights = SetMode | SetUID | SetGID

// RightsSetByOthers is ChangedByOthers for the mode, the owner and ACLs.
func (n *Inode) RightsSetByOthers(sessions ...uint64) bool {
	return n.lastChangers.rightsSetter != 0 && !slices.Contains(sessions, n.lastChangers.rightsSetter)
}

// NamesRecord reports whether c says what it means for the journal record of its file.
func (c Commit) NamesRecord() bool { return c.Record != 0 || c.Partial }

// tracksLastChangers reports whether inodes get lastChangers.
func (a *opApplier) tracksLastChangers() (bool, error) {
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	return formatLevel >= level.Homes, err
}

// noteChangeBy notes that a session has changed the inode.
func (s *lastChangers) noteChangeBy(session uint64) {
	if s.acquirer != session {
		s.acquirer = 0
	}
}

// recordAttrSetter notes that the op sets attributes of n.
func (a *opApplier) recordAttrSetter(n *loadedInode, rights bool) error {
	// While its creator has the delegation, no other mount knows the inode, so it needs no marks.
	tracks, err := a.tracksLastChangers()
	if creator := n.DelegatedTo == a.proposal.Session && n.lastChangers.acquirer == 0; tracks && !creator {
		if rights {
			n.lastChangers.rightsSetter = a.proposal.Session
		}
		// Late rights are older than the changes of the present setter, which must hold against further late ops.
		if !a.inBatch || !rights || n.lastChangers.attrSetter == 0 || n.lastChangers.acquirer == a.proposal.Session {
			n.lastChangers.attrSetter = a.proposal.Session
		}
		n.lastChangers.noteChangeBy(a.proposal.Session)
	}
	return err
}

// noteJournalRecord notes the journal record that a commit names.
func (a *opApplier) noteJournalRecord(n *loadedInode, op Commit) {
	batched := a.inBatch || a.isTry
	if op.Record != 0 && ((op.Partial && n.lastChangers.journalRecord != op.Record) || (!op.Partial && !batched)) {
		n.lastChangers.journalRecord = op.Record
		n.lastChangers.recordIsPartial = op.Partial
		n.dirty = true
	}
}

// commitAttrs sets the attributes of a commit. The delayed commit of a closed file may come long after its delegation,
// as when its machine has slept. It leaves alone the rights that another peer has set since.
// It never makes the bytes of another peer setuid.
func (a *opApplier) commitAttrs(n *loadedInode, op Commit) error {
	if !op.NamesRecord() {
		return a.applyAttrs(n, op.Attrs)
	}

	writtenByOther, err := a.isOtherPeerSession(n.Writer)
	if err != nil {
		return err
	}
	if writtenByOther {
		op.Attrs.Mode = ClearSetID(op.Attrs.Mode)
	}

	rightsByOther, err := a.isOtherPeerSession(n.lastChangers.rightsSetter)
	if err != nil {
		return err
	}
	if setter := n.lastChangers.attrSetter; rightsByOther {
		op.Attrs.Mask &^= SetRights
		defer func() { n.lastChangers.attrSetter = setter }() // it must also hold against further ops
	}

	return a.applyAttrs(n, op.Attrs)
}

// isOtherPeerSession reports whether a session, which may be 0 for none, is not known to be of the proposer's peer.
func (a *opApplier) isOtherPeerSession(session uint64) (bool, error) {
	if session == 0 || session == a.proposal.Session {
		return false, nil
	}
	var peers [2]cluster.PeerID
	for i, s := range [...]uint64{a.proposal.Session, session} {
		b, _, err := a.tx.Get(journalKey(s))
		if err != nil {
			return false, err
		}
		peers[i] = readJournal(s, b).Peer
	}
	return peers[0].IsZero() || peers[0] != peers[1], nil
}

// onlyRights returns the part of an op on attributes that sets the mode, the owner or an ACL, if there is one. written
// says that the file has bytes of another mount, which must not become setuid.
func onlyRights(op Op, written bool) (_ Op, has bool) {
	switch o := op.(type) {
	case SetAttr:
		o.Mask &= SetRights
		if written {
			o.Mode = ClearSetID(o.Mode)
		}
		return o, o.Mask != 0
	case SetXattr:
		return o, IsACL(o.Name)
	case RemoveXattr:
		return o, IsACL(o.Name)
	}
	return op, false
}

// writeAttrsMask has the attributes that follow from a write or a truncation.
const writeAttrsMask = SetSize | KillPriv | KeepOld | Saving | SavingAgain

// withoutAttrs returns an op that writes or truncates without the further attributes that it sets.
func withoutAttrs(op Op) Op {
	switch o := op.(type) {
	case Commit:
		o.Attrs.Mask &= writeAttrsMask
		return o
	case SetAttr:
		o.Mask &= writeAttrsMask
		return o
	}
	return op
}
