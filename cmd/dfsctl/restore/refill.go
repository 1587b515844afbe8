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

// inPlaceRestoreDir is a present directory that stays in its place and gets the earlier entries. Each site has its own
// private directories, because a directory cannot be moved across the border of a quota.
type inPlaceRestoreDir struct {
	*openDir
	location                   dirEntry
	relPath                    string // its path from the target, with slashes
	earlierAttrs, presentAttrs fileAttrs
	layout                     []byte   // of the earlier version
	presentNames               []string // its names at the beginning
	keepNames                  map[string]bool
	inner                      []*inPlaceRestoreDir
	isInner                    bool
	linked                     bool // copier.links has one of its files

	stage *openDir // for the earlier entries; nil: none is needed
	aside *openDir // for the present entries; likewise
	moved []string // into aside
}

// restoreDirInPlace gives the directory to the entries and attributes of from. The directory itself stays, because
// snapshots, quotas and the working directories of programs belong to it. Nothing moves until all copies are made.
func (c *copier) restoreDirInPlace(from, to dirEntry) error {
	top := &inPlaceRestoreDir{location: to}
	defer top.closeAll()
	err := c.stageDir(top, from)
	if err == nil && !c.InPlace {
		err = c.narrowTargetDir(top, from)
	}

	if err == nil {
		err = top.moveLiveEntriesAside()
	}
	if err != nil {
		return errors.Join(err, top.undo())
	}

	c.committed = true
	return errors.Join(top.forEach(c.moveStagedEntriesIn), c.finishDir(top, nil))
}

// forEach calls fn for the sites inside s, and then for s. It goes on after an error.
func (iprd *inPlaceRestoreDir) forEach(fn func(*inPlaceRestoreDir) error) (err error) {
	for _, in := range iprd.inner {
		err = errors.Join(err, in.forEach(fn))
	}
	return errors.Join(err, fn(iprd))
}

func (iprd *inPlaceRestoreDir) closeAll() {
	for _, in := range iprd.inner {
		in.closeAll()
	}
	for _, d := range []*openDir{iprd.openDir, iprd.stage, iprd.aside} {
		if d != nil {
			d.Close()
		}
	}
}

// entryOf returns the name of a private directory of s.
func (iprd *inPlaceRestoreDir) entryOf(d *openDir) dirEntry {
	return dirEntry{iprd.openDir, filepath.Base(d.path)}
}

func (iprd *inPlaceRestoreDir) mkdirPrivate(name string) (*openDir, error) {
	d, err := dirEntry{iprd.openDir, name}.mkdirPrivate()
	writable := iprd.presentAttrs
	writable.mode |= 0o200
	if iprd.isInner && errors.Is(err, fs.ErrPermission) && chmod(iprd.self(), writable) == nil {
		if d, err = (dirEntry{iprd.openDir, name}).mkdirPrivate(); err != nil {
			err = errors.Join(err, chmod(iprd.self(), iprd.presentAttrs))
		}
	}
	if err != nil {
		return nil, &fs.PathError{Op: "write to", Path: iprd.path, Err: withoutPath(err)}
	}
	iprd.keepNames[name] = true
	return d, nil
}

func (iprd *inPlaceRestoreDir) open() (err error) {
	iprd.openDir, err = iprd.location.open()
	if err == nil {
		iprd.presentAttrs, err = attributesOf(iprd.self())
	}
	iprd.keepNames = map[string]bool{}
	if err == nil {
		iprd.presentNames, err = iprd.names()
	}
	return iprd.location.wrapError(err)
}

