package meta

import (
	"cmp"

	"dfs/blockstore"
	"dfs/cluster/level"
	"dfs/cluster/state"
)

// Versions have an index, so that a shortage need not read the whole trash. Below level.Everyday it has only the
// inodes of overwritten contents. Since then it has the versions of all kinds of saves, with document and size.

// IsVersion reports whether a save has replaced the contents of e, and the rules for versions apply. A file that a
// restore has replaced counts as removed, and so does one with further names.
func (e *Trashed) IsVersion() bool { return e.indexed || e.overwritten() }

// ThinsVersions reports whether the format level has the ops Prolong and KeepNear.
func (v *Image) ThinsVersions() (bool, error) {
	now, err := state.NewView(v.r).Level()
	return now >= level.Everyday, err
}

// Version is an entry of that index.
type Version struct {
	Key           TrashKey
	Ino, Document Ino
	Bytes         int64 // of its blocks, also the shared ones
}

func overwrittenKey(k TrashKey) []byte { return append(prefix('V'), k.encode()[2:]...) }

func (a *apply) indexVersion(e Trashed, blocks uint64) error {
	b := be(nil, uint64(e.Ino))
	if e.indexed {
		b = be(be(b, uint64(e.Document)), blocks)
	}
	return a.tx.Set(overwrittenKey(e.Key), b)
}

// EachVersion calls fn for the versions, until it returns false. Those with the shortest Keep come first, and among
// them the oldest.
func (v *Image) EachVersion(fn func(Version) (more bool, err error)) error {
	return scan(v.r, prefix('V'), nil, func(k, b []byte) (bool, error) {
		key, ino, document, blocks := readTrashKey(k), Ino(number(b, 0)), Ino(number(b, 8)), number(b, 16)
		if document == 0 {
			e, _, entryErr := getTrashed(v.r, key)
			n, _, err := getInode(v.r, ino)
			if err = cmp.Or(err, entryErr); err != nil {
				return false, err
			}
			document, blocks = e.Document, n.Blocks
		}
		return fn(Version{key, ino, document, int64(blocks) * blockstore.Size})
	})
}
