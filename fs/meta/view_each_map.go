package meta

import "dfs/fs/extent"

// inodePageSize is the number of inodes whose maps EachMap reads with one scan.
const inodePageSize = 256

// EachMap calls onInode for all stored inodes in the order of their numbers, including orphans, the trash and shadows.
// After each call it calls onPiece for the pieces of that inode, as Extents would return them. The *Inode is valid
// until the next call of onInode. The first error ends the walk, and is returned.
//
// EachMap reads the keys in their order, which is many times faster than a walk through the directories.
func (v *StateView) EachMap(onInode func(*Inode) error, onPiece func(extent.Extent) error) error {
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
		if err := v.eachMapInPage(page, onInode, onPiece); err != nil {
			return err
		}
	}
}

// eachMapInPage is EachMap for a page of consecutive inodes, which must not be empty.
func (v *StateView) eachMapInPage(
	page []Inode, onInode func(*Inode) error, onPiece func(extent.Extent) error,
) error {
	var n *Inode
	var truncations pendingTruncations

	// visitRecord passes a record of the current inode n to onPiece, unless Extents would leave it out: a truncation
	// has removed it, or it is a far-only record of a shadow.
	visitRecord := func(rec extentRecord) error {
		if rec.Off >= n.Size || truncations.isDoomed(rec) || (n.Ino.IsShadow() && rec.isFarOnly()) {
			return nil
		}
		m := extent.Map{rec.Extent}
		if err := v.fillStripePeers(m); err != nil {
			return err
		}
		return onPiece(m[0])
	}

	// advanceTo passes the inodes of the page up to ino to onInode. The last of them becomes n.
	advanceTo := func(ino Ino) (err error) {
		for err == nil && len(page) > 0 && page[0].Ino <= ino {
			n = &page[0]
			page = page[1:]
			if truncations, err = loadTruncations(v.r, n); err == nil {
				err = onInode(n)
			}
			if err == nil && n.inline != "" {
				err = visitRecord(n.inlineRecord())
			}
		}
		return err
	}

	last := page[len(page)-1].Ino
	err := scan(v.r, keyPrefix('x'), extentPrefix(page[0].Ino), func(k, b []byte) (bool, error) {
		ino := Ino(uint64At(k, 2))

		// Skip a record whose inode is not in the page. The scan ends once it has passed the page.
		if err := advanceTo(ino); err != nil || ino != n.Ino {
			return ino < last, err
		}
		rec, err := decodeRecord(int64(uint64At(k, 10)), b)
		if err != nil {
			return false, err
		}
		return true, visitRecord(rec)
	})
	if err != nil {
		return err
	}

	// The scan has not reached the inodes after its last record.
	return advanceTo(last)
}