// stageDir does all work for a site that needs room.
func (c *copier) stageDir(s *inPlaceRestoreDir, from dirEntry) (err error) {
	s.earlierAttrs, err = attributesOf(from)
	if err != nil {
		return c.readError(from, err)
	}
	src, err := from.open()
	if err != nil {
		return c.readError(from, err)
	}
	defer src.Close()

	if err := s.open(); err != nil {
		return err
	}

	for _, name := range c.Left.collect(s.path, s.presentNames) {
		s.keepNames[name] = isStagingName(name) || isMissing(dirEntry{src, name}.sysPath())
	}
	if len(s.presentNames) > 0 && !c.InPlace {
		return s.location.wrapError(fs.ErrExist)
	}
	if err := c.keepExcludedDirs(s, src); err != nil {
		return err
	}

	s.layout = layoutOf(from)
	if err := c.forEachName(src, func(name string) error {
		return c.stageEntry(s, dirEntry{src, name})
	}); err != nil {
		return err
	}

	// The site needs a directory for its present entries if any of them must go, or if an inner site will hand in its
	// own.
	if (s.isInner && !c.Sparing) || slices.ContainsFunc(s.presentNames, func(name string) bool {
		return !s.keepNames[name]
	}) ||
		slices.ContainsFunc(s.inner, func(in *inPlaceRestoreDir) bool { return in.aside != nil }) {
		s.aside, err = s.mkdirPrivate(asidePrefix + strings.ToLower(rand.Text()[:4]))
	}
	return err
}

func (c *copier) stageEntry(s *inPlaceRestoreDir, from dirEntry) (err error) {
	if s.keepNames[from.name] { // the snapshot has caught the stage of another restore
		return nil
	}

	to := dirEntry{s.openDir, from.name}
	below := path.Join(s.relPath, from.name)
	earlier, present, ok := c.statBothVersions(from, to)

	// A directory becomes a site of its own if it must stay: for its settings, for an excluded one below it, or to save
	// room.
	if c.isAboveExcluded(below) || (ok && earlier.IsDir() && present.IsDir() && (c.Sparing || c.isAnchored(present))) {
		inner := &inPlaceRestoreDir{location: to, relPath: below, isInner: true}
		s.keepNames[to.name] = true
		err := c.stageDir(inner, from)
		if err == nil {
			c.countFile()
		}
		if inner.openDir == nil || (err == nil && inner.isUntouched()) {
			inner.closeAll()
		} else {
			s.inner = append(s.inner, inner)
		}
		return err
	} else if ok && c.keepIfUnchanged(from, to, earlier, present) {
		s.keepNames[to.name] = true
		s.linked = s.linked || earlier.links > 1
		return nil
	}

	if s.stage == nil {
		s.stage, err = s.mkdirPrivate(newStagingName())
		if err != nil {
			return err
		}
		c.recordAttrResult("layouts", setLayout(s.stage.self(), s.layout)) // for the files that are created in it
	}
	c.stage = s.stage
	return c.copy(from, dirEntry{s.stage, from.name}, nil)
}

// isAnchored reports whether a present directory must stay. Where inode numbers are unknown, each one may be meant.
func (c *copier) isAnchored(a fileAttrs) bool {
	_, found := slices.BinarySearch(c.Anchored, a.ino)
	return found || (a.ino == 0 && a.IsDir())
}

// isUntouched reports whether the restore has no further use for s.
func (iprd *inPlaceRestoreDir) isUntouched() bool {
	return iprd.stage == nil && iprd.aside == nil && iprd.inner == nil && !iprd.linked &&
		iprd.earlierAttrs.equal(iprd.presentAttrs) &&
		slices.Equal(iprd.layout, layoutOf(iprd.self()))
}

// moveLiveEntriesAside moves the present entries of all sites away.
func (iprd *inPlaceRestoreDir) moveLiveEntriesAside() error {
	for _, in := range iprd.inner {
		if err := in.moveLiveEntriesAside(); err != nil {
			return err
		}
	}
	if iprd.aside == nil {
		return nil
	}

	names, err := iprd.names()
	for _, name := range names {
		if iprd.keepNames[name] {
			continue
		}
		switch err := move(dirEntry{iprd.openDir, name}, dirEntry{iprd.aside, name}); {
		case err == nil:
			iprd.moved = append(iprd.moved, name)
		case !errors.Is(err, fs.ErrNotExist): // otherwise a running program has removed it
			return dirEntry{iprd.openDir, name}.wrapError(err)
		}
	}
	return iprd.location.wrapError(err)
}

