package meta

import (
	"cmp"
	"errors"
	"slices"

	"dfs/cluster/state"
	"dfs/net/fault"
)

// A version is an entry of the trash with contents that a save has replaced. This file makes the versions of files that
// are overwritten in place. A truncation with KeepOld first clones the file into an inode without a name, and gives
// that inode an entry of the kind Overwritten. Like a shadow, the clone is created only when the log applies the op, so
// no mount knows it or has it open.

// A file whose clone would write more than this gets none, so that the truncation itself always fits into its op. The
// limits are part of the format.
const (
	versionCloneKeysMax  = state.OpWrites / 2
	versionCloneBytesMax = 512 << 10 // of reference counts
)

// isOverwritten reports whether e is the clone of a truncated file. The kind alone does not prove that, because an
// Unlink can name any kind.
func (e *TrashEntry) isOverwritten() bool { return e.Origin.Kind == Overwritten && e.Successor != 0 }

// keepBeforeTruncate keeps the contents of n as a version (KeepOld) and as a fallback (Saving), as far as op asks for
// that.
func (a *opApplier) keepBeforeTruncate(n *loadedInode, op SetAttr) (err error) {
	var version TrashKey
	if op.Mask&KeepOld != 0 {
		if version, err = a.keepOverwritten(n, op.Time, op.By); err != nil {
			return err
		}
	}
	return a.beginSave(n, op, version)
}

// keepOverwritten puts a clone of n, which is about to be emptied, into the trash. It returns the key of the new entry.
// That is zero if n is empty or has no known name, if no rule keeps it, or if it cannot be cloned.
func (a *opApplier) keepOverwritten(n *loadedInode, at Time, by Actor) (TrashKey, error) {
	if n.Size == 0 {
		n.saveTracking.emptiedAt = at
		return TrashKey{}, nil
	}

	// Rapid saves are thinned: young contents are kept only briefly, unless they follow long-lived ones, or have lasted
	// over the turn of a minute.
	contentsBegan := n.ContentsBegan()
	young := isBrief(contentsBegan, at)
	isMinuteSample, err := a.crossesMinute(contentsBegan, at)
	shortLived := young && !n.saveTracking.previousLongLived && !isMinuteSample
	n.saveTracking.emptiedAt = at
	n.saveTracking.previousLongLived = !young
	if err != nil {
		return TrashKey{}, err
	}
	if a.isTry {
		return TrashKey{}, a.noteKeepsVersion(n, shortLived)
	}

	name, err := firstName(a.tx, &n.Inode)
	if err != nil || name.Dir == 0 {
		return TrashKey{}, err
	}
	dir, err := a.peekInode(name.Dir)
	if err != nil {
		return TrashKey{}, err
	}

	retention, err := a.retentionIn(&dir, shortLived)
	if err != nil || retention == 0 {
		return TrashKey{}, err
	}

	version, err := a.cloneWhole(n)
	if err != nil || version == nil {
		return TrashKey{}, err
	}

	version.saveTracking.emptiedAt = contentsBegan
	e := TrashEntry{
		NameInDir:          name,
		Time:               at,
		Origin:             RemovalOrigin{Kind: Overwritten},
		By:                 Remover{User: by},
		TrashSuccessorLink: TrashSuccessorLink{Successor: n.Ino, Document: n.Document()},
	}
	return TrashKey{retention, a.proposal.Index, a.proposal.Op}, a.addTrashEntry(version, &dir, e, retention)
}

// cloneWhole returns a new inode with the bytes, the times and the rights of n, or nil if n cannot be cloned. The clone
// counts for no quota, and loses the setuid and setgid bits as in ClearSetID.
func (a *opApplier) cloneWhole(n *loadedInode) (*loadedInode, error) {
	list, ok, err := a.clonableRecords(n)
	if err != nil || !ok {
		return nil, err
	}

	ino, err := a.allocIno()
	if err != nil {
		return nil, err
	}

	a.counterDelta.totals.inodes++
	version := a.allocInode(Inode{
		Ino:      ino,
		Type:     File,
		Mode:     ClearSetID(n.Mode),
		UID:      n.UID,
		GID:      n.GID,
		Size:     n.Size,
		Atime:    n.Atime,
		Mtime:    n.Mtime,
		Ctime:    n.Ctime,
		Btime:    n.Btime,
		Changed:  a.proposal.Index,
		DataGen:  n.DataGen,
		DataTime: n.DataTime,
		Writer:   n.Writer,
		Layout:   n.Layout,
		Flags:    n.Flags,
		Shared:   n.Shared,
	})
	version.Aside.Arrived = n.Aside.Arrived
	version.dirty = true
	a.inodes = append(a.inodes, version)

	value, found, err := a.loadXattr(n, AccessACL)
	if found {
		err = a.putXattr(version, AccessACL, value, 0, false)
	}
	if err != nil {
		return nil, err
	}

	copies, err := a.cloneRecords(list, version, CloneRange{Src: n.Ino, N: n.Size})
	if err == nil {
		err = a.addCopies(version, copies)
	}
	if err != nil {
		return nil, err
	}
	return version, a.freeReplacedByClone(n, version, copies, nil)
}

// clonableRecords returns all records of n, and whether a clone of them is sure to succeed.
func (a *opApplier) clonableRecords(n *loadedInode) (list []extentRecordWithOwner, ok bool, err error) {
	list, err = a.sourceRecords(n, 0, n.Size)
	if errors.Is(err, fault.TooBig) {
		return nil, false, nil
	}

	keys := 0
	// The clone may add a reference for each of its records, and addRefs must not refuse one.
	nearLimit := func(run refCountRun) bool { return run.refs > refsMax-CloneMax }
	for _, rec := range list {
		if rec.hasNoHolder() {
			return nil, false, err
		}
		keys += 2 + len(rec.holders())
		for _, p := range rec.holders() {
			refs, err := a.loadRefCounts(rec.Span.Extent, p)
			if err != nil || slices.ContainsFunc(refs.counts, nearLimit) {
				return nil, false, err
			}
		}
	}
	return list, keys <= versionCloneKeysMax && a.pendingBytes <= versionCloneBytesMax, err
}

// restrictToOwner closes n, a restored version of an overwritten file, to everybody but its owner. It leaves n as it is
// if that file is still the same document with the same rights. Otherwise somebody may have made the file private since
// the version was taken.
func (a *opApplier) restrictToOwner(n *loadedInode, e TrashEntry, at Time) error {
	file, err := a.peekInode(e.Successor)
	if err != nil {
		return err
	}
	old, oldErr := accessOf(a.tx, &n.Inode)
	current, currentErr := accessOf(a.tx, &file)
	if err := cmp.Or(oldErr, currentErr); err != nil {
		return err
	}

	sameRights := current.GID == old.GID && ClearSetID(current.Mode) == old.Mode && slices.Equal(current.List, old.List)
	if sameRights && file.Document() == e.Document {
		return nil
	}
	return a.applyAttrs(n, SetAttr{Mask: SetMode, Mode: n.Mode & 0o700, Time: at})
}
