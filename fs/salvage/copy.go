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
	drive                   *recoveredMetadata
	blocks                  *extentReader
	hardLinked              map[meta.Ino]*stagedFile // files that have further names to come
	copiedBytes, totalBytes int64
}

// stagedFile is a finished file in the scratch directory.
type stagedFile struct {
	path      string   // "": nothing of it can be had
	namesLeft uint32   // number of names that it has not got yet
	loss      LostFile // without a Cause if it is whole
}

// copyDirectory copies the entries of dir. from is its path in the drive, and to its path in the target.
func (c *treeCopier) copyDirectory(ctx context.Context, dir meta.Ino, from, to string) error {
	isNameTaken := func(name string) bool {
		_, _, err := c.drive.view.LookupFold(dir, name)
		ino, _ := c.drive.view.Child(dir, name) // also finds a name whose inode is lost
		return err == nil || ino != 0
	}
	whole, err := c.drive.forEachEntry(ctx, dir, func(e meta.Dentry) error {
		return c.copyEntry(ctx, e.Inode, from+"/"+e.Name,
			targetEntry{dir: to, name: e.Name, ino: e.Inode.Ino, isNameTaken: isNameTaken})
	})
	if !whole {
		c.report.Missing = append(c.report.Missing,
			LostFile{
				Path:  c.displayPath(from),
				Cause: "names in this directory may be lost, because " + damagedMetadataCause,
			})
	}
	return err
}

func (c *treeCopier) copyEntry(ctx context.Context, st meta.Inode, from string, entry targetEntry) error {
	if changed := time.Unix(0, int64(st.Ctime)).UTC(); changed.After(c.report.Changed) {
		c.report.Changed = changed
	}
	attrs, err := c.drive.attributes(st)
	switch {
	case err != nil:
		return err
	case st.Type == 0:
		c.report.Missing = append(c.report.Missing,
			LostFile{Path: c.displayPath(from), Cause: "its inode cannot be read"})
		return nil
	case st.Type == meta.Dir:
		return c.copySubdirectory(ctx, attrs, from, entry)
	}
	return c.copyFile(ctx, attrs, from, entry)
}

// displayPath returns a path below Options.Only as a path of the drive, for people.
func (c *treeCopier) displayPath(from string) string {
	return printable(path.Join("/", c.opts.Only, from))
}

func (c *treeCopier) copySubdirectory(ctx context.Context, attrs fileAttributes, from string, entry targetEntry) error {
	to, err := c.target.createEntry(entry, c.target.mkdir)
	if err != nil {
		return c.recordFailure(LostFile{Path: c.displayPath(from)}, err)
	}

	c.noteName(from, entry, to)
	c.report.Directories++
	if cause := c.drive.doubtReasons[attrs.Ino]; cause != "" {
		c.report.Missing = append(c.report.Missing,
			LostFile{
				Path:  c.displayPath(from),
				Cause: "the owner and rights of this directory may be wrong, because " + cause,
			})
	}
	if err := c.copyDirectory(ctx, attrs.Ino, from, to); err != nil {
		return err
	}
	return c.target.setDirectory(to, attrs)
}

