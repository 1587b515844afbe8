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
func (p timeSpan) contains(t time.Time) bool {
	return !t.Before(p.from) && t.Sub(p.to) < time.Microsecond
}

// draftEnd says how contents have ended.
type draftEnd int

const (
	stillThere draftEnd = iota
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
	data     []byte
	mode     uint32
	saved    timeSpan
	stamp    time.Time  // an mtime that the program has set
	restored bool       // it repeats an earlier draft
	touched  []timeSpan // changes of its attributes or its links

	fate      draftEnd
	ended     timeSpan
	inTrash   bool              // it may be there
	promised  time.Time         // it must be there until then
	fallback  bool              // the save that has ended it has failed, so it does not give way
	snapshots map[string]uint32 // its mode in each snapshot that has it
}

func describeBytes(data []byte) string {
	return fmt.Sprintf("%d bytes #%08x", len(data), crc32.ChecksumIEEE(data))
}

func (d *contentDraft) String() string { return describeBytes(d.data) }

// datedBy reports whether t may be shown as the time of the save. If the mtime was set back, only the ctime tells of
// that time, and a change of the mode or the links moves it.
func (d *contentDraft) datedBy(t time.Time) bool {
	setBack := d.restored || !d.stamp.IsZero()
	touched := slices.ContainsFunc(d.touched, func(p timeSpan) bool { return p.contains(t) })
	return d.saved.contains(t) || d.stamp.Equal(t) || (setBack && touched)
}

// trackedFile is a path with all that it ever contained.
type trackedFile struct {
	path    string
	owner   uint32
	private bool // only its owner may enter its directory
	born    time.Time
	created time.Time // its present file
	drafts  []*contentDraft

	readOnly bool // only its owner may change its directory
	shared   bool // it lies in a shared folder

	backup *contentDraft // is beside it under another name
}

func (p *trackedFile) modeOfNextSave() uint32 {
	switch {
	case p.currentDraft() != nil:
		return p.currentDraft().mode
	case p.shared:
		return NewMode | 0o060
	}
	return NewMode
}

// currentDraft returns nil if the file is gone.
func (p *trackedFile) currentDraft() *contentDraft {
	if n := len(p.drafts); n > 0 && p.drafts[n-1].fate == stillThere {
		return p.drafts[n-1]
	}
	return nil
}

// endDraft ends the present draft.
func (p *trackedFile) endDraft(how draftEnd, during timeSpan) {
	d := p.currentDraft()
	d.fate = how
	d.ended = during
	if how == movedAside {
		p.endBackup(during)
		p.backup = d
		return
	}

	d.inTrash = how != changedInPlace && how != swappedOut && (how != truncated || len(d.data) > 0)
	since := d.saved.to
	if how == unlinked {
		since = p.born
	}

	switch {
	case !d.inTrash:
	case (how == unlinked || how == renamedOver) && during.from.Sub(p.created) < instantAge:
	case how == restoredOver || during.from.Sub(since) >= settledAge:
		d.promised = during.from.Add(fullRetention)
	default:
		d.promised = during.from.Add(briefRetention)
	}
}

// endBackup follows the removal of the file's backup. Its time in the trash counts from now.
func (p *trackedFile) endBackup(during timeSpan) {
	d := p.backup
	if d == nil {
		return
	}

	p.backup = nil
	d.inTrash = true
	switch age := during.from.Sub(d.saved.to); {
	case age >= settledAge:
		d.promised = during.from.Add(fullRetention)
	case age >= instantAge:
		d.promised = during.from.Add(briefRetention)
	}
}

// save gives the file a new draft.
func (p *trackedFile) save(d *contentDraft, how draftEnd) {
	if p.currentDraft() == nil {
		p.born, p.created = d.saved.to, d.saved.to
	} else {
		p.endDraft(how, d.saved)
	}
	if how == renamedOver || how == movedAside {
		p.created = d.saved.to
	}
	d.snapshots = map[string]uint32{}
	p.drafts = append(p.drafts, d)
}

