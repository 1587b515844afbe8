package restore

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"dfs/net/fault/oserr"
)

// inPlaceRestoreDir is a present directory that stays in its place and gets the earlier entries. Each one has its own
// private directories, because a directory cannot be moved across the border of a quota.
type inPlaceRestoreDir struct {
	*openDir
	location                 dirEntry
	relPath                  string // its path from the target, with slashes
	snapshotAttrs, liveAttrs fileAttrs
	layout                   []byte   // of the earlier version
	liveNames                []string // its names at the beginning
	keepNames                map[string]bool
	subdirs                  []*inPlaceRestoreDir
	isSubdir                 bool
	hasHardLink              bool // copier.restoredByInode has one of its files

	stagingDir      *openDir // for the earlier entries; nil: none is needed
	asideDir        *openDir // for the present entries; likewise
	movedAsideNames []string // into asideDir
}

// restoreDirInPlace gives the directory to the entries and attributes of from. The directory itself stays, because
// snapshots, quotas and the working directories of programs belong to it. Nothing moves until all copies are made.
func (c *copier) restoreDirInPlace(from, to dirEntry) error {
	root := &inPlaceRestoreDir{location: to}
	defer root.closeAll()
	err := c.stageDir(root, from)
	if err == nil && !c.InPlace {
		err = c.narrowTargetDir(root, from)
	}

	if err == nil {
		err = root.moveLiveEntriesAside()
	}
	if err != nil {
		return errors.Join(err, root.undo())
	}

	c.committed = true
	return errors.Join(root.forEach(c.moveStagedEntriesIn), c.finishDir(root, nil))
}

// forEach calls fn for the subdirs, and then for this directory. It goes on after an error.
func (folder *inPlaceRestoreDir) forEach(fn func(*inPlaceRestoreDir) error) (err error) {
	for _, subdir := range folder.subdirs {
		err = errors.Join(err, subdir.forEach(fn))
	}
	return errors.Join(err, fn(folder))
}

func (folder *inPlaceRestoreDir) closeAll() {
	for _, subdir := range folder.subdirs {
		subdir.closeAll()
	}
	for _, d := range []*openDir{folder.openDir, folder.stagingDir, folder.asideDir} {
		if d != nil {
			d.Close()
		}
	}
}

// entryOf returns the name of a private directory in this one.
func (folder *inPlaceRestoreDir) entryOf(d *openDir) dirEntry {
	return dirEntry{folder.openDir, filepath.Base(d.path)}
}

func (folder *inPlaceRestoreDir) mkdirPrivate(name string) (*openDir, error) {
	d, err := dirEntry{folder.openDir, name}.mkdirPrivate()
	writable := folder.liveAttrs
	writable.mode |= 0o200
	if folder.isSubdir && errors.Is(err, fs.ErrPermission) && chmod(folder.self(), writable) == nil {
		if d, err = (dirEntry{folder.openDir, name}).mkdirPrivate(); err != nil {
			err = errors.Join(err, chmod(folder.self(), folder.liveAttrs))
		}
	}
	if err != nil {
		return nil, &fs.PathError{Op: "write to", Path: folder.path, Err: withoutPath(err)}
	}
	folder.keepNames[name] = true
	return d, nil
}

func (folder *inPlaceRestoreDir) open() (err error) {
	folder.openDir, err = folder.location.open()
	if err == nil {
		folder.liveAttrs, err = attributesOf(folder.self())
	}
	folder.keepNames = map[string]bool{}
	if err == nil {
		folder.liveNames, err = folder.names()
	}
	return folder.location.wrapError(err)
}

