package meta

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"dfs/blockstore/kv"
	"dfs/fs/extent"
	"dfs/net/fault"
)

// snapshotAwareReader reads the state as if the inodes of snapshots had keys of their own. It answers for such a key
// from the history. So all queries of a StateView also work in snapshots. Only the maps of files need their own code,
// in eachLiveRecord.
type snapshotAwareReader struct {
	stateReader
	// logged is the state below a mount's overlay. Snapshots are read from it, because the overlay has saved no
	// history, and its changes would show in them.
	logged         stateReader
	cachedSnapshot Snapshot // the last result of the method snapshot
}

var _ kv.Reader = (*snapshotAwareReader)(nil)

func newSnapshotAwareReader(r stateReader) snapshotAwareReader {
	logged := r
	for l, ok := logged.(*WriteLayer); ok; l, ok = logged.(*WriteLayer) {
		logged = l.below
	}
	return snapshotAwareReader{stateReader: r, logged: logged}
}

func (r *snapshotAwareReader) Close() {
	if r, ok := r.stateReader.(kv.Reader); ok {
		r.Close()
	}
}

// snapshot returns the snapshot in a slot, and whether there is one.
func (r *snapshotAwareReader) snapshot(slot inoSlot) (_ Snapshot, found bool, err error) {
	if r.cachedSnapshot.slot == slot {
		return r.cachedSnapshot, true, nil
	}
	b, found, err := r.logged.Get(snapshotKey(slot))
	if err != nil || !found {
		return Snapshot{}, false, err
	}
	s, err := decodeSnapshot(slot, b)
	if err == nil {
		r.cachedSnapshot = s
	}
	return s, err == nil, err
}

// slotOfKey returns the slot of the inode that a key, or a prefix of keys, describes.
func slotOfKey(key []byte) inoSlot {
	if len(key) < 10 || key[0] != tag || !isInodeKeyKind(key[1]) {
		return liveSlot
	}
	return Ino(uint64At(key, 2)).slot()
}

// inSlot returns a copy of a key with its inode moved to the slot s, or nil if the key is too short to name an inode.
func inSlot(key []byte, s inoSlot) []byte {
	if len(key) < 10 {
		return nil
	}
	key = bytes.Clone(key)
	binary.BigEndian.PutUint16(key[3:], uint16(s))
	return key
}

// valueInSnapshot returns the value of a key as s shows it. Only directory entries differ: they name their inodes in
// the slot of s. The entry of an excluded directory becomes an empty value, like a removed name, so that a look-up
// still finds later names with the same hash.
func (s Snapshot) valueInSnapshot(key, value []byte) ([]byte, error) {
	if key[1] != 'd' || len(value) == 0 {
		return value, nil
	}
	e, err := decodeDent(0, value)
	if e.typ == Dir && s.Omits(e.ino) {
		return nil, err
	}
	e.ino = s.slot.inoOf(e.ino)
	return e.encode(), err
}

func (r *snapshotAwareReader) Get(key []byte) ([]byte, bool, error) {
	slot := slotOfKey(key)
	if !slot.isSnapshot() {
		return r.stateReader.Get(key)
	}
	s, found, err := r.snapshot(slot)
	if err != nil || !found {
		return nil, false, err
	}

	// The history has the keys under their live inode numbers.
	value, found, err := snapshotReader{r.logged, s.Number}.Get(inSlot(key, liveSlot))
	if err == nil {
		value, err = s.valueInSnapshot(key, value)
	}
	return value, found, err
}

func (r *snapshotAwareReader) Scan(prefix, from []byte, fn func(key, value []byte) bool) error {
	slot := slotOfKey(prefix)
	if !slot.isSnapshot() {
		return r.stateReader.Scan(prefix, from, fn)
	}
	s, found, err := r.snapshot(slot)
	if err != nil || !found {
		return err
	}
	return scan(snapshotReader{r.logged, s.Number}, inSlot(prefix, liveSlot), inSlot(from, liveSlot),
		func(k, v []byte) (bool, error) {
			v, err := s.valueInSnapshot(k, v)
			return err == nil && fn(inSlot(k, slot), v), err
		})
}

// readInode returns an inode as programs see it, also if it is in a snapshot, and whether it exists.
func (r *snapshotAwareReader) readInode(ino Ino) (Inode, bool, error) {
	n, found, err := getInode(r, ino)
	if err == nil && found && ino.slot() == snapshotDirSlot {
		err = closeIfRemoved(r, &n)
	}
	if err != nil || !found || !ino.slot().isSnapshot() {
		return n, found, err
	}

	// The read above has left the inode's snapshot in the cache.
	if !r.cachedSnapshot.showInode(&n) {
		return Inode{}, false, nil
	}
	return n, true, nil
}

