//go:build linux

package home

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"slices"
	"time"
)

// This file says what the manual promises about earlier contents. It knows nothing of inodes, entries or extents. Each
// question has two answers: what the drive must do, and what it may do.

const (
	briefRetention = 10 * time.Minute
	fullRetention  = 7 * 24 * time.Hour
	settledAge     = time.Minute            // contents of this age get the full time
	instantAge     = 100 * time.Millisecond // a younger file that its writer removes need not be kept
)

// timeSpan is the time of a program's calls.
type timeSpan struct{ from, to time.Time }

// contains allows for the nanoseconds by which the drive tells changes of the same instant apart.
func (s timeSpan) contains(t time.Time) bool {
	return !t.Before(s.from) && t.Sub(s.to) < time.Microsecond
}

// draftEnd says how contents have ended.
type draftEnd int

const (
	notEnded draftEnd = iota
	changedInPlace
	truncated
	renamedOver
	unlinked
	restoredOver
	movedAside // it is a version once its backup is removed
	swappedOut // it stays under another name, and an older file takes its path
)

// trashEnds are the ends that lead into the trash.
var trashEnds = []draftEnd{truncated, renamedOver, unlinked, restoredOver, movedAside}

// contentDraft is the contents of a file between two changes.
type contentDraft struct {
	data          []byte
	mode          uint32
	saved         timeSpan
	explicitMtime time.Time  // an mtime that the program has set
	restored      bool       // it repeats an earlier draft
	touched       []timeSpan // changes of its attributes or its links

	endKind   draftEnd
	ended     timeSpan
	inTrash   bool              // it may be there
	keptUntil time.Time         // it must be there until then
	fallback  bool              // the save that has ended it has failed, so it is not evicted
	snapshots map[string]uint32 // its mode in each snapshot that has it

	backupSnapshots map[string]uint32 // the same for the snapshots that have it under the name of its backup
}

func describeBytes(data []byte) string {
	return fmt.Sprintf("%d bytes #%08x", len(data), crc32.ChecksumIEEE(data))
}

func (d *contentDraft) String() string { return describeBytes(d.data) }

// datedBy reports whether t may be shown as the time of the save. If the mtime was set back, only the ctime tells of
// that time, and a change of the mode or the links moves it.
func (d *contentDraft) datedBy(t time.Time) bool {
	setBack := d.restored || !d.explicitMtime.IsZero()
	touched := slices.ContainsFunc(d.touched, func(span timeSpan) bool { return span.contains(t) })
	return d.saved.contains(t) || d.explicitMtime.Equal(t) || (setBack && touched)
}

// trackedFile is a path with all that it ever contained.
type trackedFile struct {
	path        string
	owner       uint32
	private     bool // only its owner may enter its directory
	pathCreated time.Time
	created     time.Time // its present file
	drafts      []*contentDraft

	readOnly bool // only its owner may change its directory
	shared   bool // it lies in a shared folder

	backup *contentDraft // is beside it under another name
}

func (f *trackedFile) modeOfNextSave() uint32 {
	switch {
	case f.currentDraft() != nil:
		return f.currentDraft().mode
	case f.shared:
		return NewFileMode | 0o060
	}
	return NewFileMode
}

// currentDraft returns nil if the file is gone.
func (f *trackedFile) currentDraft() *contentDraft {
	if n := len(f.drafts); n > 0 && f.drafts[n-1].endKind == notEnded {
		return f.drafts[n-1]
	}
	return nil
}

// endDraft ends the present draft.
func (f *trackedFile) endDraft(kind draftEnd, during timeSpan) {
	d := f.currentDraft()
	d.endKind = kind
	d.ended = during
	if kind == movedAside {
		f.endBackup(during)
		f.backup = d
		return
	}

	d.inTrash = kind != changedInPlace && kind != swappedOut && (kind != truncated || len(d.data) > 0)
	since := d.saved.to
	if kind == unlinked {
		since = f.pathCreated
	}

	switch {
	case !d.inTrash:
	case (kind == unlinked || kind == renamedOver) && during.from.Sub(f.created) < instantAge:
	case kind == restoredOver || during.from.Sub(since) >= settledAge:
		d.keptUntil = during.from.Add(fullRetention)
	default:
		d.keptUntil = during.from.Add(briefRetention)
	}
}

// endBackup follows the removal of the file's backup. Its time in the trash counts from now.
func (f *trackedFile) endBackup(during timeSpan) {
	d := f.backup
	if d == nil {
		return
	}

	f.backup = nil
	d.inTrash = true
	switch age := during.from.Sub(d.saved.to); {
	case age >= settledAge:
		d.keptUntil = during.from.Add(fullRetention)
	case age >= instantAge:
		d.keptUntil = during.from.Add(briefRetention)
	}
}

// save gives the file a new draft.
func (f *trackedFile) save(d *contentDraft, kind draftEnd) {
	if f.currentDraft() == nil {
		f.pathCreated, f.created = d.saved.to, d.saved.to
	} else {
		f.endDraft(kind, d.saved)
	}
	if kind == renamedOver || kind == movedAside {
		f.created = d.saved.to
	}
	d.snapshots = map[string]uint32{}
	d.backupSnapshots = map[string]uint32{}
	f.drafts = append(f.drafts, d)
}

