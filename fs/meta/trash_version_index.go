package meta

import (
	"cmp"

	"dfs/blockstore"
	"dfs/cluster/level"
)

// The versions in the trash have an index, so that the leader can choose among them without reading the whole trash
// when space is short. A value of the index has:
//   - below level.Everyday: the inode, and only for overwritten contents;
//   - since level.Everyday: also the document and the blocks, for all kinds of saves;
//   - since level.WayBack: also how long the contents have lasted.

// IsVersion reports whether e has contents that a save has replaced, so that the rules for versions apply. A file that
// a restore has replaced counts as removed instead, and so does a file with further names.
func (e *TrashEntry) IsVersion() bool { return e.inVersionIndex || e.isOverwritten() }

// TrashVersion is an entry of the index of versions.
type TrashVersion struct {
	Key           TrashKey
	Ino, Document Ino
	Bytes         int64 // of its blocks, also the shared ones
	Lasted        Time  // for how long its file had these contents
}

func versionIndexKey(k TrashKey) []byte { return append(keyPrefix('V'), k.encode()[2:]...) }

// indexVersion adds e, whose inode has the given number of blocks, to the index of versions.
func (a *opApplier) indexVersion(e TrashEntry, blocks uint64) error {
	b := appendUint64(nil, uint64(e.Ino))
	if e.inVersionIndex {
		b = appendUint64(appendUint64(b, uint64(e.Document)), blocks)
	}

	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	if err != nil {
		return err
	}
	if e.inVersionIndex && formatLevel >= level.WayBack {
		n, err := a.peekInode(e.Ino)
		if err != nil {
			return err
		}
		b = appendUint64(b, uint64(contentsLifetime(e, &n)))
	}
	return a.tx.Set(versionIndexKey(e.Key), b)
}

// wholeVersionBytes is the size of a value of the index that has all fields.
const wholeVersionBytes = 32

// contentsLifetime returns for how long a file had the contents that are now the inode n of the entry e.
func contentsLifetime(e TrashEntry, n *Inode) Time { return max(0, e.Time-n.ContentsBegan()) }

// EachVersion calls fn for the versions, until it returns false. Those with the shortest Keep come first, and among
// them the oldest.
func (v *StateView) EachVersion(fn func(TrashVersion) (more bool, err error)) error {
	return scan(v.r, keyPrefix('V'), nil, func(k, b []byte) (bool, error) {
		key := readTrashKey(k)
		ino := Ino(uint64At(b, 0))
		if len(b) >= wholeVersionBytes {
			bytes := int64(uint64At(b, 16)) * blockstore.Size
			return fn(TrashVersion{key, ino, Ino(uint64At(b, 8)), bytes, Time(uint64At(b, 24))})
		}

		// The entry is from an earlier level, whose index lacks some fields.
		e, _, entryErr := getTrashEntry(v.r, key)
		n, _, err := getInode(v.r, ino)
		if err = cmp.Or(err, entryErr); err != nil {
			return false, err
		}
		return fn(TrashVersion{key, ino, e.Document, int64(n.Blocks) * blockstore.Size, contentsLifetime(e, &n)})
	})
}
