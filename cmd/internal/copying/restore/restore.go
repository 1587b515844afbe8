// Package restore copies a file or a tree out of a snapshot, through the mount and with the rights of its user.
//
// The copy is built in a private directory beside or inside its place, and is then moved there. So other users cannot
// redirect it with symbolic links, and a copy that fails changes nothing. Nothing is overwritten: the present version
// gets another name. If there is no room for both versions, a second attempt copies only the files that differ.
package restore

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"dfs/cluster/admin"
	"dfs/cmd/internal/host/mounttab"
	"dfs/net/cluster"
	"dfs/net/fault/oserr"
)

const (
	stagePrefix = cluster.RestorePrefix
	asideSuffix = ".before-restore"
	asidePrefix = "before-restore-"
	nameMax     = 255
	skippedMax  = 20 // names in Result.Skipped
)

// ErrHidden says that the path of the source leads to another file.
var ErrHidden = errors.New("another file has this path, and hides the snapshot")

// Options are the options of Run.
type Options struct {
	// InPlace says that the target is the place that the source had. Then a present version is set aside, and missing
	// directories above it are made. Otherwise the target must be new, or an empty directory, and gets no new
	// readers.
	InPlace bool
	// Mount is the mount point of the drive. Below it, no symbolic link on the way to the target is followed.
	Mount string
	// Depth is the number of directories of the snapshot above the source. Missing directories get their attributes.
	Depth int
	// Ino is the inode number that the source must have, unless it is 0. Whoever may write to a directory can hide its
	// snapshots behind an entry of the same name.
	Ino uint64
	// Anchored has the sorted inode numbers of the present directories that must stay in place, for their settings.
	Anchored []uint64
	// Excluded has the present directories that stay as they are; see admin.Version.Excluded. It needs InPlace.
	Excluded []admin.Path
	// SkipDamaged leaves out the files of a tree that give an I/O error. Otherwise such an error ends the restore.
	SkipDamaged bool
	Progress    func(Result) // if set, it is called after each file
}

// Result describes a copy.
type Result struct {
	Files    int      // of all types, directories too
	Bytes    int64    // without holes
	Aside    string   // the path of the version that was present; "": there was none
	AsideToo []string // parts of it that could not leave their quotas
	Sparing  bool     // there was no room for both versions, so Aside lacks the unchanged files
	// the copy has a narrower mode, because its place is more open than that of the source
	Narrowed   bool
	Unchanged  int      // those of Files that have stayed in place
	LeftAlone  []string // Options.Excluded, or the directories above them that the snapshot lacks
	Displaced  []string // the new paths of entries that programs created during the restore
	Unreadable int      // files and directories that were left out, because they could not be read
	Skipped    []string // the first of them
	// by kind: attributes that could not be set, and special files that could not be made
	Unset map[string]int
	Left  LeftoverStagingDirs // it is also set after an error
}

// Run copies from to the path to. Both are absolute. The error is fs.ErrExist if the target is in the way.
func Run(ctx context.Context, from, to string, opts Options) (Result, error) {
	attempt := func(keepUnchanged bool) (*copier, error) {
		c := &copier{
			Options:         opts,
			ctx:             ctx,
			restoredByInode: map[uint64]dirEntry{},
			unchangedInodes: map[uint64]uint64{},
			Result:          Result{Sparing: keepUnchanged, Unset: map[string]int{}},
		}
		return c, c.run(from, to)
	}

	c, err := attempt(false)

	// A second attempt is safe only while no copy has taken its place.
	if opts.InPlace && !c.committed && oserr.Is(err, syscall.EDQUOT, syscall.ENOSPC) {
		c, err = attempt(true)
	}

	if oserr.Is(err, syscall.EDQUOT, syscall.ENOSPC) {
		c.searchLeftovers(to)
	}
	if err != nil && c.Aside != "" {
		err = fmt.Errorf("%w; the version that was there is now %s", err, c.Aside)
	}
	c.Narrowed = c.removedModeBits != 0
	return c.Result, err
}