func (c *treeCopier) noteName(from string, entry targetEntry, to string) {
	if filepath.Base(to) != entry.name {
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
func (c *treeCopier) copyFile(ctx context.Context, attrs fileAttributes, from string, entry targetEntry) (err error) {
	staged := c.hardLinked[attrs.Ino]
	if staged == nil {
		if staged, err = c.stageFile(ctx, attrs); err != nil {
			return errors.Join(c.recordFailure(LostFile{Path: c.displayPath(from), Size: attrs.Size}, err), ctx.Err())
		}
	}

	loss := staged.loss
	to := ""
	loss.Path = c.displayPath(from)
	loss.Size = attrs.Size
	delete(c.hardLinked, attrs.Ino)
	entry.partial = loss.Cause != ""

	if staged.path != "" {
		to, err = c.target.createEntry(entry, func(to string) error {
			if staged.namesLeft > 1 && c.target.link(staged.path, to) == nil {
				staged.namesLeft--
				c.hardLinked[attrs.Ino] = staged
				return nil
			}
			return c.target.move(staged.path, to) // without hard links, the next name gets a copy
		})
	}

	switch {
	case err != nil:
		return c.recordFailure(loss, err)
	case entry.partial:
		loss.Partial = printable(to)
		c.report.Missing = append(c.report.Missing, loss)
	default:
		c.noteName(from, entry, to)
		c.report.Files++
	}
	return nil
}

// stageFile makes a file in the scratch directory.
func (c *treeCopier) stageFile(ctx context.Context, attrs fileAttributes) (staged *stagedFile, err error) {
	staged = &stagedFile{path: c.target.scratchPath(), namesLeft: attrs.Nlink}
	bytesBefore := c.report.Bytes
	switch attrs.Type {
	case meta.File:
		err = c.writeFile(ctx, attrs.Inode, staged)
	case meta.Symlink:
		err = os.Symlink(attrs.Target, staged.path)
	default:
		err = makeNode(staged.path, attrs.Inode)
	}

	if staged.loss.Cause == "" {
		staged.loss.Cause = c.drive.doubtReasons[attrs.Ino]
	}

	// A file of which every byte is lost gets no partial copy.
	if err == nil && (len(staged.loss.Ranges) == 0 || c.report.Bytes > bytesBefore) {
		return staged, c.target.setAttributes(attrTarget{path: staged.path}, attrs)
	}

	if removeErr := os.Remove(staged.path); err == nil && !errors.Is(removeErr, fs.ErrNotExist) {
		err = removeErr
	}
	staged.path = ""
	c.report.Bytes = bytesBefore
	return staged, err
}

// writeFile writes the bytes of st. Holes stay holes, and so do lost ranges.
func (c *treeCopier) writeFile(ctx context.Context, st meta.Inode, staged *stagedFile) (err error) {
	f, err := os.OpenFile(staged.path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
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
		c.copiedBytes = min(c.copiedBytes+n, c.totalBytes)
		c.opts.Progress(Progress{Files, c.copiedBytes, c.totalBytes})
		return n
	}

	writeData := func(off int64, p []byte) error {
		// The scratch databases may compact at any moment, so the files must not take their room.
		if err := c.target.checkSpace(int64(len(p))+scratchReserveBytes/2,
			"the next blocks and the scratch data"); err != nil {
			return err
		}
		n, err := f.WriteAt(p[:advance(off, int64(len(p)))], off)
		c.report.Bytes += int64(n)
		return err
	}

	recordLoss := func(off, n int64, cause string) {
		if n = advance(off, n); n > 0 {
			staged.loss.addRange(off, n, cause)
		}
	}

	for off, more := int64(0), true; more; {
		var list extent.Map
		if c.drive.gaps.hitsGapDuring(func() { list, err = c.drive.view.ExtentsFrom(st.Ino, off, pageSize) }) {
			c.drive.doubtReasons[st.Ino] = damagedMetadataCause
		}
		if err != nil {
			staged.loss.addRange(off, st.Size-off, oneLine("its map cannot be read: %v", []any{err}))
			err = nil
			break
		}

		for _, e := range list {
			c.drive.noteMapped(st.Ino, e)
			off = e.End()
			end = min(e.ValidEnd(), st.Size)
			if err == nil {
				err = c.blocks.read(ctx, e, writeData, recordLoss)
			}
		}
		more = len(list) == pageSize
		if err != nil {
			return err
		}
	}

	// Bytes that only a journal has are newer than the map, so they are written last.
	end = st.Size
	for _, rec := range c.drive.journaledWrites[st.Ino] {
		rec.ForEachRun(func(off int64, p []byte) {
			if err == nil {
				err = writeData(off, p)
			}
		})
	}

	if staged.loss.Cause == "" {
		staged.loss.Cause = c.drive.doubtReason(st)
	}
	if err != nil {
		return err
	}
	return f.Truncate(st.Size)
}