// undo takes back prepare and moveLiveEntriesAside.
func (iprd *inPlaceRestoreDir) undo() error {
	return iprd.forEach(func(s *inPlaceRestoreDir) (err error) {
		if s.aside == nil && s.stage == nil {
			return nil
		}

		for _, name := range s.moved {
			err = errors.Join(err, move(dirEntry{s.aside, name}, dirEntry{s.openDir, name}))
		}
		// Present entries must never get the name of a stage, which users are told to remove.
		if s.aside != nil && (!s.aside.isEmpty() || removeEmptyTree(s.entryOf(s.aside)) != nil) {
			err = errors.Join(err, fmt.Errorf("some of the present entries are in %s", s.aside.path))
		}
		if s.stage != nil {
			err = errors.Join(err, removeStagingDir(s.entryOf(s.stage), s.stage))
		}

		if s.presentAttrs.mode&0o200 == 0 {
			_ = chmod(s.self(), s.presentAttrs) // only its owner can have changed it
		}
		if names, _ := s.names(); slices.Equal(names, s.presentNames) {
			_ = setTimes(s.self(), s.presentAttrs) // only its owner can
		}
		return err
	})
}

// moveStagedEntriesIn moves the entries of the stage into s. It goes on after an error, because s has lost its own
// entries.
func (c *copier) moveStagedEntriesIn(s *inPlaceRestoreDir) (firstErr error) {
	if s.stage == nil {
		return nil
	}
	names, err := s.stage.names()
	if err != nil {
		return s.self().wrapError(err)
	}
	for _, name := range names {
		staged := dirEntry{s.stage, name}
		target := dirEntry{s.openDir, name}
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

// finishDir joins the present entries of all sites to one tree, and gives the sites their earlier attributes. That tree
// lies beside the top if possible, and otherwise in it.
func (c *copier) finishDir(s, outer *inPlaceRestoreDir) (err error) {
	for _, in := range s.inner {
		err = errors.Join(err, c.finishDir(in, s))
	}

	if s.stage != nil {
		err = errors.Join(err, removeStagingDir(s.entryOf(s.stage), s.stage))
	}
	if s.aside != nil && outer != nil {
		err = errors.Join(err, c.moveAsideDirToParent(s, dirEntry{outer.aside, s.location.name}))
	} else if s.aside != nil {
		c.Aside = s.aside.path
		if beside, err := moveAside(s.entryOf(s.aside), s.location); err == nil {
			c.Aside = beside.path()
		}
		err = errors.Join(err, c.applyAttrs(s.aside.self(), s.presentAttrs))
	}

	c.recordAttrResult("layouts", setLayout(s.self(), s.layout))
	for _, x := range s.presentAttrs.xattrs {
		if !slices.ContainsFunc(s.earlierAttrs.xattrs, func(y xattr) bool { return x.name == y.name }) {
			c.recordAttrResult("extended attributes", removeXattr(s.self(), x.name))
		}
	}
	return errors.Join(err, c.applyAttrs(s.self(), s.earlierAttrs))
}

// moveAsideDirToParent moves the present entries of an inner site to those of the site around it, if they can get
// there.
func (c *copier) moveAsideDirToParent(s *inPlaceRestoreDir, to dirEntry) error {
	from := s.entryOf(s.aside)
	err := move(from, to)
	if oserr.Is(err, syscall.EXDEV) && c.canLeaveQuota(s.aside) {
		if crossErr := c.moveAcrossQuota(s.aside, to, s.presentAttrs); oserr.Is(crossErr, syscall.EXDEV) {
			_ = removeEmptyTree(to) // no file leaves a shared folder
		} else if crossErr == nil && removeEmptyTree(from) == nil {
			return nil
		}
	}
	if err != nil {
		c.AsideToo = append(c.AsideToo, from.path())
	}
	return c.applyAttrs(s.aside.self(), s.presentAttrs)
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
			if c.isAnchored(a) || (!a.IsDir() && a.links > 1) {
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