// stageDir does all work for dir that needs room.
func (c *copier) stageDir(dir *inPlaceRestoreDir, from dirEntry) (err error) {
	dir.snapshotAttrs, err = attributesOf(from)
	if err != nil {
		return c.readError(from, err)
	}
	src, err := from.open()
	if err != nil {
		return c.readError(from, err)
	}
	defer src.Close()

	if err := dir.open(); err != nil {
		return err
	}

	for _, name := range c.Left.collect(dir.path, dir.liveNames) {
		dir.keepNames[name] = isStagingName(name) || isMissing(dirEntry{src, name}.sysPath())
	}
	if len(dir.liveNames) > 0 && !c.InPlace {
		return dir.location.wrapError(fs.ErrExist)
	}
	if err := c.keepExcludedDirs(dir, src); err != nil {
		return err
	}

	dir.layout = layoutOf(from)
	if err := c.forEachName(src, func(name string) error {
		return c.stageEntry(dir, dirEntry{src, name})
	}); err != nil {
		return err
	}

	// A directory is needed for the present entries if any of them must go, or if a subdirectory will hand in its
	// own.
	if (dir.isSubdir && !c.Sparing) || slices.ContainsFunc(dir.liveNames, func(name string) bool {
		return !dir.keepNames[name]
	}) ||
		slices.ContainsFunc(dir.subdirs, func(in *inPlaceRestoreDir) bool { return in.asideDir != nil }) {
		dir.asideDir, err = dir.mkdirPrivate(asidePrefix + strings.ToLower(rand.Text()[:4]))
	}
	return err
}

func (c *copier) stageEntry(dir *inPlaceRestoreDir, from dirEntry) (err error) {
	if dir.keepNames[from.name] { // the snapshot has caught the stage of another restore
		return nil
	}

	to := dirEntry{dir.openDir, from.name}
	relPath := path.Join(dir.relPath, from.name)
	snapshotAttrs, liveAttrs, ok := c.statBothVersions(from, to)

	// A directory is restored in place itself if it must stay: for its settings, for an excluded one below it, or to
	// save room.
	if c.isAboveExcluded(relPath) ||
		(ok && snapshotAttrs.IsDir() && liveAttrs.IsDir() && (c.Sparing || c.isAnchored(liveAttrs))) {
		subdir := &inPlaceRestoreDir{location: to, relPath: relPath, isSubdir: true}
		dir.keepNames[to.name] = true
		err := c.stageDir(subdir, from)
		if err == nil {
			c.countFile()
		}
		if subdir.openDir == nil || (err == nil && subdir.isUntouched()) {
			subdir.closeAll()
		} else {
			dir.subdirs = append(dir.subdirs, subdir)
		}
		return err
	} else if ok && c.keepIfUnchanged(from, to, snapshotAttrs, liveAttrs) {
		dir.keepNames[to.name] = true
		dir.hasHardLink = dir.hasHardLink || snapshotAttrs.linkCount > 1
		return nil
	}

	if dir.stagingDir == nil {
		dir.stagingDir, err = dir.mkdirPrivate(newStagingName())
		if err != nil {
			return err
		}
		// For the files that are created in it.
		c.recordAttrResult("layouts", setLayout(dir.stagingDir.self(), dir.layout))
	}
	c.stagingDir = dir.stagingDir
	return c.copy(from, dirEntry{dir.stagingDir, from.name}, nil)
}

// isAnchored reports whether a present directory must stay. Where inode numbers are unknown, each one may be meant.
func (c *copier) isAnchored(a fileAttrs) bool {
	_, found := slices.BinarySearch(c.Anchored, a.ino)
	return found || (a.ino == 0 && a.IsDir())
}

// isUntouched reports whether the restore has no further use for this directory.
func (folder *inPlaceRestoreDir) isUntouched() bool {
	return folder.stagingDir == nil && folder.asideDir == nil && folder.subdirs == nil && !folder.hasHardLink &&
		folder.snapshotAttrs.equal(folder.liveAttrs) && slices.Equal(folder.layout, layoutOf(folder.self()))
}

