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
	briefly  = 10 * time.Minute
	fullTime = 7 * 24 * time.Hour
	settled  = time.Minute            // contents of this age get the full time
	instant  = 100 * time.Millisecond // a younger file that its writer removes need not be kept
)

// period is the time of a program's calls.
type period struct{ from, to time.Time }

// has allows for the nanoseconds by which the drive tells changes of the same instant apart.
func (p period) has(t time.Time) bool { return !t.Before(p.from) && t.Sub(p.to) < time.Microsecond }

// fate says how contents have ended.
type fate int

const (
	stillThere fate = iota
	changedInPlace
	truncated
	renamedOver
	unlinked
	restoredOver
	movedAside // it is a version once its backup is removed
	swappedOut // it stays under another name, and an older file takes its path
)

// allFates are those that lead into the trash.
var allFates = []fate{truncated, renamedOver, unlinked, restoredOver, movedAside}

// draft is the contents of a paper between two changes.
type draft struct {
	data     []byte
	mode     uint32
	saved    period
	stamp    time.Time // an mtime that the program has set
	restored bool      // it repeats an earlier draft
	touched  []period  // changes of its attributes or its links

	fate      fate
	ended     period
	inTrash   bool              // it may be there
	promised  time.Time         // it must be there until then
	fallback  bool              // the save that has ended it has failed, so it does not give way
	snapshots map[string]uint32 // its mode in each snapshot that has it
}

func sketch(data []byte) string {
	return fmt.Sprintf("%d bytes #%08x", len(data), crc32.ChecksumIEEE(data))
}

func (d *draft) String() string { return sketch(d.data) }

// datedBy reports whether t may be shown as the time of the save. If the mtime was set back, only the ctime tells of
// that time, and a change of the mode or the links moves it.
func (d *draft) datedBy(t time.Time) bool {
	setBack := d.restored || !d.stamp.IsZero()
	touched := slices.ContainsFunc(d.touched, func(p period) bool { return p.has(t) })
	return d.saved.has(t) || d.stamp.Equal(t) || (setBack && touched)
}

// paper is a path with all that it ever contained.
type paper struct {
	path    string
	owner   uint32
	private bool // only its owner may enter its directory
	born    time.Time
	created time.Time // its present file
	drafts  []*draft

	readOnly bool // only its owner may change its directory
	shared   bool // it lies in a shared folder

	backup *draft // is beside it under another name
}

func (p *paper) modeOfNextSave() uint32 {
	switch {
	case p.present() != nil:
		return p.present().mode
	case p.shared:
		return NewMode | 0o060
	}
	return NewMode
}

// present returns nil if the paper is gone.
func (p *paper) present() *draft {
	if n := len(p.drafts); n > 0 && p.drafts[n-1].fate == stillThere {
		return p.drafts[n-1]
	}
	return nil
}

// end ends the present draft.
func (p *paper) end(how fate, during period) {
	d := p.present()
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
	case (how == unlinked || how == renamedOver) && during.from.Sub(p.created) < instant:
	case how == restoredOver || during.from.Sub(since) >= settled:
		d.promised = during.from.Add(fullTime)
	default:
		d.promised = during.from.Add(briefly)
	}
}

// endBackup follows the removal of the paper's backup. Its time in the trash counts from now.
func (p *paper) endBackup(during period) {
	d := p.backup
	if d == nil {
		return
	}

	p.backup = nil
	d.inTrash = true
	switch age := during.from.Sub(d.saved.to); {
	case age >= settled:
		d.promised = during.from.Add(fullTime)
	case age >= instant:
		d.promised = during.from.Add(briefly)
	}
}

// save gives the paper a new draft.
func (p *paper) save(d *draft, how fate) {
	if p.present() == nil {
		p.born, p.created = d.saved.to, d.saved.to
	} else {
		p.end(how, d.saved)
	}
	if how == renamedOver || how == movedAside {
		p.created = d.saved.to
	}
	d.snapshots = map[string]uint32{}
	p.drafts = append(p.drafts, d)
}

// giveWay withdraws the promises for the drafts with these fates.
func (p *paper) giveWay(fates ...fate) {
	for _, d := range p.drafts {
		if slices.Contains(fates, d.fate) && !d.fallback {
			d.promised = time.Time{}
		}
	}
}

// endFallbacks follows a change that makes the texts before failed saves ordinary versions.
func (p *paper) endFallbacks() {
	for _, d := range p.drafts {
		d.fallback = false
	}
}

func (p *paper) forgetTrash() {
	for _, d := range p.drafts {
		d.inTrash = false
		d.promised = time.Time{}
	}
}

func (p *paper) allows(uid, mode uint32) bool {
	return uid == 0 || uid == p.owner || (!p.private && mode&0o004 != 0)
}

func (p *paper) allowsNow(uid uint32) bool {
	return p.present() == nil || p.allows(uid, p.present().mode)
}

func (p *paper) snapshotShows(uid uint32, d *draft) bool {
	for _, mode := range d.snapshots {
		if p.allows(uid, mode) {
			return true
		}
	}
	return false
}

func (p *paper) trashMustShow(uid uint32, d *draft) bool {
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

func (p *paper) mustShow(uid uint32, d *draft) bool {
	return p.trashMustShow(uid, d) || (len(d.data) > 0 && p.snapshotShows(uid, d) && p.allowsNow(uid))
}

func (p *paper) mayShow(uid uint32, d *draft) bool {
	inTrash := d.inTrash && p.reachesTrash(uid) && p.allows(uid, d.mode) && (d.fate == unlinked || p.allowsNow(uid))
	return d.fate != stillThere && (inTrash || p.snapshotShows(uid, d))
}

// everShowed reports whether the mode of a file with these bytes has let a user read them.
func (p *paper) everShowed(uid uint32, data []byte) bool {
	shows := func(d *draft) bool { return p.allows(uid, d.mode) || p.snapshotShows(uid, d) }
	return slices.ContainsFunc(p.with(data), shows)
}

// with returns the drafts that have these bytes.
func (p *paper) with(data []byte) []*draft {
	return slices.DeleteFunc(slices.Clone(p.drafts), func(d *draft) bool { return !bytes.Equal(d.data, data) })
}

// at returns the draft of a moment between two programs, or nil. alike adds the drafts that only writes in place
// separate from it: they make no version, so a restore cannot always tell them apart.
func (p *paper) at(t time.Time) (exact *draft, alike []*draft) {
	i := slices.IndexFunc(p.drafts, func(d *draft) bool {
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
func (p *paper) lastSnapshotted(t time.Time) (last *draft) {
	for _, d := range p.drafts {
		if len(d.snapshots) > 0 && d.fate != stillThere && d.ended.from.Before(t) {
			last = d
		}
	}
	return last
}
