// Package restore copies a file or a tree out of a snapshot, through the mount and with the rights of its user.
//
// The copy is built in a private directory beside or inside its place, and is then moved there. So other users cannot
// redirect it with symbolic links, and a copy that fails changes nothing. Nothing is overwritten: the present version
// gets another name.
package restore

import (
	"cmp"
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

	"dfs/cluster"
	"dfs/cluster/fault/oserr"
	"dfs/cmd/internal/cli"
)

const (
	stagePrefix = cluster.RestorePrefix
	asideSuffix = ".before-restore"
	nameMax     = 255
	skippedMax  = 20 // names in Result.Skipped
)

// ErrHidden says that the path of the source leads to another file.
var ErrHidden = errors.New("another file has this path, and hides the snapshot")

// Options are the options of Run.
type Options struct {
	// InPlace says that the target is the place that the source had. Then a present version is set aside, and missing
	// directories above it are made. Otherwise the target must be new, or an empty directory.
	InPlace bool
	// Mount is the mount point of the drive. Below it, no symbolic link on the way to the target is followed.
	Mount string
	// Depth is the number of directories of the snapshot above the source. Missing directories get their attributes.
	Depth int
	// Ino is the inode number that the source must have, unless it is 0. Whoever may write to a directory can hide its
	// snapshots behind an entry of the same name.
	Ino      uint64
	Progress func(Result) // if set, it is called after each file
}

// Result describes a copy.
type Result struct {
	Files      int            // of all types, directories too
	Bytes      int64          // without holes
	Aside      string         // the path of the version that was present; "": there was none
	Displaced  []string       // the new paths of entries that programs created during the restore
	Unreadable int            // files and directories that were left out, because this user may not read them
	Skipped    []string       // the first of them
	Unset      map[string]int // by kind: attributes that could not be set, and special files that could not be made
}

// Run copies from to the path to. Both are absolute. The error is fs.ErrExist if the target is in the way.
func Run(ctx context.Context, from, to string, o Options) (Result, error) {
	c := &copier{ctx: ctx, progress: o.Progress, links: map[uint64]string{}, Result: Result{Unset: map[string]int{}}}
	err := c.run(from, to, o)
	if err != nil && c.Aside != "" {
		err = fmt.Errorf("%w; the version that was there is now %s", err, c.Aside)
	}
	return c.Result, err
}

func (c *copier) run(from, to string, o Options) error {
	source, err := os.Lstat(from)
	if err != nil {
		return err
	}
	var only []string // the way from a missing directory down to the source
	for o.InPlace && len(only) < o.Depth && missing(filepath.Dir(to)) {
		only = slices.Insert(only, 0, filepath.Base(from))
		from, to = filepath.Dir(from), filepath.Dir(to)
	}
	src, err := openPath(filepath.Dir(from))
	if err != nil {
		return err
	}
	defer src.Close()
	dst, err := openParent(to, o)
	if err != nil {
		return err
	}
	defer dst.Close()
	a, b := entry{src, filepath.Base(from)}, entry{dst, filepath.Base(to)}
	if at, err := attributesOf(entry{src, filepath.Join(a.name, filepath.Join(only...))}); err == nil && at.ino != 0 &&
		o.Ino != 0 && at.ino != o.Ino {
		return a.failed(ErrHidden)
	}
	switch present, err := os.Lstat(b.at()); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return b.failed(err)
	case present.IsDir() && source.IsDir() && only == nil:
		return c.refill(a, b, o.InPlace)
	case !o.InPlace:
		return b.failed(fs.ErrExist)
	}
	return c.staged(dst, func() error {
		made := entry{c.stage, b.name}
		if err := c.copy(a, made, only); err != nil {
			return err
		}
		err := move(made, b)
		if o.InPlace && errors.Is(err, fs.ErrExist) {
			c.Aside, err = replace(made, b)
		}
		return b.failed(err)
	})
}

// openParent opens the directory of the target. In place, it makes the missing directories, which lie above the
// snapshot, so that nothing is known of their attributes.
func openParent(to string, o Options) (*dir, error) {
	const separator = string(filepath.Separator)
	parent := filepath.Dir(to)
	below, inside := strings.CutPrefix(parent+separator, strings.TrimSuffix(o.Mount, separator)+separator)
	if !inside {
		return openPath(parent)
	}
	f, _, err := cli.OpenInDrive(o.Mount, filepath.ToSlash(below), o.InPlace)
	if oserr.Is(err, syscall.ENOTDIR) {
		return nil, fmt.Errorf("%w; restore follows no symbolic link in the drive", err)
	} else if err != nil {
		return nil, err
	}
	defer f.Close()
	d, err := openPath(cli.PathOfOpen(f))
	if err == nil {
		d.path = parent
	}
	return d, err
}

func missing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// staged calls fn with a private directory inside in, and then removes that directory.
func (c *copier) staged(in *dir, fn func() error) (err error) {
	e := entry{in, stagePrefix + rand.Text()[:8]}
	if c.stage, err = e.makePrivate(); err != nil {
		return &fs.PathError{Op: "write to", Path: in.path, Err: cause(err)}
	}
	err = fn()
	c.stage.empty()
	c.stage.Close()
	return errors.Join(err, e.failed(os.Remove(e.at())))
}

