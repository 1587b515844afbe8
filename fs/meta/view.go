package meta

import (
	"slices"

	"dfs/blockstore/kv"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/net/fault"
)

// StateView is the state after one log index. It implements View, and has further queries for background
// work such as repair.
type StateView struct {
	r         *snapshotAwareReader
	index     uint64
	lastInode Inode // the inode read last, cached because a read of its map often follows; empty if Ino is 0

	lastStripe Stripe                       // the stripe read last, cached; empty if its field Data is 0
	checker    *placement.RedundancyChecker // cached; nil before its first use
	state      snapshotAwareReader          // r points here, which saves an allocation
}

var _ View = (*StateView)(nil)

// NewView returns a view of r, the state after index. It is not safe for concurrent use. Closing the view closes r.
func NewView(r kv.Reader, index uint64) *StateView {
	return newStateView(r, index)
}

func newStateView(r stateReader, index uint64) *StateView {
	v := &StateView{state: newSnapshotAwareReader(r), index: index}
	v.r = &v.state
	return v
}

func (v *StateView) Index() uint64 { return v.index }
func (v *StateView) Close()        { v.r.Close() }

// Stat implements View.
func (v *StateView) Stat(ino Ino) (Inode, error) {
	if ino != 0 && v.lastInode.Ino == ino {
		return v.lastInode, nil
	}
	n, ok, err := v.r.readInode(ino)
	switch {
	case err != nil:
	case !ok:
		err = fault.New("stat", fault.NotExist, "inode %d", ino)
	default:
		v.lastInode = n
	}
	return n, err
}

// Lookup implements View.
func (v *StateView) Lookup(dir Ino, name string) (Inode, error) {
	n, _, err := v.lookupWith(dir, name, findDent)
	return n, err
}

// LookupFold implements View.
func (v *StateView) LookupFold(dir Ino, name string) (Inode, string, error) {
	return v.lookupWith(dir, name, findFolded)
}

// Child returns the inode number in an entry of a directory, or 0 if there is none. It does not read that inode.
func (v *StateView) Child(dir Ino, name string) (Ino, error) {
	e, _, err := v.findEntry(dir, name, findDent)
	return e.ino, err
}

// nameLookupFunc is findDent or findFolded.
type nameLookupFunc func(stateReader, *Inode, string) (storedDentry, bool, error)

// findEntry returns the entry that find finds for a name in dir. It fails if dir is no directory, or the name is too
// long.
func (v *StateView) findEntry(
	dir Ino, name string, find nameLookupFunc,
) (_ storedDentry, ok bool, err error) {
	d, err := v.statDir(dir)
	if err != nil {
		return storedDentry{}, false, err
	}
	if len(name) > NameMax {
		return storedDentry{}, false, checkName(name)
	}
	v.lastInode = d // a pointer to d would cost an allocation
	return find(v.r, &v.lastInode, name)
}

// lookupWith returns the inode that find finds for a name in dir, and the name as it is spelled there.
func (v *StateView) lookupWith(dir Ino, name string, find nameLookupFunc) (Inode, string, error) {
	e, ok, err := v.findEntry(dir, name, find)
	if err != nil {
		return Inode{}, "", err
	}

	// No entry has the name, but it may be that of the hidden directory of snapshots.
	if !ok {
		n, err := v.snapshotDirOf(dir, name)
		if err != nil {
			return Inode{}, "", err
		}
		return n, name, nil
	}
	n, err := v.Stat(e.ino)
	return n, e.name, err
}

// List implements View.
func (v *StateView) List(dir Ino, after DirCursor, limit int) ([]Dentry, error) {
	if _, err := v.statDir(dir); err != nil {
		return nil, err
	}
	list, err := v.Entries(dir, after, limit)
	if err != nil {
		return nil, err
	}
	return v.withInodes(list)
}

// withInodes fills in the whole inode of each entry in a result of Entries.
func (v *StateView) withInodes(list []Dentry) (_ []Dentry, err error) {
	for i := range list {
		list[i].Inode, err = v.Stat(list[i].Inode.Ino)
		if err != nil {
			return nil, err
		}
	}
	return list, nil
}

// ListBare implements View.
func (v *StateView) ListBare(dir Ino, after DirCursor, limit int) ([]Dentry, error) {
	d, err := v.statDir(dir)
	if err != nil {
		return nil, err
	}
	list, err := v.reachableEntries(&d, after, limit)
	if err == nil && dir.slot() == snapshotDirSlot {
		return v.withInodes(list) // each entry is in another snapshot, which Inode.ShownIno must know
	}
	for i := range list {
		list[i].Inode.shownSlot = d.shownSlot
	}
	return list, err
}

