package versions

import (
	"path"
	"slices"

	"dfs/fs/meta"
)

// A restore follows a file, and not its name. This file finds the exception: a snapshot shows that another file had the
// name, as after "mv site site.old; mv site.new site".

// displacement is the file or directory that a path had in the last snapshot before the time of a restore. It is zero
// unless that one may have lost the path only after the time, to one that was elsewhere.
type displacement struct {
	before Version   // in that snapshot
	after  []Version // in the next snapshots, if they have the same directory or file there
	dated  bool      // it is known to have had the path at the time
}

// version returns the contents that the displaced file had at a time, or else those of the snapshot before.
func (d displacement) version(at meta.Time) Version {
	for _, v := range d.after {
		if v.Ctime <= at {
			return v
		}
	}

	v := d.before
	if !d.dated {
		v.doubt = undatedMove
	}
	return v
}

// entriesAround returns the last entry of the trash that lost the path up to a time, and the first one that lost it
// later. Versions from a file's other names do not count.
func (p pathHistory) entriesAround(at meta.Time) (last, next Version) {
	for _, v := range p.trashed {
		switch {
		case v.Entry.Path != p.path:
		case v.Replaced > at:
			return last, v
		default:
			last = v
		}
	}
	return last, next
}

// folderReplacedFileAfter reports whether p is a folder now, while a snapshot or the trash shows that a file may have
// had the path at a time.
func (p pathHistory) folderReplacedFileAfter(at meta.Time) bool {
	former := p.displaced.before
	if former.Ino == 0 {
		_, former = p.entriesAround(at)
	}
	return p.current.Type == meta.Dir && former.Ino != 0 && former.Type != meta.Dir && former.Btime <= at
}

// findDisplaced returns the displacement of p, which lies in dir. The snapshots of p must not follow its moves yet.
func (h *FileHistory) findDisplaced(dir, p pathHistory) (d displacement, _ error) {
	if h.restoreTime == 0 {
		return d, nil
	}
	if old := dir.displaced.before; old.Ino != 0 {
		inOldDir := func(v Version) bool { return v.dir == meta.LiveIno(old.Ino) }
		if !slices.ContainsFunc(p.trashed, inOldDir) { // otherwise the trash knows more
			return h.lookupDisplaced(dir.displaced, p)
		}
	}

	atPath := slices.DeleteFunc(slices.Clone(p.snapshots), func(v Version) bool {
		return v.isTop() && v.Snapshot.Path != p.path // it was taken under another name
	})
	for _, v := range atPath {
		isNewer := d.before.Snapshot == nil || v.Snapshot.Number > d.before.Snapshot.Number
		if isNewer && v.Snapshot.Time <= h.restoreTime {
			d.before = v
		}
	}
	if d.before.Ino == 0 || meta.LiveIno(d.before.Ino) == p.current.Ino {
		return displacement{}, nil
	}

	moved, err := h.liveInode(d.before)
	if err != nil {
		return d, err
	}
	if lasted, err := h.mayHaveLasted(p, d.before, moved); err != nil || !lasted {
		return displacement{}, err
	}

	for _, v := range atPath {
		if v.Snapshot.Time > h.restoreTime && meta.LiveIno(v.Ino) == meta.LiveIno(d.before.Ino) {
			d.after = append(d.after, v)
		}
	}
	name := meta.NameInDir{Dir: meta.LiveIno(d.before.dir), Name: path.Base(p.path)}
	d.dated = len(d.after) > 0 || (moved.Aside.Former == name && moved.Aside.Until > h.restoreTime)
	return d, nil
}

// isTop reports whether v is the directory of which its snapshot was taken.
func (v Version) isTop() bool { return v.Snapshot != nil && v.Ino == v.Snapshot.Root() }

// lookupDisplaced returns the displacement of p, which lies in a displaced directory.
func (h *FileHistory) lookupDisplaced(dir displacement, p pathHistory) (d displacement, err error) {
	name := path.Base(p.path)
	d.before, err = h.lookup(dir.before, name)
	if err != nil || d.before.Ino == 0 || meta.LiveIno(d.before.Ino) == p.current.Ino {
		return displacement{}, err
	}

	for _, laterDir := range dir.after {
		v, err := h.lookup(laterDir, name)
		if err != nil {
			return d, err
		}
		if v.Ino != 0 {
			d.after = append(d.after, v)
		}
		d.dated = d.dated || meta.LiveIno(v.Ino) == meta.LiveIno(d.before.Ino)
	}
	return d, nil
}