// showInode changes the stored inode n into the one that s shows. It returns false if s leaves the inode out.
func (s *Snapshot) showInode(n *Inode) bool {
	if n.Type == Dir {
		if s.Omits(LiveIno(n.Ino)) {
			return false
		}
		s.subtractExcluded(n)
	}

	n.Ino = s.slot.inoOf(n.Ino)
	n.shownSlot = s.shownSlot
	n.DelegatedTo = 0
	n.blocksTooHigh = false
	n.lastChangers = lastChangers{}
	switch {
	case n.Ino == s.Root():
		n.Parent = snapshotDirSlot.inoOf(s.Dir)
	case n.Type == Dir:
		n.Parent = s.slot.inoOf(n.Parent)
	}
	return true
}

// requireReadOnlyInode returns an inode that the op does not change, or fault.Stale. Unlike requireInode, it accepts an
// inode in a snapshot.
func (a *opApplier) requireReadOnlyInode(ino Ino) (*loadedInode, error) {
	if !ino.InSnapshot() {
		return a.requireInode(ino)
	}
	reader := newSnapshotAwareReader(a.tx)
	n, found, err := reader.readInode(ino)
	if err == nil && !found {
		err = fault.New("inode", fault.Stale, "%d is gone", ino)
	}
	return &loadedInode{Inode: n}, err
}

// extentRecordWithOwner is a record, and the inode whose map has it. For a file in a snapshot, that may be the live
// file or a shadow.
type extentRecordWithOwner struct {
	owner Ino
	extentRecord
}

// eachLiveRecord calls fn, in order, for the records of n that overlap [off, end) and are not doomed, until fn returns
// false. n may be in a snapshot.
func (r *snapshotAwareReader) eachLiveRecord(n *Inode, off, end int64, fn func(extentRecordWithOwner) bool) error {
	truncations, err := loadTruncations(r, n)
	if err != nil {
		return err
	}

	more := true
	visit := func(rec extentRecordWithOwner) bool {
		more = rec.Off < end && (truncations.isDoomed(rec.extentRecord) || fn(rec))
		return more
	}

	// This scan finds all records of a live file. Of a file in a snapshot, it finds only the inline bytes.
	err = scanRecords(r, n, off, func(rec extentRecord) bool { return visit(extentRecordWithOwner{n.Ino, rec}) })
	if err != nil || !more || !n.Ino.slot().isSnapshot() || n.isAllInline() {
		return err
	}

	s, found, err := r.snapshot(n.Ino.slot())
	if err != nil || !found {
		return cmp.Or[error](err, fault.New("snapshot", fault.NotExist, "inode %d", n.Ino))
	}

	// The map of a file in a snapshot is spread over the live file and its shadows from that snapshot on.
	shadows, err := shadowsFrom(r.logged, LiveIno(n.Ino), s.Number)
	if err != nil {
		return err
	}
	return mergeMaps(r.logged, append(shadows, LiveIno(n.Ino)), s.Number, off, min(end, extent.Ceil(n.Size)), visit)
}

// mergeBatch is the number of records that mergeMaps reads from one map at once.
const mergeBatch = 128

// mergeMaps calls fn for the records of several maps that overlap [off, end) and were born before a snapshot, in the
// order of their ends, until fn returns false.
func mergeMaps(r stateReader, maps []Ino, snapshot uint64, off, end int64, fn func(extentRecordWithOwner) bool) error {
	for off < end {
		var list []extentRecordWithOwner
		readUpTo := SizeMax // every map has been read up to here
		for _, owner := range maps {
			examined := 0
			err := scan(r, extentPrefix(owner), extentKey(owner, off+1), func(k, b []byte) (more bool, err error) {
				rec, err := decodeRecord(int64(uint64At(k, 10)), b)
				if err != nil || rec.Off >= end || rec.End() > readUpTo {
					return false, err
				}
				if rec.bornAfter < snapshot {
					list = append(list, extentRecordWithOwner{owner, rec})
				}
				examined++
				if examined == mergeBatch {
					readUpTo = rec.End()
				}
				return examined < mergeBatch, nil
			})
			if err != nil {
				return err
			}
		}

		// Records beyond readUpTo wait for the next round, because another map may have earlier ones that are not read
		// yet.
		slices.SortFunc(list, func(x, y extentRecordWithOwner) int { return cmp.Compare(x.End(), y.End()) })
		for _, rec := range list {
			if rec.End() <= readUpTo && !fn(rec) {
				return nil
			}
		}
		off = readUpTo
	}
	return nil
}

// snapshotDirOf returns the snapshot directory to which a name in dir leads: SnapshotsName, or a RemovedSnapshotsName
// in the root. For other names, and if there are no snapshots, the error is fault.NotExist.
func (v *StateView) snapshotDirOf(dir Ino, name string) (Inode, error) {
	if IsRemovedSnapshotsName(dir, name) {
		return v.snapshotDirOfRemoved(name)
	}
	if name == SnapshotsName && dir.slot() == liveSlot {
		if n, found, err := v.r.readInode(snapshotDirSlot.inoOf(dir)); err != nil || found {
			return n, err
		}
	}
	return Inode{}, fault.New("lookup", fault.NotExist, "%q", name)
}
