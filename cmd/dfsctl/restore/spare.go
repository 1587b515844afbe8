package restore

import (
	"bytes"
	"io/fs"
	"os"
	"slices"
)

// bothVersions returns the attributes of an earlier and of a present entry. ok is false if the present one cannot stay.
func (c *copier) bothVersions(from, to dirEntry) (then, now fileAttrs, ok bool) {
	if !c.Sparing && len(c.Anchored) == 0 {
		return then, now, false
	}
	now, err := attributesOf(to)
	if err == nil {
		then, err = attributesOf(from)
	}
	return then, now, err == nil
}

// equal compares the attributes that a restore sets, except for the atime.
func (a fileAttrs) equal(b fileAttrs) bool {
	return a.Mode() == b.Mode() && a.uid == b.uid && a.gid == b.gid && a.device == b.device && a.mtime.Equal(b.mtime) &&
		slices.EqualFunc(a.xattrs, b.xattrs, func(x, y xattr) bool {
			return x.name == y.name && bytes.Equal(x.value, y.value)
		})
}

// spareIfUnchanged reports whether a present file stays in its place because it is unchanged, and then counts it.
func (c *copier) spareIfUnchanged(from, to dirEntry, then, now fileAttrs) bool {
	if !c.Sparing || then.IsDir() || !then.equal(now) || then.Size() != now.Size() {
		return false
	}

	_, linked := c.links[then.ino]
	if stands, spared := c.spared[now.ino]; linked || spared { // names must share a file exactly if they did before
		if stands != then.ino {
			return false
		}
	} else if !c.sameContents(from, to, then) {
		return false
	}

	if now.links > 1 {
		c.spared[now.ino] = then.ino
	}
	if then.links > 1 && !linked {
		c.links[then.ino] = to
	}

	c.Unchanged++
	c.countFile()
	return true
}

// sameContents compares two files of one type and size. Times prove nothing, because programs can set them.
func (c *copier) sameContents(from, to dirEntry, a fileAttrs) bool {
	if a.Mode()&fs.ModeSymlink != 0 {
		then, err := os.Readlink(from.sysPath())
		now, _ := os.Readlink(to.sysPath())
		return err == nil && then == now
	} else if !a.Mode().IsRegular() {
		return true
	}

	then, err := os.Open(from.sysPath())
	if err != nil {
		return false
	}
	defer then.Close()
	now, err := os.OpenFile(to.sysPath(), readOnlyThis, 0)
	if err != nil {
		return false
	}
	defer now.Close()

	size := a.Size()
	step := min(size, 1<<20)
	x, y := make([]byte, step), make([]byte, step)
	for at := int64(0); at < size; at += step {
		i, _ := then.ReadAt(x, at)
		j, _ := now.ReadAt(y, at)
		if int64(i) != min(step, size-at) || !bytes.Equal(x[:i], y[:j]) || c.ctx.Err() != nil {
			return false
		}
	}
	return true
}
