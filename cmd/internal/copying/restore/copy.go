package restore

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"dfs/net/fault/oserr"
)

// copyChunkSize limits the bytes between two checks of the context.
const copyChunkSize = 256 << 20

// copier is one attempt of Run.
type copier struct {
	Options
	Result
	ctx             context.Context
	stagingDir      *openDir            // the one that is being filled
	restoredByInode map[uint64]dirEntry // by inode of the source: the restored version of a file with several names
	unchangedInodes map[uint64]uint64   // by inode of an unchanged file with several names: that of its source
	sourceReadable  bool                // the source itself could be read
	committed       bool                // the copies have begun to take their places
	removedModeBits uint32              // the bits that the top of the copy loses from its mode
}

// fileAttrs are those of a file or directory.
type fileAttrs struct {
	fs.FileInfo
	ino, linkCount uint64
	uid, gid       int
	mode           uint32 // as in stat(2)
	device         uint64
	atime, mtime   time.Time
	xattrs         []xattr
}

type xattr struct {
	name  string
	value []byte
}

// errUnreadable marks a source that is left out: this user may not read it, or see Options.SkipDamaged.
var errUnreadable = errors.New("unreadable")

// readError returns the error for a source that could not be read.
func (c *copier) readError(e dirEntry, err error) error {
	if c.sourceReadable && (errors.Is(err, fs.ErrPermission) || (c.SkipDamaged && oserr.Is(err, syscall.EIO))) {
		return errUnreadable
	}
	return e.wrapError(err)
}

// copy copies a file or tree to a new name in the stage. Of a tree it copies only subpath, unless that is empty.
func (c *copier) copy(from, to dirEntry, subpath []string) error {
	if err := c.ctx.Err(); err != nil {
		return err
	}

	attrs, err := attributesOf(from)
	if err != nil {
		return c.readError(from, err)
	}

	firstLink, linked := c.restoredByInode[attrs.ino]
	if linked {
		// A quota lies between the names.
		if err = os.Link(firstLink.sysPath(), to.sysPath()); oserr.Is(err, syscall.EXDEV) {
			linked = c.recordAttrResult("hard links", err)
			err = nil
		}
	}

	switch {
	case linked:
		err = to.wrapError(err)
	case attrs.IsDir():
		err = c.copyDir(from, to, subpath)
	case attrs.Mode().IsRegular():
		err = c.copyFile(from, to, attrs.Size())
	case attrs.Mode()&fs.ModeSymlink != 0:
		var target string
		if target, err = os.Readlink(from.sysPath()); err == nil {
			err = os.Symlink(target, to.sysPath())
		}
		err = from.wrapError(err)
	default:
		if !c.recordAttrResult("special files", makeNode(to, attrs)) {
			return nil
		}
	}
	if err != nil {
		return err
	}

	c.countFile()
	if linked {
		return nil
	}

	if attrs.linkCount > 1 && !attrs.IsDir() {
		below, err := filepath.Rel(c.stagingDir.path, to.path())
		if err != nil {
			return err
		}
		c.restoredByInode[attrs.ino] = dirEntry{c.stagingDir, below}
	}

	if err := c.applyAttrs(to, attrs); err != nil || c.InPlace {
		return err
	}
	return checkNotShared(from, to, attrs)
}

// countFile notes a restored file.
func (c *copier) countFile() {
	c.Files++
	if c.Progress != nil {
		c.Progress(c.Result)
	}
}

func (c *copier) copyDir(from, to dirEntry, subpath []string) error {
	src, err := from.open()
	if err != nil {
		return c.readError(from, err)
	}
	defer src.Close()

	if err := os.Mkdir(to.sysPath(), 0o700); err != nil {
		return to.wrapError(err)
	}
	dst, err := to.open()
	if err != nil {
		return to.wrapError(err)
	}
	defer dst.Close()

	c.recordAttrResult("layouts", setLayout(to, layoutOf(from)))
	if len(subpath) > 0 {
		return c.copy(dirEntry{src, subpath[0]}, dirEntry{dst, subpath[0]}, subpath[1:])
	}
	return c.forEachName(src, func(name string) error { return c.copy(dirEntry{src, name}, dirEntry{dst, name}, nil) })
}

// forEachName calls restore for the names of a source, and counts those that are unreadable.
func (c *copier) forEachName(src *openDir, restore func(name string) error) error {
	names, err := src.names()
	if err != nil {
		return src.self().wrapError(err)
	}
	c.sourceReadable = true
	for _, name := range names {
		switch err := restore(name); {
		case errors.Is(err, errUnreadable):
			c.Unreadable++
			if len(c.Skipped) < skippedMax {
				c.Skipped = append(c.Skipped, dirEntry{src, name}.path())
			}
		case err != nil:
			return err
		}
	}
	return nil
}

// copyFile copies the bytes of a file, without its holes. On Linux io.CopyN uses copy_file_range, so that the files
// share their blocks within a drive.
func (c *copier) copyFile(from, to dirEntry, size int64) (err error) {
	src, err := os.Open(from.sysPath())
	if err != nil {
		return c.readError(from, err)
	}
	defer src.Close()
	if c.SkipDamaged { // a copy that shares blocks does not read them
		if err := c.verifyReadable(src); err != nil {
			return c.readError(from, err)
		}
	}

	dst, err := os.OpenFile(to.sysPath(), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return to.wrapError(err)
	}
	defer func() { err = from.wrapError(cmp.Or(err, dst.Close())) }()

	offset := int64(0)
	for offset < size {
		begin, end, err := nextData(src, offset, size)
		if err != nil {
			return err
		}

		// The rest of the file is a hole, which only the size creates.
		if begin >= size {
			return dst.Truncate(size)
		}

		offset = min(end, begin+copyChunkSize)
		if err := cmp.Or(c.ctx.Err(), seek(src, begin), seek(dst, begin)); err != nil {
			return err
		}
		if _, err := io.CopyN(dst, src, offset-begin); err != nil {
			return err
		}
		c.Bytes += offset - begin
	}
	return nil
}

func (c *copier) verifyReadable(f *os.File) (err error) {
	for buf := make([]byte, 128<<10); err == nil; err = cmp.Or(c.ctx.Err(), err) {
		if _, err = f.Read(buf); err == io.EOF {
			return nil
		}
	}
	return err
}

func seek(f *os.File, to int64) error {
	_, err := f.Seek(to, io.SeekStart)
	return err
}

// applyAttrs gives e the attributes, as far as this user and the file system allow.
func (c *copier) applyAttrs(e dirEntry, attrs fileAttrs) (fatalErr error) {
	try := func(what string, err error) bool {
		if oserr.Is(err, syscall.EIO, syscall.EROFS) || errors.Is(err, fs.ErrNotExist) {
			fatalErr = e.wrapError(err)
		}
		return c.recordAttrResult(what, err)
	}

	const setIDs = 0o6000
	if !try("owners", chown(e, attrs)) && !attrs.IsDir() {
		attrs.mode &^= setIDs // the program would run with the rights of this user
	}
	for _, x := range attrs.xattrs { // after the owner, whose change removes capabilities
		try("extended attributes", setXattr(e, x))
	}
	if attrs.Mode()&fs.ModeSymlink == 0 {
		try("modes", chmod(e, attrs))
	}
	try("times", setTimes(e, attrs))
	return fatalErr
}

// recordAttrResult counts a failure, and reports whether there was none.
func (c *copier) recordAttrResult(what string, err error) bool {
	if err != nil {
		c.Unset[what]++
	}
	return err == nil
}