// allowEviction withdraws the promises for the drafts that have ended in these ways.
func (f *trackedFile) allowEviction(kinds ...draftEnd) {
	for _, d := range f.drafts {
		if slices.Contains(kinds, d.endKind) && !d.fallback {
			d.keptUntil = time.Time{}
		}
	}
}

// endFallbacks follows a change that makes the texts before failed saves ordinary versions.
func (f *trackedFile) endFallbacks() {
	for _, d := range f.drafts {
		d.fallback = false
	}
}

func (f *trackedFile) forgetTrash() {
	for _, d := range f.drafts {
		d.inTrash = false
		d.keptUntil = time.Time{}
	}
}

func (f *trackedFile) allows(uid, mode uint32) bool {
	return uid == 0 || uid == f.owner || (!f.private && mode&0o004 != 0)
}

func (f *trackedFile) allowsNow(uid uint32) bool {
	return f.currentDraft() == nil || f.allows(uid, f.currentDraft().mode)
}

func (f *trackedFile) snapshotShows(uid uint32, d *contentDraft) bool {
	return f.allowsAny(uid, d.snapshots)
}

func (f *trackedFile) allowsAny(uid uint32, modes map[string]uint32) bool {
	for _, mode := range modes {
		if f.allows(uid, mode) {
			return true
		}
	}
	return false
}

func (f *trackedFile) trashMustShow(uid uint32, d *contentDraft) bool {
	if !f.reachesTrash(uid) {
		return false
	}
	for _, later := range f.drafts[slices.Index(f.drafts, d):] {
		stillExists := later.endKind == unlinked || later.endKind == movedAside // at least in the trash
		if stillExists && !f.allows(uid, later.mode) {
			return false
		}
	}
	return len(d.data) > 0 && time.Now().Before(d.keptUntil) && f.allows(uid, d.mode) && f.allowsNow(uid)
}

func (f *trackedFile) mustShow(uid uint32, d *contentDraft) bool {
	inSnapshot := len(d.data) > 0 && f.snapshotShows(uid, d) && f.allowsNow(uid) && !f.wasDeletedClosed(uid, d)
	return f.trashMustShow(uid, d) || inSnapshot
}

// wasDeletedClosed reports whether the file of a draft, or a successor, was closed to a user when it lost its name.
func (f *trackedFile) wasDeletedClosed(uid uint32, d *contentDraft) bool {
	return slices.ContainsFunc(f.drafts[slices.Index(f.drafts, d):], func(later *contentDraft) bool {
		keptInode := later.endKind == notEnded || later.endKind == truncated || later.endKind == changedInPlace
		return !keptInode && !f.allows(uid, later.mode)
	})
}

func (f *trackedFile) mayShow(uid uint32, d *contentDraft) bool {
	inTrash := d.inTrash && f.reachesTrash(uid) && f.allows(uid, d.mode) && (d.endKind == unlinked || f.allowsNow(uid))
	inTree := (d == f.backup || d.endKind == swappedOut) && f.allows(uid, d.mode) // under another name
	inSnapshot := f.snapshotShows(uid, d) || f.allowsAny(uid, d.backupSnapshots)
	return d.endKind != notEnded && (inTrash || inTree || inSnapshot)
}

// everShowed reports whether the mode of a file with these bytes has let a user read them.
func (f *trackedFile) everShowed(uid uint32, data []byte) bool {
	shows := func(d *contentDraft) bool { return f.allows(uid, d.mode) || f.snapshotShows(uid, d) }
	return slices.ContainsFunc(f.draftsWith(data), shows)
}

// draftsWith returns the drafts that have these bytes.
func (f *trackedFile) draftsWith(data []byte) []*contentDraft {
	return slices.DeleteFunc(slices.Clone(f.drafts), func(d *contentDraft) bool { return !bytes.Equal(d.data, data) })
}

// draftAt returns the draft of a moment between two programs, or nil. equivalent adds the drafts that differ from it
// only by writes in place. These make no version, so a restore cannot always tell the drafts apart.
func (f *trackedFile) draftAt(t time.Time) (exact *contentDraft, equivalent []*contentDraft) {
	i := slices.IndexFunc(f.drafts, func(d *contentDraft) bool {
		return d.saved.to.Before(t) && (d.endKind == notEnded || d.ended.from.After(t))
	})
	if i < 0 {
		return nil, nil
	}

	first := i
	last := i
	for first > 0 && f.drafts[first-1].endKind == changedInPlace {
		first--
	}
	for f.drafts[last].endKind == changedInPlace {
		last++
	}
	return f.drafts[i], f.drafts[first : last+1]
}

// lastSnapshotted returns the newest draft that had ended by t and that a snapshot has, or nil.
func (f *trackedFile) lastSnapshotted(t time.Time) (last *contentDraft) {
	for _, d := range f.drafts {
		if len(d.snapshots) > 0 && d.endKind != notEnded && d.ended.from.Before(t) {
			last = d
		}
	}
	return last
}
