package meta

import (
	"slices"

	"dfs/cluster/level"
	"dfs/net/wire"
)

// AddBacklinks takes the next step of a walk over all names of the drive, and records the backlinks that names from
// before level.Safety lack. It changes no timestamps. Repeat it while Result.More is true.
type AddBacklinks struct{}

func (AddBacklinks) kind() *opDescriptor { return addBacklinksOp }

var addBacklinksOp = registerOp(opSpec[AddBacklinks]{
	number:   65,
	name:     "add backlinks",
	OpTraits: OpTraits{Bookkeeping, NeedsRoom, Proposed},
	sender:   admins,
	fields:   func(*wire.FieldCodec, *AddBacklinks) {},
	apply:    (*opApplier).addBacklinks,
})

// The value of backlinkWalkKey is the key of the dentry at which the walk continues. It is empty after the walk.
var backlinkWalkKey = []byte{tag, 'B'}

// AllBacklinked reports whether every name of the drive has a backlink, so that Names always returns all of them.
func (v *StateView) AllBacklinked() (bool, error) { return allBacklinked(v.r) }

func allBacklinked(r stateReader) (bool, error) {
	next, begun, err := r.Get(backlinkWalkKey)
	return begun && len(next) == 0, err
}

// skipBacklinkWalk marks the walk as finished, because a new drive has no names without backlinks.
func (a *opApplier) skipBacklinkWalk() error {
	if formatLevel, err := a.inodeFormat.levelIn(a.tx); err != nil || formatLevel < level.Safety {
		return err
	}
	return a.tx.Set(backlinkWalkKey, nil)
}

func (a *opApplier) addBacklinks(AddBacklinks) (Result, error) {
	from, begun, err := a.tx.Get(backlinkWalkKey)
	if err != nil || (begun && len(from) == 0) {
		return Result{}, err
	}

	var keys [][]byte
	var inos []Ino

	// The scan reads one key more than the op may handle. The next op begins at that key.
	err = scan(a.tx, keyPrefix('d'), from, func(k, b []byte) (bool, error) {
		// The inodes of the live drive sort first, so the walk ends at the first other slot.
		if Ino(uint64At(k, 2)).slot() != liveSlot {
			return false, nil
		}
		e, err := decodeDent(0, b)
		keys = append(keys, slices.Clone(k))
		inos = append(inos, e.ino)
		return len(keys) <= DropMax, err
	})
	if err != nil {
		return Result{}, err
	}

	bytes := 0
	for i, k := range keys {
		if i == DropMax || bytes > opBytesMax {
			return Result{More: true}, a.tx.Set(backlinkWalkKey, k)
		}
		n, err := a.loadInode(inos[i])
		if err != nil {
			return Result{}, err
		}

		l := backlink{Ino(uint64At(k, 2)), DirCursor(uint64At(k, 10))}
		// Skip an empty value, and a name whose backlink is in its inode.
		if n == nil || n.backlink == l || n.backlink == l.truncated() {
			continue
		}

		_, found, err := a.tx.Get(backlinkKey(n.Ino, l))
		if err == nil && !found {
			bytes += n.storedBytes()
			err = a.addBacklink(n, l)
		}
		if err != nil {
			return Result{}, err
		}
	}
	return Result{}, a.tx.Set(backlinkWalkKey, nil)
}
