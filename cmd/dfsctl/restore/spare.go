package restore

import (
	"bytes"
	"io/fs"
	"os"
	"slices"
)

// statBothVersions returns the attributes of an earlier and of a present entry. ok is false if the present one cannot
// stay.
func (c *copier) statBothVersions(from, to dirEntry) (earlier, present fileAttrs, ok bool) {
	if !c.Sparing && len(c.Anchored) == 0 {
		return earlier, present, false
	}
	present, err := attributesOf(to)
	if err == nil {
		earlier, err = attributesOf(from)
	}
	return earlier, present, err == nil
}

// equal compares the attributes that a restore sets, except for the atime.
func (a fileAttrs) equal(b fileAttrs) bool {
	return a.Mode() == b.Mode() && a.uid == b.uid && a.gid == b.gid && a.device == b.device && a.mtime.Equal(b.mtime) &&
		slices.EqualFunc(a.xattrs, b.xattrs, func(x, y xattr) bool {
			return x.name == y.name && bytes.Equal(x.value, y.value)
		})
}

// keepIfUnchanged reports whether a present file stays in its place because it is unchanged, and then counts it.
func (c *copier) keepIfUnchanged(from, to dirEntry, earlier, present fileAttrs) bool {
	if !c.Sparing || earlier.IsDir() || !earlier.equal(present) || earlier.Size() != present.Size() {
		return false
	}

	_, linked := c.links[earlier.ino]
	// names must share a file exactly if they did before
	if sourceIno, spared := c.sparedInodes[present.ino]; linked || spared {
		if sourceIno != earlier.ino {
			return false
		}
	} else if !c.sameContents(from, to, earlier) {
		return false
	}

	if present.links > 1 {
		c.sparedInodes[present.ino] = earlier.ino
	}
	if earlier.links > 1 && !linked {
		c.links[earlier.ino] = to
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

	earlier, err := os.Open(from.sysPath())
	if err != nil {
		return false
	}
	defer earlier.Close()
	present, err := os.OpenFile(to.sysPath(), safeReadFlags, 0)
	if err != nil {
		return false
	}
	defer present.Close()

	size := a.Size()
	step := min(size, 1<<20)
	earlierBuf := make([]byte, step)
	presentBuf := make([]byte, step)
	for offset := int64(0); offset < size; offset += step {
		i, _ := earlier.ReadAt(earlierBuf, offset)
		j, _ := present.ReadAt(presentBuf, offset)
		if int64(i) != min(step, size-offset) || !bytes.Equal(earlierBuf[:i], presentBuf[:j]) || c.ctx.Err() != nil {
			return false
		}
	}
	return true
}
