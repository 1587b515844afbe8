package meta

import (
	"cmp"

	"dfs/blockstore"
	"dfs/cluster/level"
)

// Versions have an index, so that a shortage need not read the whole trash. Below level.Everyday it has only the
// inodes of overwritten contents. Since then it has the versions of all kinds of saves, with document and size. Since
// level.WayBack it also says how long their contents have lasted.

// IsVersion reports whether a save has replaced the contents of e, and the rules for versions apply. A file that a
// restore has replaced counts as removed, and so does one with further names.
func (e *TrashEntry) IsVersion() bool { return e.inVersionIndex || e.isOverwritten() }

// TrashVersion is an entry of that index.
type TrashVersion struct {
	Key           TrashKey
	Ino, Document Ino
	Bytes         int64 // of its blocks, also the shared ones
	Lasted        Time  // for how long its file had these contents
}

func versionIndexKey(k TrashKey) []byte { return append(keyPrefix('V'), k.encode()[2:]...) }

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

// contentsLifetime returns for how long a file had the contents n, which e has put into the trash.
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
