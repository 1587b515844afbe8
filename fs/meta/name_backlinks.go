package meta

import (
	"encoding/binary"
	"math"
	"slices"

	"dfs/cluster/level"
	"dfs/net/wire"
)

// A backlink leads from an inode to one of its entries in a directory. One backlink is stored in the inode, and those
// of further hard links have keys of their own. Backlinks exist since level.Safety. They are never outdated, but a name
// from before that level has none until AddBacklinks has reached it.

// backlink is the place of a dentry. The zero value is no place.
type backlink struct {
	dir    Ino
	cursor DirCursor
}

func backlinkPrefix(i Ino) []byte { return appendUint64(keyPrefix('b'), uint64(i)) }

func backlinkKey(i Ino, l backlink) []byte {
	return appendUint64(appendUint64(backlinkPrefix(i), uint64(l.dir)), uint64(l.cursor))
}

// A file with one name stores only the first 16 bits of its cursor, because the others would be the largest field of
// its inode. Such a backlink is truncated: it leads to a short range of dentries, and has truncatedCursorMark in place
// of the other bits. No real cursor has that mark, because the bit is beyond their range.
const (
	truncatedCursorShift           = 46
	truncatedCursorMark  DirCursor = 1 << 63
)

func (l backlink) isTruncated() bool { return l.cursor&truncatedCursorMark != 0 }

// truncated returns the truncated form of l, or l if its cursor does not fit.
func (l backlink) truncated() backlink {
	if l.cursor>>truncatedCursorShift <= math.MaxUint16 {
		l.cursor = l.cursor>>truncatedCursorShift<<truncatedCursorShift | truncatedCursorMark
	}
	return l
}

// truncatedPrefix returns the prefix of the keys of the dentries to which l may lead if it is truncated. The prefix
// ends with the 16 bits of the cursor that l has.
func (l backlink) truncatedPrefix() []byte {
	return dentKey(l.dir, l.cursor&^truncatedCursorMark)[:12:12]
}

// appendDir appends the directory of l, with a bit that says whether l is truncated. appendCursor appends the rest.
func (l backlink) appendDir(b []byte) []byte {
	return wire.AppendUint(b, uint64(l.dir)<<1|uint64(l.cursor>>63))
}

func (l backlink) appendCursor(b []byte) []byte {
	if l.isTruncated() {
		return binary.BigEndian.AppendUint16(b, uint16(l.cursor>>truncatedCursorShift))
	}
	return appendUint64(b, uint64(l.cursor))
}

func (l *backlink) readDir(d *wire.Reader) {
	head := d.Uint()
	l.dir = Ino(head >> 1)
	l.cursor = DirCursor(head) << 63
}

func (l *backlink) readCursor(d *wire.Reader) {
	if l.isTruncated() {
		l.cursor |= DirCursor(binary.BigEndian.Uint16(d.Fixed(2))) << truncatedCursorShift
	} else {
		l.cursor = DirCursor(binary.BigEndian.Uint64(d.Fixed(8))) &^ truncatedCursorMark
	}
}

// findDentry returns the dentry to which l, a backlink of ino, leads. If there is none, the result has the inode 0.
// known lists the backlinks of ino, so that a truncated one is not taken for another name of ino in the same range.
func (l backlink) findDentry(r stateReader, ino Ino, known []backlink) (found storedDentry, err error) {
	key := dentKey(l.dir, l.cursor&^truncatedCursorMark)
	if !l.isTruncated() {
		b, _, err := r.Get(key)
		if err == nil {
			found, err = decodeDent(l.cursor, b)
		}
		return found, err
	}

	err = scan(r, l.truncatedPrefix(), key, func(k, b []byte) (more bool, err error) {
		e, err := decodeDent(DirCursor(uint64At(k, 10)), b)
		if e.ino == ino && !slices.Contains(known, backlink{LiveIno(l.dir), e.cursor}) {
			found = e
		}
		return found.ino == 0, err
	})
	return found, err
}

// nameCount returns the number of directory entries that refer to n.
func (n *Inode) nameCount() int {
	switch {
	case n.Ino == Root:
		return 0
	case n.Type == Dir:
		return int(min(n.Nlink, 1))
	}
	return int(n.Nlink)
}

// backlinks returns the backlinks of n, without reading any dentry. complete reports whether each name of n has one.
func backlinks(r stateReader, n *Inode) (list []backlink, complete bool, err error) {
	if n.backlink != (backlink{}) {
		list = append(list, n.backlink)
	}

	// Only further hard links have keys, so most inodes need no scan.
	if len(list) < n.nameCount() {
		err = r.Scan(backlinkPrefix(n.Ino), nil, func(k, _ []byte) bool {
			list = append(list, backlink{Ino(uint64At(k, 10)), DirCursor(uint64At(k, 18))})
			return true
		})
	}
	return list, err == nil && len(list) == n.nameCount(), err
}

// FirstDir returns the directory of one of n's names, or 0 if none is known.
func (n *Inode) FirstDir() Ino { return n.backlink.dir }

// firstName returns one of n's names, or the zero NameInDir if none is known.
func firstName(r stateReader, n *Inode) (NameInDir, error) {
	list, _, err := backlinks(r, n)
	if err != nil || len(list) == 0 {
		return NameInDir{}, err
	}
	e, err := list[0].findDentry(r, n.Ino, list)
	if err != nil || e.ino != n.Ino {
		return NameInDir{}, err
	}
	return NameInDir{list[0].dir, e.name}, nil
}

// addBacklink records the backlink of a name of n that has none yet. It does not touch n, because programs see no
// change.
func (a *opApplier) addBacklink(n *loadedInode, l backlink) error {
	if formatLevel, err := a.inodeFormat.levelIn(a.tx); err != nil || formatLevel < level.Safety {
		return err
	}

	// The inode has room for one backlink. Further ones get keys.
	if n.backlink != (backlink{}) {
		return a.tx.Set(backlinkKey(n.Ino, l), nil)
	}

	// Only the backlink of a file's sole name is truncated. Later names get keys, and so cannot be taken for this one.
	if n.Type != Dir && n.Nlink == 1 {
		l = l.truncated()
	}
	n.backlink = l
	n.dirty = true
	return nil
}

// dropBacklink removes the backlink of a name of n, if it has one. n.Nlink must still count that name.
func (a *opApplier) dropBacklink(n *loadedInode, l backlink) error {
	// Unless the backlink in the inode is certainly that of this name, look for a key first: a truncated backlink may
	// match several names.
	if n.backlink != l && !(n.backlink.isTruncated() && n.Nlink == 1) {
		switch _, found, err := a.tx.Get(backlinkKey(n.Ino, l)); {
		case err != nil:
			return err
		case found:
			return a.tx.Delete(backlinkKey(n.Ino, l))
		case n.backlink != l.truncated():
			return nil
		}
	}
	n.backlink = backlink{}
	n.dirty = true
	return nil
}