// allowEviction withdraws the promises for the drafts that have ended in these ways.
func (p *trackedFile) allowEviction(fates ...draftEnd) {
	for _, d := range p.drafts {
		if slices.Contains(fates, d.fate) && !d.fallback {
			d.promised = time.Time{}
		}
	}
}

// endFallbacks follows a change that makes the texts before failed saves ordinary versions.
func (p *trackedFile) endFallbacks() {
	for _, d := range p.drafts {
		d.fallback = false
	}
}

func (p *trackedFile) forgetTrash() {
	for _, d := range p.drafts {
		d.inTrash = false
		d.promised = time.Time{}
	}
}

func (p *trackedFile) allows(uid, mode uint32) bool {
	return uid == 0 || uid == p.owner || (!p.private && mode&0o004 != 0)
}

func (p *trackedFile) allowsNow(uid uint32) bool {
	return p.currentDraft() == nil || p.allows(uid, p.currentDraft().mode)
}

func (p *trackedFile) snapshotShows(uid uint32, d *contentDraft) bool {
	for _, mode := range d.snapshots {
		if p.allows(uid, mode) {
			return true
		}
	}
	return false
}

func (p *trackedFile) trashMustShow(uid uint32, d *contentDraft) bool {
	if !p.reachesTrash(uid) {
		return false
	}
	for _, later := range p.drafts[slices.Index(p.drafts, d):] {
		stillExists := later.fate == unlinked || later.fate == movedAside // at least in the trash
		if stillExists && !p.allows(uid, later.mode) {
			return false
		}
	}
	return len(d.data) > 0 && time.Now().Before(d.promised) && p.allows(uid, d.mode) && p.allowsNow(uid)
}

func (p *trackedFile) mustShow(uid uint32, d *contentDraft) bool {
	return p.trashMustShow(uid, d) || (len(d.data) > 0 && p.snapshotShows(uid, d) && p.allowsNow(uid))
}

func (p *trackedFile) mayShow(uid uint32, d *contentDraft) bool {
	inTrash := d.inTrash && p.reachesTrash(uid) && p.allows(uid, d.mode) && (d.fate == unlinked || p.allowsNow(uid))
	return d.fate != stillThere && (inTrash || p.snapshotShows(uid, d))
}

// everShowed reports whether the mode of a file with these bytes has let a user read them.
func (p *trackedFile) everShowed(uid uint32, data []byte) bool {
	shows := func(d *contentDraft) bool { return p.allows(uid, d.mode) || p.snapshotShows(uid, d) }
	return slices.ContainsFunc(p.draftsWith(data), shows)
}

// draftsWith returns the drafts that have these bytes.
func (p *trackedFile) draftsWith(data []byte) []*contentDraft {
	return slices.DeleteFunc(slices.Clone(p.drafts), func(d *contentDraft) bool { return !bytes.Equal(d.data, data) })
}

// draftAt returns the draft of a moment between two programs, or nil. alike adds the drafts that only writes in place
// separate from it: they make no version, so a restore cannot always tell them apart.
func (p *trackedFile) draftAt(t time.Time) (exact *contentDraft, alike []*contentDraft) {
	i := slices.IndexFunc(p.drafts, func(d *contentDraft) bool {
		return d.saved.to.Before(t) && (d.fate == stillThere || d.ended.from.After(t))
	})
	if i < 0 {
		return nil, nil
	}

	first := i
	last := i
	for first > 0 && p.drafts[first-1].fate == changedInPlace {
		first--
	}
	for p.drafts[last].fate == changedInPlace {
		last++
	}
	return p.drafts[i], p.drafts[first : last+1]
}

// lastSnapshotted returns the newest draft that had ended by t and that a snapshot has, or nil.
func (p *trackedFile) lastSnapshotted(t time.Time) (last *contentDraft) {
	for _, d := range p.drafts {
		if len(d.snapshots) > 0 && d.fate != stillThere && d.ended.from.Before(t) {
			last = d
		}
	}
	return last
}
