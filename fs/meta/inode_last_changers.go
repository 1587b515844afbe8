package meta

import (
	"slices"

	"dfs/cluster/level"
	"dfs/net/cluster"
	"dfs/net/wire"
)

// lastChangers records which sessions have last changed an inode. From that, a mount that sends changes late or replays
// its journal learns whether it would undo another mount's change. The fields exist since level.Homes, and are zero in
// most inodes.
type lastChangers struct {
	attrSetter      uint64 // session that last set attributes, unless the inode was still delegated to its creator
	acquirer        uint64 // session that last acquired the inode, unless another one has changed it since
	journalRecord   uint64 // see Inode.Record
	recordIsPartial bool
	// rightsSetter is like attrSetter, but only for rights: the mode, the owner and ACLs. A session that acquires the
	// inode becomes their setter.
	rightsSetter uint64
}

func (s lastChangers) append(b []byte) []byte {
	return wire.AppendUint(wire.AppendBool(appendUints(b, s.attrSetter, s.acquirer, s.journalRecord),
		s.recordIsPartial), s.rightsSetter)
}

func readLastChangers(d *wire.Reader) lastChangers {
	return lastChangers{d.Uint(), d.Uint(), d.Uint(), d.Bool(), d.Uint()}
}

// Record returns the fields Record and Partial of the last commit to n that named a journal record. It ignores the
// complete commits of batches, because the journal itself has these.
func (n *Inode) Record() (number uint64, partial bool) {
	return n.lastChangers.journalRecord, n.lastChangers.recordIsPartial
}

// ChangedByOthers reports whether another mount has written to n or set its attributes, since n was last delegated to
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

// RightsSetByOthers reports whether a session other than these has last set the mode, the owner or an ACL of n.
func (n *Inode) RightsSetByOthers(sessions ...uint64) bool {
	return n.lastChangers.rightsSetter != 0 && !slices.Contains(sessions, n.lastChangers.rightsSetter)
}

// NamesRecord reports whether c refers to a record in its writer's journal; see Commit.Record.
func (c Commit) NamesRecord() bool { return c.Record != 0 || c.Partial }

// tracksLastChangers reports whether the format level permits inodes to have lastChangers.
func (a *opApplier) tracksLastChangers() (bool, error) {
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	return formatLevel >= level.Homes, err
}

// noteChangeBy forgets the acquirer if another session changes the inode.
func (s *lastChangers) noteChangeBy(session uint64) {
	if s.acquirer != session {
		s.acquirer = 0
	}
}

// recordAttrSetter records the op's session as the last to set attributes of n. rights says that they include the mode,
// the owner or an ACL.
func (a *opApplier) recordAttrSetter(n *loadedInode, rights bool) error {
	// While its creator has the delegation, no other mount knows the inode, so nothing needs recording.
	tracks, err := a.tracksLastChangers()
	if creator := n.DelegatedTo == a.proposal.Session && n.lastChangers.acquirer == 0; tracks && !creator {
		if rights {
			n.lastChangers.rightsSetter = a.proposal.Session
		}
		// Rights that come late in a batch are older than the changes of the present attrSetter. That session stays the
		// setter, so that further late ops still yield to its changes.
		if !a.inBatch || !rights || n.lastChangers.attrSetter == 0 || n.lastChangers.acquirer == a.proposal.Session {
			n.lastChangers.attrSetter = a.proposal.Session
		}
		n.lastChangers.noteChangeBy(a.proposal.Session)
	}
	return err
}

// noteJournalRecord stores in n which journal record a commit makes obsolete, for Inode.Record. A partial commit never
// replaces what n already says about the same record.
func (a *opApplier) noteJournalRecord(n *loadedInode, op Commit) {
	batched := a.inBatch || a.isTry
	if op.Record != 0 && ((op.Partial && n.lastChangers.journalRecord != op.Record) || (!op.Partial && !batched)) {
		n.lastChangers.journalRecord = op.Record
		n.lastChangers.recordIsPartial = op.Partial
		n.dirty = true
	}
}

// commitAttrs sets the attributes that a commit carries. A commit that names a journal record may come long after its
// delegation has ended, as when its machine has slept. Such a commit leaves alone the rights that another peer has set
// since, and never makes the bytes of another peer setuid or setgid.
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
		defer func() { n.lastChangers.attrSetter = setter }() // further late ops must yield to it too
	}

	return a.applyAttrs(n, op.Attrs)
}

// isOtherPeerSession reports whether session may belong to another peer than the proposer's. It is true unless the
// journal records of both sessions name the same peer. It is false for the session 0, which stands for none.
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

// onlyRights returns the part of an op on attributes that sets the mode, the owner or an ACL, and whether there is such
// a part. written says that the file has bytes of another mount; then the mode loses its setuid and setgid bits.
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

// withoutAttrs returns a Commit or SetAttr that keeps only the attributes in writeAttrsMask. Other ops are unchanged.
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
