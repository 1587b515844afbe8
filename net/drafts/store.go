package drafts

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"dfs/net/cluster"
)

// Errors of Store.
var (
	ErrNotRegular = errors.New("it is not a regular file")
	ErrOwner      = errors.New("this user cannot give a new file the same owner and group")
)

// AtomicWriteOptions are the options of Store.
type AtomicWriteOptions struct {
	Mode    fs.FileMode // of a file that replaces none; a default ACL limits it
	Size    int64       // the expected bytes; 0: unknown
	Replace bool        // without it, the error for a name that is taken is fs.ErrExist
	// BestEffort lets Replace succeed where the old rights cannot be kept: for a symbolic link, and for a file whose
	// owner this user cannot give to a new one.
	BestEffort bool
	UseUmask   bool      // the umask limits Mode
	Mtime      time.Time // zero: the time of the last write
}

// Store writes src to a file in an existing directory, and returns its size when bytes and name are synced. The name
// never shows a part of the bytes. A replaced file passes on its owner, mode and ACL. If ctx ends before the bytes
// are synced, the name stays as it was.
func Store(
	ctx context.Context, root *os.Root, name string, src io.Reader, opts AtomicWriteOptions,
) (size int64, err error) {
	dir, err := root.Open(filepath.Dir(name))
	if err != nil {
		return 0, err
	}
	defer dir.Close()

	d := &draftFile{root: root, dir: dir, name: name, opts: opts}
	defer d.discard()
	if err := d.create(); err != nil {
		return 0, err
	}

	// This first call refuses a name that cannot be used before any bytes are copied. publish checks again.
	if _, err := d.applyPermissions(); err != nil {
		return 0, err
	}
	if err := CheckRoom(d.file, opts.Size); err != nil {
		return 0, err
	}

	// Without its ReadFrom, the file gets writes of the buffer's size.
	size, err = io.CopyBuffer(struct{ io.Writer }{d.file}, src, make([]byte, 1<<20))
	if err != nil {
		return 0, err
	}
	if err := d.applyMtime(); err != nil {
		return 0, err
	}
	if err := d.file.Sync(); err != nil {
		return 0, err
	}
	if err := ctx.Err(); err != nil {
		return 0, err
	}

	err = d.publish()
	if opts.Replace && errors.Is(err, fs.ErrExist) { // another writer has just created the name
		err = d.publish()
	}
	if err != nil {
		return 0, err
	}
	return size, syncDir(dir)
}

// draftFile is a file that is being written. If possible it has no name, so that it vanishes with this process.
type draftFile struct {
	root *os.Root
	dir  *os.File
	name string // the final one
	opts AtomicWriteOptions

	file        *os.File
	stagingName string // its present name, or ""
}

func (d *draftFile) pickStagingName() {
	d.stagingName = filepath.Join(filepath.Dir(d.name), cluster.UploadPrefix+rand.Text())
}

func (d *draftFile) create() (err error) {
	perm := d.opts.Mode | 0o200 // setting attributes needs the right to write

	// The draft stays private until it has inherited the rights of the file that it replaces.
	if info, err := d.root.Lstat(d.name); err == nil && info.Mode().IsRegular() {
		perm = 0o600
	}
	d.file, err = CreateUnnamed(d.dir, perm)
	if errors.Is(err, errors.ErrUnsupported) {
		d.pickStagingName()
		d.file, err = d.root.OpenFile(d.stagingName, os.O_WRONLY|os.O_CREATE|os.O_EXCL, perm)
	}
	return err
}

func (d *draftFile) applyMtime() error {
	switch {
	case d.opts.Mtime.IsZero():
		return nil
	case d.stagingName != "":
		return d.root.Chtimes(d.stagingName, time.Time{}, d.opts.Mtime)
	}
	return setUnnamedMtime(d.file, d.opts.Mtime)
}

// applyPermissions gives the draft the rights of the file that it will replace, or else those of a new file.
func (d *draftFile) applyPermissions() (replaces bool, err error) {
	info, err := d.root.Lstat(d.name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return false, d.applyNewMode()
	case err != nil:
		return false, err
	case d.opts.Replace && d.opts.BestEffort && info.Mode().Type() == fs.ModeSymlink:
		return true, d.applyNewMode()
	case !info.Mode().IsRegular():
		return false, ErrNotRegular
	case !d.opts.Replace:
		return false, fs.ErrExist
	}
	return true, d.inherit()
}

// applyNewMode undoes the umask. It adds no right that the directory's default ACL has withheld.
func (d *draftFile) applyNewMode() error {
	if d.opts.UseUmask {
		return nil
	}
	mode := d.opts.Mode
	if mayHaveDefaultACL(d.dir) {
		created, err := d.file.Stat()
		if err != nil {
			return err
		}
		mode &= created.Mode()
	}
	_ = d.file.Chmod(mode) // file systems without modes refuse it
	return nil
}

func (d *draftFile) inherit() error {
	old, err := d.root.OpenFile(d.name, inheritOpenFlags, 0)
	if err != nil {
		return err
	}
	defer old.Close()
	info, err := old.Stat()
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() { // the name has just changed
		return ErrNotRegular
	}

	if err := Inherit(d.file, old, info); err != nil {
		return err
	}
	draftInfo, err := d.file.Stat()
	if err == nil && !d.opts.BestEffort && !sameOwner(draftInfo, info) {
		return ErrOwner
	}
	return err
}

// publish gives the synced draft its name.
func (d *draftFile) publish() error {
	replace, err := d.applyPermissions() // the copy and the sync may have taken long
	if err != nil {
		return err
	}

	if d.stagingName == "" {
		if !replace {
			return Link(d.file, d.dir, filepath.Base(d.name))
		}
		d.pickStagingName() // a link cannot replace a name
		if err := Link(d.file, d.dir, filepath.Base(d.stagingName)); err != nil {
			return err
		}
	}

	d.file.Close() // Windows renames no open files

	// Unlike a rename, a link fails if the name is taken.
	if !d.opts.Replace {
		err := d.root.Link(d.stagingName, d.name)
		if err == nil || errors.Is(err, fs.ErrExist) {
			return err
		}
		if _, err := d.root.Lstat(d.name); err == nil { // the file system has no hard links
			return fs.ErrExist
		}
	}
	return d.root.Rename(d.stagingName, d.name)
}

// discard closes the draft. It is gone unless it was published.
func (d *draftFile) discard() {
	d.file.Close() // Sync has reported the errors of a published draft
	if d.stagingName != "" {
		_ = d.root.Remove(d.stagingName)
	}
}