// mayHaveLasted reports whether old, which a snapshot has at p, may have kept that path until the time of the restore,
// while its successor was elsewhere. moved is the present state of old.
func (h *FileHistory) mayHaveLasted(p pathHistory, old Version, moved meta.Inode) (bool, error) {
	at := h.restoreTime
	last, next := p.entriesAround(at)
	if next.Ino != 0 && next.Btime == old.Btime { // the trash has a file itself, but may lack those of a directory
		return old.Type == meta.Dir, nil
	}

	successor := p.current
	if next.Ino != 0 && next.Btime != successor.Btime {
		successor = next
	}
	if !successor.mayHaveBeenElsewhere(old, moved, at) {
		return false, nil
	}
	if !old.isTop() && meta.LiveIno(old.dir) != successor.dir { // their directories have decided that
		return false, nil
	}

	if placed, err := h.hadPathBy(p, successor, next, old); err != nil || placed {
		return false, err
	}

	if last.Ino != 0 && last.Replaced > old.Snapshot.Time {
		if last.Entry.Successor == 0 || last.Entry.Successor == successor.Ino {
			return false, nil
		}

		// A save by a rename has ended old. Its result may have kept the path, but a younger file may be that result.
		if last.Entry.Origin.Kind != meta.Overwritten {
			return successor.Entry == nil && successor.Btime <= old.Snapshot.Time, nil
		}
	}

	if moved.Ino == 0 {
		return true, nil
	}
	left, err := h.hadLeftBy(old, moved, successor)
	return !left, err
}

// mayHaveBeenElsewhere reports whether v, which has the path of old now, can have come there by a move. A file that is
// younger than the snapshot is usually a later save of old, so it counts only if old was moved away. A younger
// directory usually has had the path since its birth, so it counts only if it was born or moved after the time.
func (v Version) mayHaveBeenElsewhere(old Version, moved meta.Inode, at meta.Time) bool {
	switch {
	case v.Ino == 0 || v.Btime == old.Btime: // saves on Windows pass the birth on
		return false
	case v.Entry == nil && v.Btime <= old.Snapshot.Time:
		return true
	case moved.Ino == 0:
		return false
	case v.Type == meta.Dir && max(v.Btime, v.MovedAt) > at:
		return true
	}
	return v.Btime <= old.Snapshot.Time || (v.Btime <= at && v.WasMoved())
}

// hadPathBy reports whether the successor of old is known to have had its path at the time of the restore. next is the
// first entry of the trash after that time.
func (h *FileHistory) hadPathBy(p pathHistory, successor, next, old Version) (bool, error) {
	at := h.restoreTime
	if arrived := successor.Aside.Arrived; old.Snapshot.Time < arrived && arrived <= at {
		return true, nil
	}

	if old.isTop() { // no snapshot tells of the directories above it
		return h.unmovedSince(successor.Inode, meta.LiveIno(old.Ino), at)
	}

	if old.Snapshot.Time < successor.MovedAt && successor.MovedAt <= at {
		return true, nil
	}

	// A rename changes the ctimes of the inode and of its directory.
	for _, v := range slices.Concat([]Version{successor, next}, p.snapshots) {
		if v.Btime != successor.Btime || meta.LiveIno(v.dir) != successor.dir || v.lastSeen() <= at {
			continue
		}
		dir, err := h.View.Stat(v.dir)
		if err != nil || v.Ctime <= at || dir.Ctime <= at {
			return err == nil, err
		}
	}
	return false, nil
}

// hadLeftBy reports whether old is known to have lost its path by the time of the restore.
func (h *FileHistory) hadLeftBy(old Version, moved meta.Inode, successor Version) (bool, error) {
	if old.isTop() {
		return h.unmovedSince(moved, successor.Ino, h.restoreTime)
	}
	return moved.Ctime <= h.restoreTime || movedBetween(moved, old.Snapshot.Time, h.restoreTime), nil
}

// unmovedSince reports whether ctimes show that neither a directory nor those above it were moved after a time. It
// stops at the first one that also lies above the directory other.
func (h *FileHistory) unmovedSince(dir meta.Inode, other meta.Ino, at meta.Time) (bool, error) {
	shared, err := h.ancestorsOf(other, nil)
	if err != nil {
		return false, err
	}
	above, err := h.ancestorsOf(dir.Parent, nil)
	if err != nil || len(above) == 0 {
		return dir.Ctime <= at, err
	}

	for _, parent := range above {
		if dir.Ctime > at && parent.Ctime > at {
			return false, nil
		}
		if slices.ContainsFunc(shared, func(n meta.Inode) bool { return n.Ino == parent.Ino }) {
			break
		}
		dir = parent
	}
	return true, nil
}