func (c *copier) run(from, to string) error {
	opts := c.Options
	if slices.Contains(opts.Excluded, ".") {
		return &fs.PathError{Op: "restore", Path: to, Err: ErrExcluded}
	}
	source, err := os.Lstat(from)
	if err != nil {
		return err
	}

	var subpath []string // the way from a missing directory down to the source
	for opts.InPlace && len(subpath) < opts.Depth && isMissing(filepath.Dir(to)) {
		subpath = slices.Insert(subpath, 0, filepath.Base(from))
		from, to = filepath.Dir(from), filepath.Dir(to)
	}

	src, err := openPath(filepath.Dir(from))
	if err != nil {
		return err
	}
	defer src.Close()
	dst, err := openParent(to, opts)
	if err != nil {
		return err
	}
	defer dst.Close()

	fromEntry := dirEntry{src, filepath.Base(from)}
	toEntry := dirEntry{dst, filepath.Base(to)}
	if attrs, err := attributesOf(dirEntry{src,
		filepath.Join(fromEntry.name, filepath.Join(subpath...))}); err == nil &&
		attrs.ino != 0 &&
		opts.Ino != 0 && attrs.ino != opts.Ino {
		return fromEntry.wrapError(ErrHidden)
	}

	switch present, err := os.Lstat(toEntry.sysPath()); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return toEntry.wrapError(err)
	case present.IsDir() && source.IsDir() && subpath == nil:
		return c.restoreDirInPlace(fromEntry, toEntry)
	case !opts.InPlace:
		return toEntry.wrapError(fs.ErrExist)
	case len(opts.Excluded) > 0:
		return toEntry.wrapError(ErrExcluded)
	}

	if snapshotAttrs, liveAttrs, ok := c.statBothVersions(fromEntry, toEntry); ok &&
		c.keepIfUnchanged(fromEntry, toEntry, snapshotAttrs, liveAttrs) {
		return nil
	}
	c.Left.collectIn(dst.path)
	return c.withStagingDir(dst, func() error {
		staged := dirEntry{c.stagingDir, toEntry.name}
		if err := c.copy(fromEntry, staged, subpath); err != nil {
			return err
		}
		if !opts.InPlace {
			if err := c.narrowToSourceReaders(fromEntry, staged, dst); err != nil {
				return err
			}
		}

		c.committed = true
		err := move(staged, toEntry)
		if opts.InPlace && errors.Is(err, fs.ErrExist) {
			c.Aside, err = swapIn(staged, toEntry)
		}
		return toEntry.wrapError(err)
	})
}

// openParent opens the directory of the target. In place, it makes the missing directories, which lie above the
// snapshot, so that nothing is known of their attributes.
func openParent(to string, opts Options) (*openDir, error) {
	const separator = string(filepath.Separator)
	parent := filepath.Dir(to)
	below, inside := strings.CutPrefix(parent+separator, strings.TrimSuffix(opts.Mount, separator)+separator)
	if !inside {
		return openPath(parent)
	}

	f, _, err := mounttab.OpenInDrive(opts.Mount, filepath.ToSlash(below), opts.InPlace)
	if oserr.Is(err, syscall.ENOTDIR) {
		return nil, fmt.Errorf("%w; restore follows no symbolic link in the drive", err)
	} else if err != nil {
		return nil, err
	}
	defer f.Close()
	d, err := openPath(mounttab.PathOfOpen(f))
	if err == nil {
		d.path = parent
	}
	return d, err
}

func isMissing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// withStagingDir calls fn with a private directory inside parent, and then removes that directory.
func (c *copier) withStagingDir(parent *openDir, fn func() error) (err error) {
	e := dirEntry{parent, newStagingName()}
	c.stagingDir, err = e.mkdirPrivate()
	if err != nil {
		return &fs.PathError{Op: "write to", Path: parent.path, Err: withoutPath(err)}
	}
	defer c.stagingDir.Close()
	return errors.Join(fn(), removeStagingDir(e, c.stagingDir))
}

func newStagingName() string { return stagePrefix + rand.Text()[:8] }

// removeStagingDir removes the stage e, which is open as d.
func removeStagingDir(e dirEntry, d *openDir) error {
	if names, _ := d.names(); len(names) > 0 {
		_ = setLayout(d.self(), []byte("trash=off")) // otherwise the copies only take room in the trash
		d.removeContents()
	}
	return e.wrapError(os.Remove(e.sysPath()))
}

// swapIn puts staged into the place of present, and returns the new path of that one.
func swapIn(staged, present dirEntry) (string, error) {
	aside, err := moveAside(staged, present)
	if err != nil {
		return "", err
	}
	switch err := exchange(aside, present); {
	case errors.Is(err, fs.ErrPermission):
		return "", errors.Join(err, move(aside, staged))
	case err != nil: // the exchange may still happen, so either name may have the present version
		return "", fmt.Errorf("%w; one of the two versions is %s", err, aside.path())
	}
	return aside.path(), nil
}

// moveAside gives e a free name beside another entry.
func moveAside(e, sibling dirEntry) (aside dirEntry, err error) {
	const tries = 1000
	for n := 1; n <= tries; n++ {
		suffix := asideSuffix
		if n > 1 {
			suffix = fmt.Sprint(asideSuffix, "-", n)
		}
		stem := sibling.name
		if len(stem)+len(suffix) > nameMax {
			stem = strings.ToValidUTF8(stem[:nameMax-len(suffix)], "")
		}
		aside = dirEntry{sibling.parent, stem + suffix}
		if err = move(e, aside); !errors.Is(err, fs.ErrExist) {
			break
		}
	}
	return aside, err
}
