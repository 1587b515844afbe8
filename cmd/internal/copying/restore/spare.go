package restore

import (
	"bytes"
	"io/fs"
	"os"
	"slices"
)

// statBothVersions returns the attributes of an earlier and of a present entry. ok is false if the present one cannot
// stay.
func (c *copier) statBothVersions(from, to dirEntry) (snapshotAttrs, liveAttrs fileAttrs, ok bool) {
	if !c.Sparing && len(c.Anchored) == 0 {
		return snapshotAttrs, liveAttrs, false
	}
	liveAttrs, err := attributesOf(to)
	if err == nil {
		snapshotAttrs, err = attributesOf(from)
	}
	return snapshotAttrs, liveAttrs, err == nil
}

// equal compares the attributes that a restore sets, except for the atime.
func (a fileAttrs) equal(b fileAttrs) bool {
	return a.Mode() == b.Mode() && a.uid == b.uid && a.gid == b.gid && a.device == b.device && a.mtime.Equal(b.mtime) &&
		slices.EqualFunc(a.xattrs, b.xattrs, func(x, y xattr) bool {
			return x.name == y.name && bytes.Equal(x.value, y.value)
		})
}

// keepIfUnchanged reports whether a present file stays in its place because it is unchanged, and then counts it.
func (c *copier) keepIfUnchanged(from, to dirEntry, snapshotAttrs, liveAttrs fileAttrs) bool {
	if !c.Sparing || snapshotAttrs.IsDir() || !snapshotAttrs.equal(liveAttrs) ||
		snapshotAttrs.Size() != liveAttrs.Size() {
		return false
	}

	_, linked := c.restoredByInode[snapshotAttrs.ino]
	// names must share a file exactly if they did before
	if sourceIno, isKept := c.unchangedInodes[liveAttrs.ino]; linked || isKept {
		if sourceIno != snapshotAttrs.ino {
			return false
		}
	} else if !c.sameContents(from, to, snapshotAttrs) {
		return false
	}

	if liveAttrs.linkCount > 1 {
		c.unchangedInodes[liveAttrs.ino] = snapshotAttrs.ino
	}
	if snapshotAttrs.linkCount > 1 && !linked {
		c.restoredByInode[snapshotAttrs.ino] = to
	}

	c.Unchanged++
	c.countFile()
	return true
}

// sameContents compares two files of one type and size. Times prove nothing, because programs can set them.
func (c *copier) sameContents(from, to dirEntry, a fileAttrs) bool {
	if a.Mode()&fs.ModeSymlink != 0 {
		earlier, err := os.Readlink(from.sysPath())
		present, _ := os.Readlink(to.sysPath())
		return err == nil && earlier == present
	} else if !a.Mode().IsRegular() {
		return true
	}

	snapshotFile, err := os.Open(from.sysPath())
	if err != nil {
		return false
	}
	defer snapshotFile.Close()
	liveFile, err := os.OpenFile(to.sysPath(), safeReadFlags, 0)
	if err != nil {
		return false
	}
	defer liveFile.Close()

	size := a.Size()
	chunkSize := min(size, 1<<20)
	snapshotBuf := make([]byte, chunkSize)
	liveBuf := make([]byte, chunkSize)
	for offset := int64(0); offset < size; offset += chunkSize {
		i, _ := snapshotFile.ReadAt(snapshotBuf, offset)
		j, _ := liveFile.ReadAt(liveBuf, offset)
		if int64(i) != min(chunkSize, size-offset) || !bytes.Equal(snapshotBuf[:i], liveBuf[:j]) || c.ctx.Err() != nil {
			return false
		}
	}
	return true
}
