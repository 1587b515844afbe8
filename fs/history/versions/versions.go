// Package versions finds the earlier contents of files in the trash and in snapshots, and brings them back.
//
//	FileHistory  the past of paths as one user sees it in one state: lists, and plans of restores
//	Restorer     carries out a plan
//
// The package stores nothing, and works on every drive that has a trash. DESIGN.md gives the reasons.
package versions

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/fs/acl"
	"dfs/fs/history/snapshot"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// FileHistory answers one question. Paths are clean and absolute, and no symbolic link is followed.
type FileHistory struct {
	View      *meta.StateView
	Who       acl.Subject      // the UID 0 has all rights
	GID       uint32           // of the user's new files
	Snapshots []SnapshotAtPath // that the user can reach, the oldest first
	Within    string           // a file also has its versions from other paths below this directory

	// Read returns bytes of a file. Only plans need it.
	Read func(ctx context.Context, file meta.Inode, off, size int64) ([]byte, error)

	trashView *trash.UserView
	// by the path of their directory and by name, the oldest first
	tenuresByPath      map[string]map[string][]pathTenure
	indexAtRestoreTime func() (uint64, error) // logIndexAt the time that loadTrash was given; nil before
	past               *trash.Past            // gives paths their occupants; nil unless a restore asks for a time
	restoreTime        meta.Time              // of past
	snapshotPaths      *meta.SnapshotPaths
	ctx                context.Context // of the question; it ends the walks along paths
}

// SnapshotAtPath is a snapshot under one of the paths of its directory.
type SnapshotAtPath struct {
	meta.Snapshot
	Top string
}

// Version is an inode that had a path: in the trash, in a snapshot, or now.
type Version struct {
	meta.Inode
	Entry    *trash.PathEntry
	Snapshot *SnapshotAtPath
	Replaced meta.Time // of an entry: when it lost the path

	dir     meta.Ino // in which it lay
	touched bool     // it was changed after the time of a restore, perhaps by a rename
	lasted  bool     // it is in an earlier snapshot, and the same save has outlasted that time
}

// ID returns the ID of its entry or its snapshot, or "" for the present file.
func (v Version) ID() string {
	switch {
	case v.Entry != nil:
		return trash.ID(v.Entry.Key)
	case v.Snapshot != nil:
		return snapshot.ID(v.Snapshot.Snapshot)
	}
	return ""
}

// RemoverOf returns who has replaced or removed a version that h has found. It returns nil unless that is an entry of
// the trash which the user may restore.
func (h *FileHistory) RemoverOf(ctx context.Context, v Version) (*meta.Remover, error) {
	if v.Entry == nil {
		return nil, nil
	}
	return h.trashView.RemoverOf(ctx, *v.Entry)
}

// mtimeSlack allows for clients that send rounded times.
const mtimeSlack = meta.Time(2 * time.Second)

// Saved returns when the contents were written. That is the mtime, unless a program such as cp -p has set one that lies
// outside the file's life.
func (v Version) Saved() meta.Time {
	overwritten := v.Entry != nil && v.Entry.Origin.Kind == meta.Overwritten
	switch {
	case v.writtenBetween(v.Btime-mtimeSlack, v.Ctime+mtimeSlack):
		return v.Mtime
	case v.DataTime != 0:
		return v.DataTime
	case overwritten || (v.TruncGen > 0 && v.Entry == nil):
		return v.Ctime
	case v.TruncGen > 0: // its ctime is that of its removal, and its birth that of an earlier save
		return v.Mtime
	}
	return v.ContentsBegan()
}

// pathHistory is all that is known of one path. An inode with the number 0 is absent.
type pathHistory struct {
	path       string
	current    Version
	trashed    []Version // by the trash, the oldest first
	snapshots  []Version // one for each snapshot that covers the path, the oldest first
	alternates []Version // the other one, where a snapshot has two; see followMovedDir
	then       *occupant // nil unless the occupant of its directory is known
}

// all returns the inodes of p, the present one first.
func (p pathHistory) all() []Version {
	all := slices.Concat([]Version{p.current}, p.trashed, p.snapshots)
	if p.then != nil && p.then.Ino != p.current.Ino {
		all = append(all, p.then.now)
	}
	return slices.DeleteFunc(all, func(v Version) bool { return v.Ino == 0 })
}

// hadType reports whether the path has or had an inode of this type.
func (p pathHistory) hadType(t meta.InodeType) bool {
	wasThen := p.isRecorded() && p.then.Type == t
	return wasThen || slices.ContainsFunc(p.all(), func(v Version) bool { return v.Type == t })
}

// isDocumentOf reports whether an entry is a version of the present file.
func (p *pathHistory) isDocumentOf(e meta.TrashEntry) bool {
	return p.current.Type == meta.File && e.Document == p.current.Document()
}

// openTrash sets trashView, so that a question reads the trash only once.
func (h *FileHistory) openTrash(ctx context.Context) (err error) {
	if h.trashView == nil {
		h.trashView, err = trash.Open(ctx, h.View, h.Who)
	}
	return err
}