// replace puts made into the place of present, and returns the new path of that one.
func replace(made, present entry) (string, error) {
	aside, err := moveAside(made, present)
	if err != nil {
		return "", err
	}
	switch err := exchange(aside, present); {
	case errors.Is(err, fs.ErrPermission):
		return "", errors.Join(err, move(aside, made))
	case err != nil: // the exchange may still happen, so either name may have the present version
		return "", fmt.Errorf("%w; one of the two versions is %s", err, aside.path())
	}
	return aside.path(), nil
}

// moveAside gives e a free name beside another entry.
func moveAside(e, beside entry) (aside entry, err error) {
	const tries = 1000
	for n := 1; n <= tries; n++ {
		suffix := asideSuffix
		if n > 1 {
			suffix = fmt.Sprint(asideSuffix, "-", n)
		}
		stem := beside.name
		if len(stem)+len(suffix) > nameMax {
			stem = strings.ToValidUTF8(stem[:nameMax-len(suffix)], "")
		}
		aside = entry{beside.in, stem + suffix}
		if err = move(e, aside); !errors.Is(err, fs.ErrExist) {
			break
		}
	}
	return aside, err
}

// refill gives the directory to the entries and attributes of from. The directory itself stays, because snapshots,
// quotas and the working directories of programs belong to it.
func (c *copier) refill(from, to entry, inPlace bool) error {
	a, err := attributesOf(from)
	if err != nil {
		return from.failed(err)
	}
	src, err := from.open()
	if err != nil {
		return from.failed(err)
	}
	defer src.Close()
	dst, err := to.open()
	if err != nil {
		return to.failed(err)
	}
	defer dst.Close()
	was, err := attributesOf(dst.self())
	if err != nil {
		return to.failed(err)
	}
	if names, err := dst.names(); err != nil || len(names) > 0 && !inPlace {
		return to.failed(errors.Join(err, fs.ErrExist))
	}
	err = c.staged(dst, func() error {
		c.try("layouts", copyLayout(from, c.stage.self())) // for the files that are created in it
		if err := c.copyEntries(src, c.stage, nil); err != nil {
			return err
		}
		emptied, err := c.setAside(to, dst, was)
		if !emptied {
			return err
		}
		return errors.Join(err, c.moveIn(dst))
	})
	if err != nil {
		return err
	}
	c.try("layouts", copyLayout(from, dst.self()))
	for _, x := range was.xattrs {
		if !slices.ContainsFunc(a.xattrs, func(y xattr) bool { return x.name == y.name }) {
			c.try("extended attributes", removeXattr(dst.self(), x.name))
		}
	}
	return c.set(dst.self(), a)
}

// setAside moves the present entries of d, the directory e, into a new one with the attributes a. That one lies beside
// d if possible, and otherwise in it. They may have moved despite an error.
func (c *copier) setAside(e entry, d *dir, a attributes) (emptied bool, _ error) {
	names, err := d.names()
	if err != nil || len(names) == 1 { // only the stage
		return err == nil, e.failed(err)
	}
	inside := entry{d, asideSuffix[1:] + "-" + strings.ToLower(rand.Text()[:4])}
	aside, err := inside.makePrivate()
	if err != nil {
		return false, inside.failed(err)
	}
	defer aside.Close()
	if moved, err := moveEntries(d, aside, inside.name, filepath.Base(c.stage.path)); err != nil {
		for _, name := range moved {
			err = errors.Join(err, move(entry{aside, name}, entry{d, name}))
		}
		if os.Remove(inside.at()) != nil {
			err = fmt.Errorf("%w; some of the present entries are in %s", err, inside.path())
		}
		return false, err
	}
	c.Aside = inside.path()
	if beside, err := moveAside(inside, e); err == nil {
		c.Aside = beside.path()
	}
	return true, c.set(aside.self(), a)
}

// moveIn moves the entries of the stage into d. It goes on after an error, because d has lost its own entries.
func (c *copier) moveIn(d *dir) (first error) {
	names, err := c.stage.names()
	if err != nil {
		return d.self().failed(err)
	}
	for _, name := range names {
		made, place := entry{c.stage, name}, entry{d, name}
		err := move(made, place)
		if errors.Is(err, fs.ErrExist) { // a running program has created the name again
			var aside string
			if aside, err = replace(made, place); err == nil {
				c.Displaced = append(c.Displaced, aside)
			}
		}
		first = cmp.Or(first, place.failed(err))
	}
	return first
}

// moveEntries moves the entries of one directory into another, and returns the names of those that it has moved.
func moveEntries(from, to *dir, except ...string) (moved []string, err error) {
	names, err := from.names()
	if err != nil {
		return nil, from.self().failed(err)
	}
	for _, name := range names {
		if slices.Contains(except, name) {
			continue
		}
		switch err := move(entry{from, name}, entry{to, name}); {
		case err == nil:
			moved = append(moved, name)
		case !errors.Is(err, fs.ErrNotExist): // otherwise a running program has removed it
			return moved, entry{from, name}.failed(err)
		}
	}
	return moved, nil
}
