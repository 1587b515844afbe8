package webdav

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"syscall"
)

// copy builds the whole copy before it touches the destination.
func (q *request) copy() error {
	to, err := q.destination()
	if err != nil {
		return err
	}

	depth := q.depth()
	if depth != "0" && depth != infinity {
		return badRequest("a copy has the depth 0 or infinity")
	}

	transfer, err := q.checkTransfer(to)
	if err != nil {
		return err
	}

	var commit func(replace bool) error
	if transfer.source.IsDir() {
		staged, cleanup, err := q.newStagedName(to)
		if err != nil {
			return err
		}
		defer cleanup()
		if err := q.copyDir(q.name, staged, depth == infinity); err != nil {
			return err
		}
		commit = func(replace bool) error { return q.rename(staged, to, replace) }
	} else {
		d, err := q.newTempFile(to, transfer.source.Mode().Perm())
		if err != nil {
			return err
		}
		defer d.discard()
		if err := q.copyContents(d.File, q.name); err != nil {
			return err
		}
		commit = func(replace bool) error { return q.publish(d, to, replace) }
	}

	release, err := q.lockNames(to)
	if err != nil {
		return err
	}
	defer release()

	// The names were not held during the copy, so the conditions are checked again.
	if transfer, err = q.checkTransfer(to); err != nil {
		return err
	}
	if err = q.finishTransfer(transfer, commit); err == nil {
		q.answerCreated(transfer.target != nil)
	}
	return err
}

// copyContents gives a new file or folder the bytes and properties of another one, and syncs it. Within the drive,
// io.Copy lets both files share their blocks.
func (q *request) copyContents(to *os.File, from string) error {
	f, info, err := q.open(from, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer f.Close()

	properties, err := propertiesOf(f)
	if err == nil && len(properties) > 0 {
		if err = setProperties(to, properties); os.IsPermission(err) { // the copy is write-protected, like its source
			err = nil
		}
	}
	switch {
	case err != nil:
		return err
	case info.IsDir():
		return syncOpen(to)
	}
	if _, err := io.Copy(to, f); err != nil {
		return err
	}
	return to.Sync()
}

// copyDir copies a folder, with deep also all below it. Links stay links, and pipes and devices are left out.
func (q *request) copyDir(from, to string, deep bool) error {
	if len(to) > pathMax {
		return syscall.ENAMETOOLONG
	}
	info, err := q.root.Stat(from)
	if err == nil {
		err = asMissingParent(q.root.Mkdir(to, info.Mode().Perm()|0o700))
	}
	if err == nil && deep {
		err = q.forEachEntry(from, func(e listEntry) error { return q.copyEntry(e, path.Join(to, path.Base(e.name))) })
	}
	if err != nil {
		return err
	}

	dir, err := q.openDir(to)
	if err != nil {
		return err
	}
	defer dir.Close()
	return q.copyContents(dir, from)
}

func (q *request) copyEntry(e listEntry, to string) error {
	switch mode := e.info.Mode(); {
	case q.r.Context().Err() != nil:
		return q.r.Context().Err()
	case mode.IsDir():
		return q.copyDir(e.name, to, true)
	case mode&fs.ModeSymlink != 0:
		target, err := q.root.Readlink(e.name)
		if err != nil {
			return err
		}
		return q.root.Symlink(target, to)
	case mode.IsRegular():
		f, err := q.root.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode.Perm())
		if err != nil {
			return err
		}
		return errors.Join(q.copyContents(f, e.name), f.Close())
	}
	return nil
}
