package versions

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"dfs/fs/acl"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/net/fault"
	"dfs/net/fspath"
)

// An inode keeps its number, so a snapshot shows where it was, also beyond the move records.

// lastDirectory returns the directory at p, or else the last one that was removed there, or 0.
func (p pathHistory) lastDirectory() meta.Ino {
	if p.current.Type == meta.Dir {
		return p.current.Ino
	}
	for _, v := range slices.Backward(p.trashed) {
		if v.Type == meta.Dir {
			return v.Ino
		}
	}
	return 0
}

// followMovedDir adds the snapshots that have the directory of p under another path. Such a snapshot may also have
// another directory at p. That one comes first if it was removed, because no other path leads to its versions.
func (h *FileHistory) followMovedDir(p *pathHistory) error {
	dir := p.lastDirectory()
	if dir == 0 {
		return nil
	}

	byNumber := map[uint64]int{}
	for i, v := range p.snapshots {
		byNumber[v.Snapshot.Number] = i
	}

	for n := range h.Snapshots {
		s := &h.Snapshots[n]
		i, covers := byNumber[s.Number]
		if covers && meta.LiveIno(p.snapshots[i].Ino) == dir {
			continue
		}
		v, err := h.inodeInSnapshot(s, dir)
		switch {
		case err != nil:
			return err
		case v.Ino == 0:
		case !covers:
			byNumber[s.Number] = len(p.snapshots)
			p.snapshots = append(p.snapshots, v)
		default:
			other, err := h.liveInode(p.snapshots[i])
			if err != nil {
				return err
			}
			if p.snapshots[i].Type != meta.Dir || other.Nlink > 0 {
				p.snapshots[i], v = v, p.snapshots[i]
			}
			p.alternates = append(p.alternates, v)
		}
	}
	return nil
}

// inodeInSnapshot returns an inode as s has it. It is absent unless the user may reach it by its path in s.
func (h *FileHistory) inodeInSnapshot(s *SnapshotAtPath, ino meta.Ino) (v Version, _ error) {
	if h.snapshotPaths == nil {
		h.snapshotPaths = h.View.SnapshotPaths()
	}
	relativePath, found, err := h.snapshotPaths.PathIn(s.Snapshot, ino)
	if err != nil || !found || !fspath.IsWithin(path.Join(s.Top, relativePath), h.Within) {
		return v, err
	}
	v.Snapshot = s
	v.Inode, err = h.View.Stat(s.Root())
	for name := range strings.FieldsFuncSeq(relativePath, isSlash) {
		if err == nil {
			v, err = h.lookup(v, name)
		}
	}
	return v, err
}

// lookupInSnapshot is lookup in one of dir.snapshots, and then in the followed directory that this one hides.
func (h *FileHistory) lookupInSnapshot(dir pathHistory, snapshotDir Version, name string) (Version, error) {
	v, err := h.lookup(snapshotDir, name)
	if err != nil || v.Ino != 0 {
		return v, err
	}
	for _, alternate := range dir.alternates {
		if alternate.Snapshot.Number == snapshotDir.Snapshot.Number &&
			meta.LiveIno(alternate.Ino) == dir.lastDirectory() {
			return h.lookup(alternate, name)
		}
	}
	return v, nil
}

// liveInode returns the present state of the inode of v. It is absent unless the tree or the trash has it.
func (h *FileHistory) liveInode(v Version) (none meta.Inode, _ error) {
	if v.Ino == 0 {
		return none, nil
	}
	n, err := h.View.Stat(meta.LiveIno(v.Ino))
	if errors.Is(err, fault.NotExist) || (err == nil && n.IsOrphan()) {
		return none, nil
	}
	return n, err
}

// movedDirectory returns a directory that a snapshot has at p, and that has another path in the tree or in the trash.
func (h *FileHistory) movedDirectory(p pathHistory) (none meta.Inode, _ error) {
	for _, v := range slices.Backward(slices.Concat(p.alternates, p.snapshots)) {
		if v.Type != meta.Dir || meta.LiveIno(v.Ino) == p.lastDirectory() {
			continue
		}
		n, err := h.liveInode(v)
		if err != nil {
			return none, err
		}
		if n.Ino == 0 {
			continue
		}
		if at, err := h.trashView.PathOf(n.Ino); err != nil || at != p.path {
			return n, err
		}
	}
	return none, nil
}

// MovedError says where a file or directory has gone. As an error it has the cause Moved.
type MovedError struct {
	To      string // "" if the user may not see it there
	Removed bool   // To is in the trash
}

func (m *MovedError) Unwrap() error { return Moved }

func (m *MovedError) Error() string {
	switch {
	case m.To == "":
		return Moved.Error()
	case m.Removed:
		return fmt.Sprintf("it was moved to %q, and removed there", m.To)
	}
	return fmt.Sprintf("it was moved to %q", m.To)
}

// locateMoved returns where an inode of the tree or of the trash is.
func (h *FileHistory) locateMoved(ctx context.Context, n meta.Inode) (*MovedError, error) {
	m := &MovedError{Removed: n.Nlink == 0}
	if m.Removed {
		return m, h.trashView.Each(ctx, h.Within, func(it trash.PathEntry) error {
			if it.Ino == n.Ino {
				m.To = it.Path
			}
			return nil
		})
	}

	at, err := h.View.Path(n.Ino)
	if err != nil || !fspath.IsWithin(at, h.Within) {
		return m, err
	}
	ancestors, err := h.ancestorsOf(n.FirstDir(), nil)
	for _, dir := range ancestors {
		if ok, err := h.hasRights(dir, acl.MayRead|acl.MaySearch); !ok {
			return m, err
		}
	}
	m.To = at
	return m, err
}

// noteMove names a directory that has left p after the time of the restore, or may have. movedAway says that p has no
// other one, and that the moved one needs no restore here.
func (pl *restorePlanner) noteMove(ctx context.Context, p pathHistory) (movedAway bool, _ error) {
	if p.hasMoved() && pl.To == "" {
		return false, pl.skipMoved(ctx, p)
	}
	if p.isRecorded() || pl.To != "" {
		return false, nil
	}
	n, err := pl.movedDirectory(p)
	if err != nil || n.Ino == 0 {
		return false, err
	}

	pathVacant := p.lastDirectory() == 0
	hadLeft := n.Ctime <= pl.At
	movedAway = pathVacant && (n.Nlink > 0 || hadLeft)
	parentAlsoMoved := pl.movedDirs[n.Parent]
	pl.movedDirs[n.Ino] = true
	isRequestedPath := pathVacant && fspath.IsWithin(pl.Path, p.path)
	if parentAlsoMoved || (hadLeft && !isRequestedPath) {
		return movedAway, nil
	}

	m, err := pl.locateMoved(ctx, n)
	if err != nil {
		return movedAway, err
	}
	return movedAway, pl.skip(p.path, m)
}

// explainAbsence explains why nothing is known of a path at the time of the restore.
func (pl *restorePlanner) explainAbsence(ctx context.Context, p pathHistory) error {
	dir, err := pl.historyOf(path.Dir(p.path))
	if err != nil {
		return err
	}
	if !dir.isRecorded() {
		_, err = pl.noteMove(ctx, dir)
	}
	if err != nil || len(pl.plan.Shortfalls()) > 0 {
		return err
	}
	return unknownAtTimeError(p.path)
}

func unknownAtTimeError(path string) error {
	return fault.Advise(fault.New("restore", fault.NotExist,
		"nothing is known of %q at that time; it may have been moved, or not yet created", path),
		"the same command without --at")
}
