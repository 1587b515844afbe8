package meta

import (
	"cmp"

	"dfs/cluster/level"
	"dfs/net/wire"
)

// Programs save a document in four ways: they empty its file, rename a new file over it, remove it and create it anew,
// or move it aside and remove it once a new file has its name. Since level.NoSurprises, inodes have marks of these
// saves. They tell which entries of the trash are versions of a file, and whether a young file is part of an old
// document.

// saveTracking are those fields of a file. Unlike its identity, they outlast renames.
type saveTracking struct {
	documentID        Ino  // see Inode.Document; Nothing once a successor has taken it
	successor         Ino  // has taken the name from which the file was last moved
	emptiedAt         Time // when a save last truncated the file
	replacedAnother   bool // it has taken the name of another file
	previousLongLived bool // the contents before the present ones had lasted for BriefLife

	// A directory has only these. They describe its last removal of a file that had lasted for BriefLife.
	removedNameHash uint64 // the hash of the name
	removedAt       Time
}

func (t saveTracking) append(b []byte) []byte {
	b = wire.AppendInt(appendUints(b, uint64(t.documentID), uint64(t.successor)), int64(t.emptiedAt))
	b = wire.AppendBool(wire.AppendBool(b, t.replacedAnother), t.previousLongLived)
	return wire.AppendInt(wire.AppendUint(b, t.removedNameHash), int64(t.removedAt))
}

func readSaveTracking(d *wire.Reader) saveTracking {
	return saveTracking{Ino(d.Uint()), Ino(d.Uint()), Time(d.Int()), d.Bool(), d.Bool(), d.Uint(), Time(d.Int())}
}

// Document returns a number that a file keeps through saves and renames.
func (n *Inode) Document() Ino { return cmp.Or(n.saveTracking.documentID, n.Ino) }

// ContentsBegan returns the time of the last known save that has emptied the file, or else its birth.
func (n *Inode) ContentsBegan() Time { return cmp.Or(n.saveTracking.emptiedAt, n.Btime) }

// EverReplaced is HasReplaced for any name that the file has had.
func (n *Inode) EverReplaced() bool { return n.saveTracking.replacedAnother || n.HasReplaced() }

// FirstBirth returns the birth of n, or 0 if it continues a file of unknown age.
func (n *Inode) FirstBirth() Time {
	if n.EverReplaced() {
		return 0
	}
	return n.Btime
}

// TrashSuccessorLink links an entry of the trash to the file that has replaced its contents. It is zero for other
// entries.
type TrashSuccessorLink struct {
	Successor Ino    // after a truncation, the truncated file
	Document  Ino    // of the successor
	SavedAs   string // the successor's name, if the entry has the name to which an editor had moved the file
	Heir      Ino    // the last file that has inherited the hold of this text (save_inherit_hold.go), or 0
}

// Holder returns the file whose fallback may name the entry.
func (s TrashSuccessorLink) Holder() Ino { return cmp.Or(s.Heir, s.Successor) }

// VersionOf reports whether the entry has earlier contents of a file, whatever its name is now.
func (s TrashSuccessorLink) VersionOf(file Inode) bool {
	return s.Successor != 0 && (s.Successor == file.Ino || s.Holder() == file.Ino || s.Document == file.Document())
}

// isBrief reports whether less than BriefLife lies between two times.
func isBrief(from, to Time) bool { return -clockSkewMax < to-from && to-from < BriefLife }

// tracksSaves reports whether ops maintain the saveTracking of n.
func (a *opApplier) tracksSaves(n *Inode) (bool, error) {
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	return n.Type == File && formatLevel >= level.NoSurprises, err
}

// markSuccessorOf notes that n has taken the name of old.
func (n *Inode) markSuccessorOf(old *Inode, at Time) {
	n.saveTracking.replacedAnother = true
	n.saveTracking.previousLongLived = !isBrief(old.Btime, at)
}

// passDocument returns the link to next for the entry of n, which is about to lose a name. A file with further names
// remains a document of its own.
func (n *Inode) passDocument(next *Inode) TrashSuccessorLink {
	if n.Nlink == 1 {
		next.saveTracking.documentID = n.Document()
		n.saveTracking.documentID = Nothing
	}
	return TrashSuccessorLink{Successor: next.Ino, Document: next.Document()}
}

