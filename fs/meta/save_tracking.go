package meta

import (
	"cmp"

	"dfs/cluster/level"
	"dfs/net/wire"
)

// Programs save a document in four ways:
//   - they empty its file, and write it again;
//   - they rename a new file over it;
//   - they remove it, and create it anew;
//   - they move it aside, and remove it once a new file has its name.
//
// In the last three the document gets a new inode, the successor. Since level.NoSurprises, inodes have marks of these
// saves. The marks tell which entries of the trash are versions of a file, and whether a young file continues an old
// document.

// saveTracking has an inode's marks of saves. Unlike the identity of a file, they outlast renames.
type saveTracking struct {
	documentID        Ino  // see Inode.Document; Nothing once a successor has taken it
	successor         Ino  // the file that has taken the name from which this one was last moved
	emptiedAt         Time // when a save last truncated the file
	replacedAnother   bool // the file has taken the name of another file; for directories see markReplacingDir
	previousLongLived bool // the contents before the present ones had lasted for BriefLife

	// Only directories use the following fields. They describe the last removal of a file that had lasted for
	// BriefLife.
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

// Document returns the number of the document of which n has the contents. It stays the same through saves and renames.
func (n *Inode) Document() Ino { return cmp.Or(n.saveTracking.documentID, n.Ino) }

// ContentsBegan returns the time of the last known save that has emptied the file, or else its birth.
func (n *Inode) ContentsBegan() Time { return cmp.Or(n.saveTracking.emptiedAt, n.Btime) }

// EverReplaced reports whether n has taken the name of another file. Unlike HasReplaced, it stays true after a rename.
func (n *Inode) EverReplaced() bool {
	return n.Type != Dir && (n.saveTracking.replacedAnother || n.HasReplaced())
}

// FirstBirth returns the birth time of n, or 0 if n has replaced another file, whose age is unknown.
func (n *Inode) FirstBirth() Time {
	if n.EverReplaced() {
		return 0
	}
	return n.Btime
}

// TrashSuccessorLink links an entry of the trash to the file that has replaced its contents. It is zero for other
// entries.
type TrashSuccessorLink struct {
	Successor Ino    // the replacing file; after a truncation, the truncated file itself
	Document  Ino    // of the successor
	SavedAs   string // the successor's name, if the entry has the name to which an editor had moved the file
	Heir      Ino    // the last file that has inherited the hold of this version (save_inherit_hold.go), or 0
}

// Holder returns the file whose fallback may name the entry.
func (s TrashSuccessorLink) Holder() Ino { return cmp.Or(s.Heir, s.Successor) }

// VersionOf reports whether the entry has earlier contents of a file, even if that has been renamed since.
func (s TrashSuccessorLink) VersionOf(file Inode) bool {
	return s.Successor != 0 && (s.Successor == file.Ino || s.Holder() == file.Ino || s.Document == file.Document())
}

// isBrief reports whether "to" is less than BriefLife after "from". The times may come from different clocks, so "to"
// may also be earlier by less than clockSkewMax.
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

// passDocument gives the document of n, which is about to lose a name, to its successor next. It returns the link for
// n's entry in the trash. If n has further names, it keeps its document.
func (n *Inode) passDocument(next *Inode) TrashSuccessorLink {
	if n.Nlink == 1 {
		next.saveTracking.documentID = n.Document()
		n.saveTracking.documentID = Nothing
	}
	return TrashSuccessorLink{Successor: next.Ino, Document: next.Document()}
}

// renewDocument clears the marks of a restored file that tell of a successor. If that successor has taken its document,
// the file gets a new one.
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

// noteRemoval remembers in dir that the old file n has lost the name e, because install, tar and git begin a save by
// removing the file. Young and temporary files are not remembered.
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

// recordExchangeAsSave marks two files that have exchanged their names, as if first had replaced second. Programs
// usually name the new contents first. name is the one that second has lost.
func (a *opApplier) recordExchangeAsSave(first, second *loadedInode, name NameInDir, at Time, by Actor) (err error) {
	second.saveTracking.replacedAnother, err = a.tracksSaves(&second.Inode)
	if err != nil {
		return err
	}
	return a.recordMovedAside(&second.Inode, first, name, at, by)
}

// endMoveAsideSave passes the document of n to its successor, if the removal of n from dir ends a save that has moved n
// aside. It returns the link for n's entry in the trash, or the zero value for any other removal.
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

// crossesMinute reports whether a minute of the clock begins between two times. Among rapid saves, the contents that
// have lasted over such a moment get the full retention. So one version of each minute stays.
func (a *opApplier) crossesMinute(from, to Time) (bool, error) {
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	return formatLevel >= level.Everyday && from/BriefLife < to/BriefLife, err
}

// isShortLived reports whether the entry e of n in dir is kept for BriefRetention at most. That holds for young inodes,
// except for files that continue an older document.
func (a *opApplier) isShortLived(n, dir *loadedInode, e *TrashEntry) (bool, error) {
	tracked, err := a.tracksSaves(&n.Inode)
	young := isBrief(n.Btime, e.Time)
	if !tracked || !young {
		return young, err
	}

	isMinuteSample, err := a.crossesMinute(n.Btime, e.Time)
	// A save has replaced the file. It gets the full retention if it is the first of rapid saves or their sample of a
	// minute, or if a restore has replaced it.
	if e.Successor != 0 {
		return !n.saveTracking.previousLongLived && !isMinuteSample && !e.byRestore, err
	}

	// The file was removed. If it has the name of the last old file that was removed here, it is probably a save of
	// that file.
	isMinuteSample = isMinuteSample &&
		dir.saveTracking.removedNameHash == storedDentry{cursor: firstCursor(dir.hasFoldedKeys, e.Name)}.nameHash()
	return !n.saveTracking.replacedAnother && !isMinuteSample, err
}
