// Package carry moves a file or a tree where a rename cannot: across the border of a quota or of a shared folder. Like
// mv, it copies with the rights of its caller, and then removes the source. The copies share their blocks with the
// source. A file that has changed since it was copied is not removed.
//
// Other users may change both trees meanwhile. So the package works on open directories, and follows no symbolic link.
package carry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	depthMax = 256 // levels of a tree; each one keeps directories open
	syncsMax = 32  // files that are synced at once, so that they share the waits for disks and peers
)

// MoveRefusedError is an error whose text is meant for people.
type MoveRefusedError string

func (r MoveRefusedError) Error() string { return string(r) }

const errChanged = MoveRefusedError("it was changed meanwhile")

// Move copies from to the new name tempPath. When the copy is durable, it calls publishCopy, which must give the copy
// its final name in the same directory. Then it removes the source. After an error the caller removes tempPath.
func Move(ctx context.Context, root *os.Root, from, tempPath string, publishCopy func() error) error {
	src, err := root.OpenRoot(path.Dir(from))
	if err != nil {
		return err
	}
	defer src.Close()
	dst, err := root.OpenRoot(path.Dir(tempPath))
	if err != nil {
		return err
	}
	defer dst.Close()

	top := sourceEntry{name: path.Base(from)}
	copier := treeCopier{ctx: ctx}
	copier.syncs.SetLimit(syncsMax)
	if err := cmp.Or(copier.copy(&top, src, dst, path.Base(tempPath), 0), copier.syncs.Wait()); err != nil {
		return err
	}

	if err := publishCopy(); err != nil {
		return err
	}

	// The copy's name must be durable before the source is removed.
	if err := syncDir(dst); err != nil {
		return err
	}

	if err := top.remove(src); err != nil {
		return MoveRefusedError(fmt.Sprintf("it was copied, but the original could not be removed completely: %v", err))
	}
	return syncDir(src)
}

// sourceEntry is a file or directory of the source, as it was before it was copied.
type sourceEntry struct {
	name    string
	info    fs.FileInfo
	entries []sourceEntry
}

type treeCopier struct {
	ctx   context.Context
	syncs errgroup.Group
}

func (c *treeCopier) copy(entry *sourceEntry, src, dst *os.Root, name string, depth int) (err error) {
	entry.info, err = src.Lstat(entry.name)
	if err != nil || c.ctx.Err() != nil {
		return cmp.Or(err, c.ctx.Err())
	}
	switch mode := entry.info.Mode(); {
	case depth > depthMax:
		return syscall.ENAMETOOLONG
	case mode.IsDir():
		return c.copyDir(entry, src, dst, name, depth)
	case mode.IsRegular():
		return c.copyFile(entry, src, dst, name)
	case mode&fs.ModeSymlink == 0:
		return MoveRefusedError(fmt.Sprintf("%q is neither a file nor a folder, and cannot be copied: use mv",
			entry.name))
	}
	target, err := src.Readlink(entry.name)
	if err != nil {
		return err
	}
	return dst.Symlink(target, name)
}

func (c *treeCopier) copyFile(entry *sourceEntry, src, dst *os.Root, name string) error {
	from, err := src.OpenFile(entry.name, os.O_RDONLY|syscall.O_NONBLOCK, 0) // it may have become a pipe
	if err != nil {
		return err
	}
	defer from.Close()
	if current, err := from.Stat(); err != nil || !os.SameFile(current, entry.info) {
		return cmp.Or[error](err, errChanged)
	}
	to, err := dst.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if _, err = io.Copy(to, from); err == nil {
		err = cmp.Or(dst.Chtimes(name, time.Time{}, entry.info.ModTime()), copyAttributes(to, from, entry.info))
	}
	c.syncs.Go(func() error { return cmp.Or(to.Sync(), to.Close()) })
	return err
}

func (c *treeCopier) copyDir(entry *sourceEntry, src, dst *os.Root, dstName string, depth int) error {
	from, err := openDir(src, entry.name, entry.info)
	if err != nil {
		return err
	}
	defer from.close()
	if len(from.names) > 0 {
		if err := checkCanEmpty(from.file); err != nil { // otherwise the move would end halfway
			return err
		}
	}

	to, err := makeDir(dst, dstName)
	if err != nil {
		return err
	}
	defer to.close()

	entry.entries = make([]sourceEntry, len(from.names))
	for i, name := range from.names {
		entry.entries[i].name = name
		if err := c.copy(&entry.entries[i], from.Root, to.Root, name, depth+1); err != nil {
			return err
		}
	}
	return cmp.Or(to.Chtimes(".", time.Time{}, entry.info.ModTime()), copyAttributes(to.file, from.file, entry.info),
		syncDir(to.Root))
}

// remove removes the parts of entry that have not changed. It returns the first error.
func (entry *sourceEntry) remove(parent *os.Root) error {
	switch current, err := parent.Lstat(entry.name); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !os.SameFile(current, entry.info),
		!current.IsDir() && (current.Size() != entry.info.Size() || !current.ModTime().Equal(entry.info.ModTime())):
		return fmt.Errorf("%q: %w", entry.name, errChanged)
	}
	// A refused rmdir tells the mount that the removal of a tree begins.
	if err := parent.Remove(entry.name); err == nil || !entry.info.IsDir() {
		return err
	}
	d, err := openDir(parent, entry.name, entry.info)
	if err != nil {
		return err
	}
	for i := range entry.entries {
		err = cmp.Or(err, entry.entries[i].remove(d.Root))
	}
	d.close()
	return cmp.Or(err, parent.Remove(entry.name))
}

// openedDir is an open directory.
type openedDir struct {
	*os.Root
	file  *os.File
	names []string
}

func (d *openedDir) close() {
	d.file.Close()
	d.Close()
}

// openDir opens and lists a directory, which must be the one that Lstat has described as want.
func openDir(parent *os.Root, name string, want fs.FileInfo) (*openedDir, error) {
	root, err := parent.OpenRoot(name)
	if err != nil {
		return nil, err
	}
	d := &openedDir{Root: root}
	if current, statErr := root.Stat("."); statErr != nil || !os.SameFile(current, want) {
		err = cmp.Or[error](statErr, errChanged)
	} else {
		d.file, err = root.Open(".")
		if err == nil {
			d.names, err = d.file.Readdirnames(0)
		}
	}
	if err != nil {
		d.close()
		return nil, err
	}
	return d, nil
}

func makeDir(parent *os.Root, name string) (*openedDir, error) {
	if err := parent.Mkdir(name, 0o700); err != nil {
		return nil, err
	}
	info, err := parent.Lstat(name)
	if err != nil {
		return nil, err
	}
	d, err := openDir(parent, name, info)
	if err == nil && (len(d.names) > 0 || !isOwnedByCaller(info)) { // another user may have exchanged it
		d.close()
		return nil, errChanged
	}
	return d, err
}
