package meta

import "dfs/fs/extent"

// inodePageSize is the number of inodes whose maps EachMap reads with one scan.
const inodePageSize = 256

// EachMap calls inode for all stored inodes in the order of their numbers, including orphans, the trash and shadows.
// After each call it calls piece for the pieces of that inode, as Extents would return them. The *Inode is valid until
// the next call of inode. The first error ends the walk, and is returned.
//
// EachMap reads the keys in their order, which is many times faster than a walk through the directories.
func (v *StateView) EachMap(inode func(*Inode) error, piece func(extent.Extent) error) error {
	page := make([]Inode, 0, inodePageSize)
	for from := Ino(0); ; from, page = page[len(page)-1].Ino+1, page[:0] {
		err := scan(v.r, keyPrefix('i'), inodeKey(from), func(k, b []byte) (bool, error) {
			n, err := decodeInode(Ino(uint64At(k, 2)), b)
			page = append(page, n)
			return len(page) < inodePageSize, err
		})
		if err != nil || len(page) == 0 {
			return err
		}
		if err := v.eachMapOf(page, inode, piece); err != nil {
			return err
		}
	}
}

// eachMapOf is EachMap for some consecutive inodes.
func (v *StateView) eachMapOf(
	page []Inode, inode func(*Inode) error, piece func(extent.Extent) error,
) error {
	var n *Inode
	var truncations pendingTruncations

	// visit passes a record of the current inode n to piece, unless Extents would leave it out.
	visit := func(rec extentRecord) error {
		if rec.Off >= n.Size || truncations.isDoomed(rec) || (n.Ino.IsShadow() && rec.isFarOnly()) {
			return nil
		}
		m := extent.Map{rec.Extent}
		if err := v.fillStripePeers(m); err != nil {
			return err
		}
		return piece(m[0])
	}

	// advance passes the inodes of the page up to the given one to inode. The last of them becomes n.
	advance := func(to Ino) (err error) {
		for err == nil && len(page) > 0 && page[0].Ino <= to {
			n = &page[0]
			page = page[1:]
			if truncations, err = loadTruncations(v.r, n); err == nil {
				err = inode(n)
			}
			if err == nil && n.inline != "" {
				err = visit(n.inlineRecord())
			}
		}
		return err
	}

	last := page[len(page)-1].Ino
	err := scan(v.r, keyPrefix('x'), extentPrefix(page[0].Ino), func(k, b []byte) (bool, error) {
		ino := Ino(uint64At(k, 2))
		if err := advance(ino); err != nil || ino != n.Ino {
			return ino < last, err
		}
		rec, err := decodeRecord(int64(uint64At(k, 10)), b)
		if err != nil {
			return false, err
		}
		return true, visit(rec)
	})
	if err != nil {
		return err
	}

	// Inodes without records come up in no key of the scan.
	return advance(last)
}