// loadTrash reads the entries of the trash at a path, below it and on the way to it, and returns its history. Of the
// entries up to the given time, it keeps only the last of each name.
func (h *FileHistory) loadTrash(ctx context.Context, filePath string, since meta.Time) (_ pathHistory, err error) {
	if err := h.openTrash(ctx); err != nil {
		return pathHistory{}, err
	}
	p, err := h.historyOf(filePath)
	if err != nil {
		return p, err
	}

	h.indexAtRestoreTime = sync.OnceValues(func() (uint64, error) { return h.logIndexAt(ctx, since) })
	focus := trash.Focus{Path: p.path, IsVersion: p.isDocumentOf}
	err = h.trashView.EachNear(ctx, h.Within, focus, func(it trash.PathEntry) error {
		return h.addEntry(&p, it, since)
	})
	if err != nil {
		return pathHistory{}, err
	}
	return h.historyOf(filePath)
}

// addEntry keeps an entry if it concerns p.
func (h *FileHistory) addEntry(p *pathHistory, entry trash.PathEntry, since meta.Time) error {
	tenures, err := h.tenuresOf(p, entry)
	for _, t := range tenures {
		dir := path.Dir(t.path)
		name := path.Base(t.path)
		if h.tenuresByPath == nil {
			h.tenuresByPath = map[string]map[string][]pathTenure{}
		}
		if h.tenuresByPath[dir] == nil {
			h.tenuresByPath[dir] = map[string][]pathTenure{}
		}
		h.tenuresByPath[dir][name] = insertTenure(h.tenuresByPath[dir][name], t, since)
	}
	return err
}

func isSlash(r rune) bool { return r == '/' }

// historyOf walks from the root to a path.
func (h *FileHistory) historyOf(filePath string) (pathHistory, error) {
	return h.walk(filePath, func(pathHistory) {})
}

// walk is historyOf, and shows each step below the root to visit.
func (h *FileHistory) walk(filePath string, visit func(pathHistory)) (p pathHistory, err error) {
	p.path = "/"
	p.current.Inode, err = h.View.Stat(meta.Root)
	if err != nil {
		return p, err
	}
	if err := h.addSnapshotsOf(&p); err != nil {
		return p, err
	}
	if h.past != nil {
		p.then = &occupant{Occupant: trash.OccupiedBy(p.current.Inode), now: p.current}
		p.then.Inode = p.current.Inode
	}

	for name := range strings.FieldsFuncSeq(filePath, isSlash) {
		if p.current.Type == meta.Dir {
			if err := h.requireRights(p.current.Inode, acl.MaySearch, p.path); err != nil {
				return p, err
			}
		}
		dir := p
		if p, err = h.child(dir, name); err != nil {
			return p, err
		}
		if p.current.Ino.InSnapshot() {
			return p, fault.Advise(fault.New("versions", fault.ReadOnly, "%q lies in a snapshot", filePath),
				"the same command with the path of the present file")
		}
		if err := h.followIfVacant(dir, &p); err != nil {
			return p, err
		}
		visit(p)
	}
	return p, nil
}

// child returns the history of a name in a directory.
func (h *FileHistory) child(dir pathHistory, name string) (p pathHistory, err error) {
	if h.ctx != nil && h.ctx.Err() != nil {
		return p, fault.WrapKind("versions", fault.KindOfContext(h.ctx), h.ctx.Err())
	}

	p.path = path.Join(dir.path, name)
	p.current, err = h.lookup(dir.current, name)
	if err != nil {
		return p, err
	}

	for _, snapshotDir := range dir.snapshots {
		// It says nothing about the files there.
		if p.current.Type == meta.Dir && snapshotDir.Snapshot.Omits(p.current.Ino) {
			continue
		}
		v, err := h.lookupInSnapshot(dir, snapshotDir, name)
		if err != nil {
			return p, err
		}
		p.snapshots = append(p.snapshots, v)
	}

	for _, t := range h.tenuresByPath[dir.path][name] {
		file, err := h.View.Stat(t.Ino)
		if err != nil {
			return p, err
		}
		p.trashed = append(p.trashed, Version{Inode: file, Entry: &t.PathEntry, Replaced: t.replacedAt, dir: t.Dir})
	}

	if err := h.dateBackups(dir, &p); err != nil {
		return p, err
	}
	if err := h.addSnapshotsOf(&p); err != nil {
		return p, err
	}
	p.then, err = h.findOccupant(dir, p)
	return p, err
}

// lookup finds nothing in a directory that the user may not search.
func (h *FileHistory) lookup(dir Version, name string) (v Version, err error) {
	v = Version{Snapshot: dir.Snapshot, dir: dir.Ino}
	if dir.Type != meta.Dir {
		return v, nil
	}
	if ok, err := h.hasRights(dir.Inode, acl.MaySearch); !ok {
		return v, err
	}
	found, err := h.View.Lookup(dir.Ino, name)
	if errors.Is(err, fault.NotExist) {
		return v, nil
	}
	v.Inode = found
	return v, err
}

// addSnapshotsOf adds the snapshots that were taken of p itself, or have its directory elsewhere.
func (h *FileHistory) addSnapshotsOf(p *pathHistory) error {
	for i := range h.Snapshots {
		s := &h.Snapshots[i]
		if s.Top != p.path {
			continue
		}
		top, err := h.View.Stat(s.Root())
		if err != nil {
			return err
		}
		p.snapshots = append(p.snapshots, Version{Inode: top, Snapshot: s})
	}

	if err := h.followMovedDir(p); err != nil {
		return err
	}
	slices.SortStableFunc(p.snapshots, func(a, b Version) int {
		return cmp.Compare(a.Snapshot.Number, b.Snapshot.Number)
	})
	return nil
}