// renewDocument makes a restored file a document of its own, if a successor has taken its number.
func (a *opApplier) renewDocument(n *loadedInode) (err error) {
	n.saveTracking.successor = 0
	n.Aside = MovedAside{}
	if n.saveTracking.documentID == Nothing {
		n.saveTracking.documentID, err = a.allocIno()
	}
	return err
}

// recordMovedAside notes that n has taken the name from which a file was just moved.
func (a *opApplier) recordMovedAside(moved *Inode, n *loadedInode, name NameInDir, at Time, by Actor) error {
	tracked, err := a.tracksSaves(moved)
	if !tracked || moved.Ino == n.Ino {
		return err
	}
	n.markSuccessorOf(moved, at)
	if err := a.noteSuccessor(moved, &n.Inode, name, at, by); err != nil {
		return err
	}
	return a.updateHiddenFields(moved.Ino, func(m *Inode) { m.saveTracking.successor = n.Ino })
}

// noteRemoval remembers the name of an old file, because install, tar and git begin a save by removing it.
func (a *opApplier) noteRemoval(dir, n *loadedInode, e storedDentry, op Unlink) error {
	tracked, err := a.tracksSaves(&n.Inode)
	if tracked && !isBrief(n.Btime, op.Time) && !op.Origin.Temporary() {
		dir.saveTracking.removedNameHash = e.nameHash()
		dir.saveTracking.removedAt = op.Time
	}
	return err
}

// justRemoved reports whether a directory has lost an old file of this name within BriefLife.
func (t saveTracking) justRemoved(e storedDentry, at Time) bool {
	return t.removedAt != 0 && t.removedNameHash == e.nameHash() && isBrief(t.removedAt, at)
}

// recordExchangeAsSave notes that two files have exchanged their names. Programs usually name the new contents first.
// name is the one that the second file has lost.
func (a *opApplier) recordExchangeAsSave(first, second *loadedInode, name NameInDir, at Time, by Actor) (err error) {
	second.saveTracking.replacedAnother, err = a.tracksSaves(&second.Inode)
	if err != nil {
		return err
	}
	return a.recordMovedAside(&second.Inode, first, name, at, by)
}

// endMoveAsideSave returns the link for the entry of n, if its removal from dir ends the save that has moved it aside.
func (a *opApplier) endMoveAsideSave(n, dir *loadedInode, at Time) (TrashSuccessorLink, error) {
	movedAt := cmp.Or(n.Aside.Succeeded, n.Ctime) // a write or a chmod also moves the ctime
	if n.saveTracking.successor == 0 || !isBrief(movedAt, at) {
		return TrashSuccessorLink{}, nil
	}

	next, err := a.peekInode(n.saveTracking.successor)
	if err != nil {
		return TrashSuccessorLink{}, err
	}
	name, err := firstName(a.tx, &next)
	if err != nil || name.Dir != dir.Ino || next.Nlink > 1 {
		return TrashSuccessorLink{}, err
	}

	link := n.passDocument(&next)
	link.SavedAs = name.Name
	return link, a.updateHiddenFields(next.Ino, func(m *Inode) { m.saveTracking = next.saveTracking })
}

// crossesMinute reports whether contents have lasted over the turn of a minute. Of rapid saves, these get the full
// time.
func (a *opApplier) crossesMinute(from, to Time) (bool, error) {
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	return formatLevel >= level.Everyday && from/BriefLife < to/BriefLife, err
}

// isShortLived reports whether the entry e of n in dir is kept for BriefRetention at most.
func (a *opApplier) isShortLived(n, dir *loadedInode, e *TrashEntry) (bool, error) {
	tracked, err := a.tracksSaves(&n.Inode)
	young := isBrief(n.Btime, e.Time)
	if !tracked || !young {
		return young, err
	}

	isMinuteSample, err := a.crossesMinute(n.Btime, e.Time)
	if e.Successor != 0 {
		return !n.saveTracking.previousLongLived && !isMinuteSample && !e.byRestore, err
	}
	// A file under the name of a removed old one is probably a save of it.
	isMinuteSample = isMinuteSample &&
		dir.saveTracking.removedNameHash == storedDentry{cursor: firstCursor(dir.hasFoldedKeys, e.Name)}.nameHash()
	return !n.saveTracking.replacedAnother && !isMinuteSample, err
}
