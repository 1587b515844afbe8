package salvage

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"time"

	"dfs/fs/extent"
	"dfs/fs/meta"
)

// treeCopier copies the tree of a drive into the target.
type treeCopier struct {
	*salvageRun
	drive       *driveView
	blocks      *extentReader
	links       map[meta.Ino]*stagedFile // files that have further names to come
	done, total int64
}

// stagedFile is a finished file in the scratch directory.
type stagedFile struct {
	path  string   // "": nothing of it can be had
	names uint32   // number of names that it has not got yet
	loss  LostFile // without a Cause if it is whole
}

// copyDirectory copies the entries of dir. from is its path in the drive, and to its path in the target.
func (c *treeCopier) copyDirectory(ctx context.Context, dir meta.Ino, from, to string) error {
	taken := func(name string) bool {
		_, _, err := c.drive.view.LookupFold(dir, name)
		ino, _ := c.drive.view.Child(dir, name) // also finds a name whose inode is lost
		return err == nil || ino != 0
	}
	whole, err := c.drive.forEachEntry(ctx, dir, func(e meta.Dentry) error {
		return c.copyEntry(ctx, e.Inode, from+"/"+e.Name,
			targetEntry{dir: to, name: e.Name, ino: e.Inode.Ino, taken: taken})
	})
	if !whole {
		c.report.Missing = append(c.report.Missing,
			LostFile{Path: c.displayPath(from), Cause: "names in this directory may be lost, because " + inGap})
	}
	return err
}

func (c *treeCopier) copyEntry(ctx context.Context, st meta.Inode, from string, at targetEntry) error {
	if changed := time.Unix(0, int64(st.Ctime)).UTC(); changed.After(c.report.Changed) {
		c.report.Changed = changed
	}
	a, err := c.drive.attributes(st)
	switch {
	case err != nil:
		return err
	case st.Type == 0:
		c.report.Missing = append(c.report.Missing,
			LostFile{Path: c.displayPath(from), Cause: "its inode cannot be read"})
		return nil
	case st.Type == meta.Dir:
		return c.copySubdirectory(ctx, a, from, at)
	}
	return c.copyFile(ctx, a, from, at)
}

// displayPath returns a path below Options.Only as a path of the drive, for people.
func (c *treeCopier) displayPath(from string) string {
	return printable(path.Join("/", c.opts.Only, from))
}

func (c *treeCopier) copySubdirectory(ctx context.Context, a fileAttributes, from string, at targetEntry) error {
	to, err := c.target.createEntry(at, c.target.mkdir)
	if err != nil {
		return c.recordFailure(LostFile{Path: c.displayPath(from)}, err)
	}

	c.noteName(from, at, to)
	c.report.Directories++
	if cause := c.drive.doubtful[a.Ino]; cause != "" {
		c.report.Missing = append(c.report.Missing,
			LostFile{Path: c.displayPath(from),
				Cause: "the owner and rights of this directory may be wrong, because " + cause})
	}
	if err := c.copyDirectory(ctx, a.Ino, from, to); err != nil {
		return err
	}
	return c.target.setDirectory(to, a)
}

func (c *treeCopier) noteName(from string, at targetEntry, to string) {
	if filepath.Base(to) != at.name {
		c.report.addNote("%s is saved as %s, because its name is not possible there", c.displayPath(from),
			printable(to))
	}
}

// recordFailure lists a file that the target does not take. It returns the error if the target will take no others
// either.
func (c *treeCopier) recordFailure(l LostFile, err error) error {
	if isFatal(err) {
		return err
	}
	for inner := err; inner != nil; inner = errors.Unwrap(inner) { // the paths in it mean nothing to the user
		err = inner
	}
	l.Cause = "the target does not take it: " + err.Error()
	l.Ranges = nil
	c.report.Missing = append(c.report.Missing, l)
	return nil
}