// Entries is List without reading any inode. Of each Dentry.Inode it sets only the number and the type.
func (v *StateView) Entries(dir Ino, after DirCursor, limit int) (list []Dentry, err error) {
	var stored []storedDentry // a Dentry is large, so a list of them is costly to grow
	err = scan(v.r, dirPrefix(dir), dentKey(dir, after+1), func(k, b []byte) (more bool, err error) {
		e, err := decodeDent(DirCursor(uint64At(k, 10)), b)
		if err != nil || len(stored) >= limit {
			return false, err
		}
		if e.ino != 0 {
			stored = append(stored, e)
		}
		return true, nil
	})

	list = slices.Grow(list, len(stored))
	for _, e := range stored {
		list = append(list, Dentry{Name: e.name, Inode: Inode{Ino: e.ino, Type: e.typ}, Cursor: e.cursor})
	}
	return list, err
}

// Inodes returns, in order, up to limit inodes of the live drive after the given one.
func (v *StateView) Inodes(after Ino, limit int) ([]Ino, error) {
	list, err := v.scanInos(keyPrefix('i'), inodeKey(after+1), 2, limit)
	return slices.DeleteFunc(list, func(i Ino) bool { return i.slot() != liveSlot }), err
}

// statDir is Stat, but fails with fault.NotDir if the inode is no directory.
func (v *StateView) statDir(dir Ino) (Inode, error) {
	n, err := v.Stat(dir)
	if err == nil && n.Type != Dir {
		err = fault.New("directory", fault.NotDir, "inode %d", dir)
	}
	return n, err
}

// Extents implements View. For a shadow it leaves out the far-only records, to which no layout applies.
func (v *StateView) Extents(ino Ino, off, n int64) (extent.Map, error) {
	return v.extents(ino, off, n, !ino.IsShadow())
}

// extents is Extents, but lets the caller choose whether to include far-only records.
func (v *StateView) extents(ino Ino, off, n int64, withFarOnly bool) (extent.Map, error) {
	file, err := v.Stat(ino)
	if err != nil || n <= 0 {
		return nil, err
	}

	end := off + n

	// The sum has overflowed.
	if end < off {
		end = SizeMax
	}

	var m extent.Map
	err = v.r.eachLiveRecord(&file, max(off, 0), end, func(rec extentRecordWithOwner) bool {
		if withFarOnly || !rec.isFarOnly() {
			m = append(m, rec.Extent)
		}
		return true
	})
	if err != nil {
		return nil, err
	}
	return m, v.fillStripePeers(m)
}

// blocksScanMax limits the records that StateView.Blocks reads. That many records take 0.2 s, and describe a
// tebibyte if the extents have full size. For a file with more records, StateView.Blocks returns
// Inode.Blocks, which may be too high.
const blocksScanMax = 1 << 18

// Blocks implements View.
func (v *StateView) Blocks(st Inode) (uint64, error) {
	if !st.blocksTooHigh {
		return st.Blocks, nil
	}
	truncations, err := loadTruncations(v.r, &st)
	if err != nil {
		return 0, err
	}

	blocks := uint64(0)
	budget := blocksScanMax
	err = scanRecords(v.r, &st, 0, func(rec extentRecord) bool {
		budget--
		if budget >= 0 && !truncations.isDoomed(rec) {
			blocks += uint64(rec.Span.Count)
		}
		return budget >= 0
	})
	if budget < 0 {
		blocks = st.Blocks
	}
	return blocks, err
}

// ExtentsFrom returns, in order, up to limit extents of a file that end after off.
func (v *StateView) ExtentsFrom(ino Ino, off int64, limit int) (m extent.Map, err error) {
	file, err := v.Stat(ino)
	if err != nil {
		return nil, err
	}
	err = v.r.eachLiveRecord(&file, max(off, 0), SizeMax, func(rec extentRecordWithOwner) bool {
		m = append(m, rec.Extent)
		return len(m) < limit
	})
	if err != nil {
		return nil, err
	}
	return m, v.fillStripePeers(m)
}

// ExtentCount returns the number of pieces in a file's map. It reads all of them.
func (v *StateView) ExtentCount(ino Ino) (n uint64, err error) {
	file, err := v.Stat(ino)
	if err != nil {
		return 0, err
	}
	err = v.r.eachLiveRecord(&file, 0, SizeMax, func(extentRecordWithOwner) bool {
		n++
		return true
	})
	return n, err
}

// Usage implements View.
func (v *StateView) Usage() (Usage, error) {
	counters, err := readCounters(v.r)
	return Usage{Inodes: counters.inodes, Blocks: counters.blocks, Extents: counters.extents}, err
}
