package restore

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"

	"dfs/fs/acl"
	"dfs/fs/meta"
)

// ErrReaders says that no mode keeps a copy at another path closed to those who could not read its source.
var ErrReaders = errors.New("more people could read it than before")

// narrowToSourceReaders closes the copy of from, as far as the directory into is more open than the source's. Nobody
// else can reach the copy yet. It judges by the rights that the copy really gets, since a shared folder overrules
// modes.
func (c *copier) narrowToSourceReaders(from, copied dirEntry, into *openDir) error {
	attrs, err := attributesOf(copied)
	if err != nil || attrs.Mode()&fs.ModeSymlink != 0 { // a link opens nothing
		return copied.wrapError(err)
	}
	sourceExposure, err := c.exposureOf(from, from.parent)
	if err != nil {
		return err
	}

	for _, bits := range acl.Withdrawals {
		if bits != 0 {
			attrs.mode &^= bits
			_ = chmod(copied, attrs) // the result is checked
		}
		copyExposure, err := c.exposureOf(copied, into)
		if err != nil {
			return err
		}
		copyExposure.IsDir = attrs.IsDir()
		if !copyExposure.WiderThan(sourceExposure, uint32(os.Geteuid())) {
			c.removedModeBits = bits
			return nil
		}
	}
	return from.wrapError(ErrReaders)
}

// narrowTargetDir is narrowToSourceReaders for an empty directory that takes the entries of from. A model in a stage
// shows which attributes it may get in the end. Until then it is closed.
func (c *copier) narrowTargetDir(dir *inPlaceRestoreDir, from dirEntry) error {
	trialCopier := &copier{Options: c.Options, Result: Result{Unset: map[string]int{}}}
	err := trialCopier.withStagingDir(dir.openDir, func() error {
		model := dirEntry{trialCopier.stagingDir, "model"}
		if err := os.Mkdir(model.sysPath(), 0o700); err != nil {
			return dir.location.wrapError(err)
		}
		if err := trialCopier.applyAttrs(model, dir.snapshotAttrs); err != nil {
			return err
		}
		return trialCopier.narrowToSourceReaders(from, model, dir.location.parent)
	})
	if err != nil {
		return err
	}
	c.removedModeBits = trialCopier.removedModeBits
	dir.snapshotAttrs = dir.snapshotAttrs.withoutModeBits(c.removedModeBits)

	_ = chmod(dir.self(), dir.liveAttrs.withoutModeBits(0o077)) // only its owner can, and the result is checked
	err = trialCopier.narrowToSourceReaders(from, dir.self(), dir.location.parent)
	if err != nil {
		_ = chmod(dir.self(), dir.liveAttrs)
	}
	return err
}

// checkNotShared refuses the copy of a private file or directory that a shared folder has opened to its group.
func checkNotShared(from, copied dirEntry, source fileAttrs) error {
	const groupReads = 0o040
	if source.mode&groupReads != 0 || source.mode&0o004 != 0 {
		return nil
	}
	current, err := permsOf(copied)
	if err == nil && current.Mode&groupReads != 0 {
		err = ErrReaders
	}
	return from.wrapError(err)
}

// withoutModeBits returns a with fewer bits in its mode, and with the ACL that goes with it.
func (a fileAttrs) withoutModeBits(bits uint32) fileAttrs {
	a.mode &^= bits
	a.xattrs = slices.Clone(a.xattrs)
	for i, x := range a.xattrs {
		if x.name != meta.AccessACL {
			continue
		}
		list, err := acl.Parse(x.value)
		if err == nil {
			a.xattrs[i].value = list.Chmod(a.mode).Append(nil)
		}
	}
	return a
}

// exposureOf returns the exposure that e has in a directory. In the drive, the directories above the mount point do not
// count, because other machines have other ones.
func (c *copier) exposureOf(e dirEntry, parent *openDir) (exposure acl.PathPerms, err error) {
	exposure.File, err = permsOf(e)
	if err != nil || runtime.GOOS != "linux" { // see permsOf
		return exposure, e.wrapError(err)
	}
	path, err := filepath.EvalSymlinks(parent.path)
	if err != nil {
		return exposure, err
	}
	mount, _ := filepath.EvalSymlinks(c.Mount) // without one, all directories count

	for {
		d, err := openPath(path)
		if err != nil {
			return exposure, err
		}
		access, err := permsOf(d.self())
		d.Close()
		exposure.Way = append(exposure.Way, access)
		if err != nil || path == mount || path == filepath.Dir(path) {
			return exposure, d.self().wrapError(err)
		}
		path = filepath.Dir(path)
	}
}