// moveLiveEntriesAside moves the present entries of this directory and its subdirs away.
func (folder *inPlaceRestoreDir) moveLiveEntriesAside() error {
	for _, subdir := range folder.subdirs {
		if err := subdir.moveLiveEntriesAside(); err != nil {
			return err
		}
	}
	if folder.asideDir == nil {
		return nil
	}

	names, err := folder.names()
	for _, name := range names {
		if folder.keepNames[name] {
			continue
		}
		switch err := move(dirEntry{folder.openDir, name}, dirEntry{folder.asideDir, name}); {
		case err == nil:
			folder.movedAsideNames = append(folder.movedAsideNames, name)
		case !errors.Is(err, fs.ErrNotExist): // otherwise a running program has removed it
			return dirEntry{folder.openDir, name}.wrapError(err)
		}
	}
	return folder.location.wrapError(err)
}

// undo takes back stageDir and moveLiveEntriesAside.
func (folder *inPlaceRestoreDir) undo() error {
	return folder.forEach(func(s *inPlaceRestoreDir) (err error) {
		if s.asideDir == nil && s.stagingDir == nil {
			return nil
		}

		for _, name := range s.movedAsideNames {
			err = errors.Join(err, move(dirEntry{s.asideDir, name}, dirEntry{s.openDir, name}))
		}
		// Present entries must never get the name of a stage, which users are told to remove.
		if s.asideDir != nil && (!s.asideDir.isEmpty() || removeEmptyTree(s.entryOf(s.asideDir)) != nil) {
			err = errors.Join(err, fmt.Errorf("some of the present entries are in %s", s.asideDir.path))
		}
		if s.stagingDir != nil {
			err = errors.Join(err, removeStagingDir(s.entryOf(s.stagingDir), s.stagingDir))
		}

		if s.liveAttrs.mode&0o200 == 0 {
			_ = chmod(s.self(), s.liveAttrs) // only its owner can have changed it
		}
		if names, _ := s.names(); slices.Equal(names, s.liveNames) {
			_ = setTimes(s.self(), s.liveAttrs) // only its owner can
		}
		return err
	})
}

// moveStagedEntriesIn moves the entries of the stage into s. It goes on after an error, because s has lost its own
// entries.
func (c *copier) moveStagedEntriesIn(dir *inPlaceRestoreDir) (firstErr error) {
	if dir.stagingDir == nil {
		return nil
	}
	names, err := dir.stagingDir.names()
	if err != nil {
		return dir.self().wrapError(err)
	}
	for _, name := range names {
		staged := dirEntry{dir.stagingDir, name}
		target := dirEntry{dir.openDir, name}
		err := move(staged, target)
		if errors.Is(err, fs.ErrExist) { // a running program has created the name again
			var aside string
			if aside, err = swapIn(staged, target); err == nil {
				c.Displaced = append(c.Displaced, aside)
			}
		}
		firstErr = cmp.Or(firstErr, target.wrapError(err))
	}
	return firstErr
}

// finishDir joins the present entries of all directories to one tree, and gives the directories their earlier
// attributes. That tree lies beside the top if possible, and otherwise in it.
func (c *copier) finishDir(dir, parent *inPlaceRestoreDir) (err error) {
	for _, subdir := range dir.subdirs {
		err = errors.Join(err, c.finishDir(subdir, dir))
	}

	if dir.stagingDir != nil {
		err = errors.Join(err, removeStagingDir(dir.entryOf(dir.stagingDir), dir.stagingDir))
	}
	if dir.asideDir != nil && parent != nil {
		err = errors.Join(err, c.moveAsideDirToParent(dir, dirEntry{parent.asideDir, dir.location.name}))
	} else if dir.asideDir != nil {
		c.Aside = dir.asideDir.path
		if beside, err := moveAside(dir.entryOf(dir.asideDir), dir.location); err == nil {
			c.Aside = beside.path()
		}
		err = errors.Join(err, c.applyAttrs(dir.asideDir.self(), dir.liveAttrs))
	}

	c.recordAttrResult("layouts", setLayout(dir.self(), dir.layout))
	for _, x := range dir.liveAttrs.xattrs {
		if !slices.ContainsFunc(dir.snapshotAttrs.xattrs, func(y xattr) bool { return x.name == y.name }) {
			c.recordAttrResult("extended attributes", removeXattr(dir.self(), x.name))
		}
	}
	return errors.Join(err, c.applyAttrs(dir.self(), dir.snapshotAttrs))
}

