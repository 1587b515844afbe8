package meta

import (
	"encoding/binary"

	"dfs/cluster/level"
	"dfs/net/wire"
)

// Since level.Safety, each name has a backlink: the way from an inode to its entry in a directory. One backlink is in
// the inode, and those of further hard links have keys of their own. A backlink is always true. But a name from before
// that level has none until AddBacklinks has reached it.

// backlink is the place of a dentry. The zero value is no place.
type backlink struct {
	dir Ino
	at  Cursor
}

func backlinksOf(i Ino) []byte { return be(prefix('b'), uint64(i)) }

func backlinkKey(i Ino, l backlink) []byte {
	return be(be(backlinksOf(i), uint64(l.dir)), uint64(l.at))
}

// append appends the form of l in an inode. The last byte of a cursor is nearly always 0, and then left out.
func (l backlink) append(b []byte) []byte {
	whole := uint64(min(l.at&0xff, 1))
	b = be(wire.AppendUint(b, uint64(l.dir)<<1|whole), uint64(l.at))
	return b[:len(b)-1+int(whole)]
}

func readBacklink(d *wire.Reader) backlink {
	var at [8]byte
	head := d.Uint()
	copy(at[:], d.Fixed(7+int(head&1)))
	return backlink{Ino(head >> 1), Cursor(binary.BigEndian.Uint64(at[:]))}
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

// backlinks returns the recorded places of n's names, without reading any dentry. They are complete if they are as many
// as n has names.
func backlinks(r reader, n *Inode) (list []backlink, complete bool, err error) {
	if n.back != (backlink{}) {
		list = append(list, n.back)
	}
	if len(list) < n.nameCount() {
		err = r.Scan(backlinksOf(n.Ino), nil, func(k, _ []byte) bool {
			list = append(list, backlink{Ino(number(k, 10)), Cursor(number(k, 18))})
			return true
		})
	}
	return list, err == nil && len(list) == n.nameCount(), err
}

// addBacklink records a name of n that has no backlink yet. It is no change for programs.
func (a *apply) addBacklink(n *node, l backlink) error {
	if now, err := a.form.levelIn(a.tx); err != nil || now < level.Safety {
		return err
	}
	if n.back != (backlink{}) {
		return a.tx.Set(backlinkKey(n.Ino, l), nil)
	}
	n.back, n.dirty = l, true
	return nil
}

// dropBacklink removes the backlink of a name of n, if it has one.
func (a *apply) dropBacklink(n *node, l backlink) error {
	if n.back == l {
		n.back, n.dirty = backlink{}, true
		return nil
	}
	if _, there, err := a.tx.Get(backlinkKey(n.Ino, l)); err != nil || !there {
		return err
	}
	return a.tx.Delete(backlinkKey(n.Ino, l))
}