// copyFile copies one name of anything but a directory.
func (c *treeCopier) copyFile(ctx context.Context, a fileAttributes, from string, at targetEntry) (err error) {
	s := c.links[a.Ino]
	if s == nil {
		if s, err = c.stage(ctx, a); err != nil {
			return errors.Join(c.recordFailure(LostFile{Path: c.displayPath(from), Size: a.Size}, err), ctx.Err())
		}
	}

	loss := s.loss
	to := ""
	loss.Path = c.displayPath(from)
	loss.Size = a.Size
	delete(c.links, a.Ino)
	at.partial = loss.Cause != ""

	if s.path != "" {
		to, err = c.target.createEntry(at, func(to string) error {
			if s.names > 1 && c.target.link(s.path, to) == nil {
				s.names--
				c.links[a.Ino] = s
				return nil
			}
			return c.target.move(s.path, to) // without hard links, the next name gets a copy
		})
	}

	switch {
	case err != nil:
		return c.recordFailure(loss, err)
	case at.partial:
		loss.Partial = printable(to)
		c.report.Missing = append(c.report.Missing, loss)
	default:
		c.noteName(from, at, to)
		c.report.Files++
	}
	return nil
}

// stage makes a file in the scratch directory.
func (c *treeCopier) stage(ctx context.Context, a fileAttributes) (s *stagedFile, err error) {
	s = &stagedFile{path: c.target.scratchPath(), names: a.Nlink}
	before := c.report.Bytes
	switch a.Type {
	case meta.File:
		err = c.writeFile(ctx, a.Inode, s)
	case meta.Symlink:
		err = os.Symlink(a.Target, s.path)
	default:
		err = makeNode(s.path, a.Inode)
	}

	if s.loss.Cause == "" {
		s.loss.Cause = c.drive.doubtful[a.Ino]
	}

	// A file of which every byte is lost gets no partial copy.
	if err == nil && (len(s.loss.Ranges) == 0 || c.report.Bytes > before) {
		return s, c.target.setAttributes(attrTarget{path: s.path}, a)
	}

	if removeErr := os.Remove(s.path); err == nil && !errors.Is(removeErr, fs.ErrNotExist) {
		err = removeErr
	}
	s.path = ""
	c.report.Bytes = before
	return s, err
}

// writeFile writes the bytes of st. Holes stay holes, and so do lost ranges.
func (c *treeCopier) writeFile(ctx context.Context, st meta.Inode, s *stagedFile) (err error) {
	f, err := os.OpenFile(s.path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}

	defer func() {
		if err == nil {
			err = c.target.sync(f)
		}
		if cerr := f.Close(); err == nil {
			err = cerr
		}
	}()

	end := st.Size // of the valid bytes in the present extent
	advance := func(off, n int64) int64 {
		n = max(0, min(n, end-off))
		c.done = min(c.done+n, c.total)
		c.opts.Progress(Progress{Files, c.done, c.total})
		return n
	}

	good := func(off int64, p []byte) error {
		// The scratch databases may compact at any moment, so the files must not take their room.
		if err := c.target.checkSpace(int64(len(p))+scratchSpare/2,
			"the next blocks and the scratch data"); err != nil {
			return err
		}
		n, err := f.WriteAt(p[:advance(off, int64(len(p)))], off)
		c.report.Bytes += int64(n)
		return err
	}

	lost := func(off, n int64, cause string) {
		if n = advance(off, n); n > 0 {
			s.loss.addRange(off, n, cause)
		}
	}

	for off, more := int64(0), true; more; {
		var list extent.Map
		if c.drive.gaps.touchedDuring(func() { list, err = c.drive.view.ExtentsFrom(st.Ino, off, pageSize) }) {
			c.drive.doubtful[st.Ino] = inGap
		}
		if err != nil {
			s.loss.addRange(off, st.Size-off, oneLine("its map cannot be read: %v", []any{err}))
			err = nil
			break
		}

		for _, e := range list {
			c.drive.noteMapped(st.Ino, e)
			off = e.End()
			end = min(e.ValidEnd(), st.Size)
			if err == nil {
				err = c.blocks.read(ctx, e, good, lost)
			}
		}
		more = len(list) == pageSize
		if err != nil {
			return err
		}
	}

	// Bytes that only a journal has are newer than the map, so they are written last.
	end = st.Size
	for _, rec := range c.drive.unflushed[st.Ino] {
		rec.Each(func(off int64, p []byte) {
			if err == nil {
				err = good(off, p)
			}
		})
	}

	if s.loss.Cause == "" {
		s.loss.Cause = c.drive.doubtReason(st)
	}
	if err != nil {
		return err
	}
	return f.Truncate(st.Size)
}