// moveAsideDirToParent moves the present entries of a subdirectory to those of its parent, if they can get there.
func (c *copier) moveAsideDirToParent(dir *inPlaceRestoreDir, to dirEntry) error {
	from := dir.entryOf(dir.asideDir)
	err := move(from, to)
	if oserr.Is(err, syscall.EXDEV) && c.canLeaveQuota(dir.asideDir) {
		if crossErr := c.moveAcrossQuota(dir.asideDir, to, dir.liveAttrs); oserr.Is(crossErr, syscall.EXDEV) {
			_ = removeEmptyTree(to) // no file leaves a shared folder
		} else if crossErr == nil && removeEmptyTree(from) == nil {
			return nil
		}
	}
	if err != nil {
		c.AsideToo = append(c.AsideToo, from.path())
	}
	return c.applyAttrs(dir.asideDir.self(), dir.liveAttrs)
}

// withOpenDir calls fn with the open directory e.
func withOpenDir(e dirEntry, fn func(*openDir) error) error {
	d, err := e.open()
	if err != nil {
		return err
	}
	defer d.Close()
	return fn(d)
}

// forEachEntry calls fn for the entries of d until it fails.
func forEachEntry(d *openDir, fn func(dirEntry, fileAttrs) error) error {
	names, err := d.names()
	for i := 0; i < len(names) && err == nil; i++ {
		var a fileAttrs
		if a, err = attributesOf(dirEntry{d, names[i]}); err == nil {
			err = fn(dirEntry{d, names[i]}, a)
		}
	}
	return err
}

// canLeaveQuota reports whether a tree can leave its quota file by file. Hard links cannot, and settings would be lost.
func (c *copier) canLeaveQuota(d *openDir) bool {
	var check func(*openDir) error
	check = func(d *openDir) error {
		return forEachEntry(d, func(e dirEntry, a fileAttrs) error {
			if c.isAnchored(a) || (!a.IsDir() && a.linkCount > 1) {
				return errors.ErrUnsupported
			} else if a.IsDir() {
				return withOpenDir(e, check)
			}
			return nil
		})
	}
	return check(d) == nil
}

// moveAcrossQuota moves the files of a tree into new directories. a are the attributes for the top one.
func (c *copier) moveAcrossQuota(from *openDir, to dirEntry, a fileAttrs) error {
	dst, err := to.mkdirPrivate()
	if err != nil {
		return err
	}
	defer dst.Close()
	c.recordAttrResult("layouts", setLayout(dst.self(), layoutOf(from.self())))
	err = forEachEntry(from, func(e dirEntry, a fileAttrs) error {
		if a.IsDir() {
			return withOpenDir(e, func(d *openDir) error { return c.moveAcrossQuota(d, dirEntry{dst, e.name}, a) })
		}
		return move(e, dirEntry{dst, e.name})
	})
	return errors.Join(err, c.applyAttrs(dst.self(), a))
}

// removeEmptyTree removes a tree that has only directories. It does so under the name of a stage, so that a restore
// from the trash does not take that for a user's removal.
func removeEmptyTree(e dirEntry) error {
	var remove func(dirEntry, fileAttrs) error
	remove = func(e dirEntry, _ fileAttrs) error {
		if err := withOpenDir(e, func(d *openDir) error { return forEachEntry(d, remove) }); err != nil {
			return err
		}
		return syscall.Rmdir(e.sysPath())
	}

	staged := dirEntry{e.parent, newStagingName()}
	if err := move(e, staged); err != nil {
		return err
	}
	if err := remove(staged, fileAttrs{}); err != nil {
		return errors.Join(err, move(staged, e))
	}
	return nil
}
