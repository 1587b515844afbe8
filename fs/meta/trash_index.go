package meta

import (
	"cmp"

	"dfs/blockstore"
	"dfs/cluster/level"
	"dfs/cluster/state"
)

// Versions have an index, so that a shortage need not read the whole trash. Below level.Everyday it has only the
// inodes of overwritten contents. Since then it has the versions of all kinds of saves, with document and size. Since
// level.WayBack it also says how long their contents have lasted.

// IsVersion reports whether a save has replaced the contents of e, and the rules for versions apply. A file that a
// restore has replaced counts as removed, and so does one with further names.
func (e *TrashEntry) IsVersion() bool { return e.indexed || e.overwritten() }

// ThinsVersions reports whether the format level has the ops ProlongTrash and KeepVersionsNear.
func (v *FullView) ThinsVersions() (bool, error) {
	now, err := state.NewView(v.r).Level()
	return now >= level.Everyday, err
}

// TrashVersion is an entry of that index.
type TrashVersion struct {
	Key           TrashKey
	Ino, Document Ino
	Bytes         int64 // of its blocks, also the shared ones
	Lasted        Time  // for how long its file had these contents
}

func overwrittenKey(k TrashKey) []byte { return append(prefix('V'), k.encode()[2:]...) }

func (a *opApplier) indexVersion(e TrashEntry, blocks uint64) error {
	b := be(nil, uint64(e.Ino))
	if e.indexed {
		b = be(be(b, uint64(e.Document)), blocks)
	}

	now, err := a.form.levelIn(a.tx)
	if err != nil {
		return err
	}
	if e.indexed && now >= level.WayBack {
		n, err := a.peek(e.Ino)
		if err != nil {
			return err
		}
		b = be(b, uint64(lasted(e, &n)))
	}
	return a.tx.Set(overwrittenKey(e.Key), b)
}

// wholeVersionBytes is the size of a value of the index that has all fields.
const wholeVersionBytes = 32

// lasted returns for how long a file had the contents n, which e has put into the trash.
func lasted(e TrashEntry, n *Inode) Time { return max(0, e.Time-n.ContentsBegan()) }

// EachVersion calls fn for the versions, until it returns false. Those with the shortest Keep come first, and among
// them the oldest.
func (v *FullView) EachVersion(fn func(TrashVersion) (more bool, err error)) error {
	return scan(v.r, prefix('V'), nil, func(k, b []byte) (bool, error) {
		key := readTrashKey(k)
		ino := Ino(number(b, 0))
		if len(b) >= wholeVersionBytes {
			bytes := int64(number(b, 16)) * blockstore.Size
			return fn(TrashVersion{key, ino, Ino(number(b, 8)), bytes, Time(number(b, 24))})
		}

		e, _, entryErr := getTrashed(v.r, key)
		n, _, err := getInode(v.r, ino)
		if err = cmp.Or(err, entryErr); err != nil {
			return false, err
		}
		return fn(TrashVersion{key, ino, e.Document, int64(n.Blocks) * blockstore.Size, lasted(e, &n)})
	})
}
