package meta

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"dfs/blockstore/kv"
	"dfs/cluster/state"
	"dfs/net/fault"
	"dfs/net/wire"
)

// The history has the old values of the keys that snapshots read, except for the maps of files (snapshot_shadows.go).
// The first change of a key after a snapshot saves the key's value, or its absence. Such an old value is called a
// version of the key, and is stored under (key, number of the last snapshot). So the value of a key in snapshot s is
// its first version with a number from s on. If there is no such version, it is the live value.

// hasHistory reports whether the old value of a key must be saved before the key changes. That holds for the keys that
// describe a live inode.
func hasHistory(key []byte) bool {
	if len(key) < 10 || Ino(uint64At(key, 2)).slot() != liveSlot {
		return false
	}
	return isInodeKeyKind(key[1])
}

// inodeKeyKinds are the kinds of keys that describe one inode: its attributes, its entries, its extended attributes,
// its truncations and its backlinks. All such keys begin with the inode's number.
const inodeKeyKinds = "idatb"

func isInodeKeyKind(kind byte) bool { return strings.IndexByte(inodeKeyKinds, kind) >= 0 }

// historyKey returns the place of a key, or of a prefix of keys, in the history. The results sort like the keys.
func historyKey(key []byte) []byte {
	return append(append(make([]byte, 0, len(key)+10), tag, 'H'), key[1:]...)
}

// versionPrefix returns the prefix of a key's versions. Its zero byte ends the name of an extended attribute, which
// might otherwise be the beginning of a longer name.
func versionPrefix(key []byte) []byte { return append(historyKey(key), 0) }

func versionKey(key []byte, snapshot uint64) []byte {
	return appendUint64(versionPrefix(key), snapshot)
}

// splitVersionKey is the inverse of versionKey. The key that it returns has no tag.
func splitVersionKey(k []byte) (key []byte, snapshot uint64) {
	return k[2:max(2, len(k)-9)], uint64At(k, max(0, len(k)-8))
}

// overflowKey returns the key that stores the rest of a version that does not fit into one value.
func overflowKey(versionKey []byte) []byte {
	return append(append(keyPrefix('H'), '+'), versionKey[2:]...)
}

// keyVersion is an old value of a key.
type keyVersion struct {
	index  uint64 // of the log entry that saved it
	exists bool   // false: the key was absent
	value  []byte
}

func (v keyVersion) encode() []byte {
	return append(wire.AppendBool(wire.AppendUint(make([]byte, 0, 10+len(v.value)), v.index), v.exists), v.value...)
}

// decodeVersion decodes the version b, which is stored under k. It reads the rest of a long version from r. The
// returned value does not share memory with b.
func decodeVersion(r stateReader, k, b []byte) (keyVersion, error) {
	d := wire.NewReader(b)
	v := keyVersion{index: d.Uint(), exists: d.Bool(), value: bytes.Clone(d.Rest())}
	if d.Err() != nil || len(b) < kv.MaxValue {
		return v, wrapCorrupt("history", d.Err())
	}
	rest, found, err := r.Get(overflowKey(k))
	if err == nil && !found {
		err = wrapCorrupt("history", fault.New("version", fault.NotExist, "the end of %x", k))
	}
	v.value = append(v.value, rest...)
	return v, err
}

// historyTx is a transaction that saves the old value of a key before it sets or deletes the key. Without snapshots it
// costs one read for each op or batch.
type historyTx struct {
	state.Tx
	index        uint64 // of the log entry
	infoLoaded   bool   // snapshotInfo is loaded
	snapshotInfo snapshotInfo
	bytesWritten int // approximate number of bytes that the op has written for snapshots
}

var _ state.Tx = (*historyTx)(nil)

// loadSnapshotInfo returns the snapshotInfo. Only the first call of an op reads it.
func (t *historyTx) loadSnapshotInfo() (_ snapshotInfo, err error) {
	if !t.infoLoaded {
		t.snapshotInfo, err = readSnapshotInfo(t.Tx)
		t.infoLoaded = err == nil
	}
	return t.snapshotInfo, err
}

func (t *historyTx) Set(key, value []byte) error {
	if err := t.saveOldValue(key, false); err != nil {
		return err
	}
	return t.Tx.Set(key, value)
}

func (t *historyTx) Delete(key []byte) error {
	if err := t.saveOldValue(key, true); err != nil {
		return err
	}
	return t.Tx.Delete(key)
}

// saveOldValue saves the value of a key that is about to change, unless that has happened since the last snapshot.
func (t *historyTx) saveOldValue(key []byte, deleting bool) error {
	if !hasHistory(key) {
		return nil
	}

	info, err := t.loadSnapshotInfo()
	if err != nil || info.newestNumber == 0 {
		return err
	}

	value, exists, err := t.Tx.Get(key)
	if err != nil || (!exists && deleting) {
		return err
	}
	if key[1] == 'i' {
		// A new inode needs no version, because no name in a snapshot leads to it. An inode that has changed since the
		// last snapshot needs no further one.
		if !exists {
			return nil
		}
		if n, err := decodeInode(Ino(uint64At(key, 2)), value); err != nil || n.Changed > info.lastIndex {
			return err
		}
	}

	// Only the first change after a snapshot saves a version.
	k := versionKey(key, info.lastNumber)
	b, saved, err := t.Tx.Get(k)
	switch {
	case err != nil:
		return err
	case !saved:
		return t.putVersion(k, keyVersion{t.index, exists, value}.encode())
	case !deleting:
		return nil
	}

	// A key that was created after the snapshot is now absent again, and needs no version. So temporary files leave no
	// history.
	v, err := decodeVersion(t.Tx, k, b)
	if err != nil || v.exists {
		return err
	}
	return t.Tx.Delete(k)
}

// putVersion stores an encoded version.
func (t *historyTx) putVersion(k, b []byte) error {
	t.bytesWritten += keyBytes + len(k) + len(b)

	// A version is longer than the value that it saves, so it may not fit into one value of the store.
	if len(b) >= kv.MaxValue {
		if err := t.Tx.Set(overflowKey(k), b[kv.MaxValue:]); err != nil {
			return err
		}
		b = b[:kv.MaxValue]
	}
	return t.Tx.Set(k, b)
}

// chargeInode adds the version of n to bytesWritten in advance, because inodes are written only when the op finishes.
func (t *historyTx) chargeInode(n *loadedInode) {
	if t.snapshotInfo.newestNumber != 0 {
		t.bytesWritten += n.storedBytes()
	}
}

// isOverBudget reports whether a bounded op has written so much for snapshots that it should stop.
func (t *historyTx) isOverBudget() bool { return t.bytesWritten >= 256<<10 }

// dropLimit returns how many records a bounded op may drop. Moving a record to a shadow writes more than dropping it.
func (t *historyTx) dropLimit() (int, error) {
	info, err := t.loadSnapshotInfo()
	if info.newestNumber != 0 {
		return DropMax / 4, err
	}
	return DropMax, err
}

// snapshotReader reads the keys with history as they were in the snapshot with the given number.
type snapshotReader struct {
	live   stateReader
	number uint64
}

var _ stateReader = snapshotReader{}

func (r snapshotReader) Get(key []byte) ([]byte, bool, error) {
	v, saved, err := r.findVersion(key)
	if err != nil || saved {
		return v.value, v.exists, err
	}
	return r.live.Get(key)
}

// findVersion returns the first version of a key from r.number on, if there is one.
func (r snapshotReader) findVersion(key []byte) (v keyVersion, saved bool, err error) {
	info, err := readSnapshotInfo(r.live)
	if err != nil {
		return v, false, err
	}

	// No version has a higher number than the last snapshot. There a cheap look-up replaces the scan.
	from := versionKey(key, r.number)
	if r.number == info.lastNumber {
		b, saved, err := r.live.Get(from)
		if saved {
			v, err = decodeVersion(r.live, from, b)
		}
		return v, saved, err
	}

	err = scan(r.live, versionPrefix(key), from, func(k, b []byte) (more bool, err error) {
		v, err = decodeVersion(r.live, k, b)
		saved = true
		return false, err
	})
	return v, saved, err
}

// historyScanBatch is the number of versions that a scan of a snapshotReader reads at once.
const historyScanBatch = 256

// Scan calls fn for the keys of the snapshot. It reads the history in batches, and lays each batch over the live keys
// of the same range.
func (r snapshotReader) Scan(prefix, from []byte, fn func(key, value []byte) bool) error {
	if bytes.Compare(from, prefix) < 0 {
		from = prefix
	}
	for more := true; more && from != nil; {
		layer, next, err := r.loadBatch(prefix, from)
		if err != nil {
			return err
		}
		err = layer.Scan(prefix, from, func(k, v []byte) bool {
			if next != nil && bytes.Compare(k, next) >= 0 {
				return false
			}
			more = fn(k, v)
			return more
		})
		if err != nil {
			return err
		}
		from = next
	}
	return nil
}

// loadBatch returns the live state, overlaid with the old values of the keys in [from, next). It chooses next, at which
// the following batch begins. After the last batch, next is nil.
func (r snapshotReader) loadBatch(prefix, from []byte) (layer *WriteLayer, next []byte, err error) {
	layer = &WriteLayer{below: r.live}
	var key []byte
	examined := 0
	found := false

	err = scan(r.live, historyKey(prefix), historyKey(from), func(k, b []byte) (more bool, err error) {
		versionedKey, number := splitVersionKey(k)
		if key == nil || !bytes.Equal(versionedKey, key[1:]) {
			key = slices.Concat([]byte{tag}, versionedKey)
			found = false

			// A batch ends only between two keys, never between the versions of one key.
			if examined >= historyScanBatch {
				next = key
				return false, nil
			}
		}

		examined++

		// A key's versions are in the order of their snapshots. Only the first one from r.number on counts.
		if found || number < r.number {
			return true, nil
		}

		found = true
		return true, r.overlayVersion(layer, key, k, b)
	})
	return layer, next, err
}

// overlayVersion sets or deletes key in layer, as its version b says. k is the key of that version in the history.
func (r snapshotReader) overlayVersion(layer *WriteLayer, key, k, b []byte) error {
	v, err := decodeVersion(r.live, k, b)
	if err != nil || !v.exists {
		return cmp.Or(err, layer.Delete(key))
	}
	return layer.Set(key, v.value)
}

// historySkipMax is the number of unwanted versions in a row after which a new scan is cheaper than further steps.
const historySkipMax = 16

// loadInodes returns the live state, overlaid with the old values of the given inodes. inos must be in ascending order.
func (r snapshotReader) loadInodes(inos []Ino) (*WriteLayer, error) {
	layer := &WriteLayer{below: r.live}
	err := r.eachInodeVersion(inos, func(ino Ino, k, b []byte) error {
		return r.overlayVersion(layer, inodeKey(ino), k, b)
	})
	return layer, err
}

// eachInodeVersion calls fn with the key and the value of each inode's first version from r.number on, if it has one.
// inos must be in ascending order. The inodes share a scan, and a new one begins only after historySkipMax unwanted
// versions in a row.
func (r snapshotReader) eachInodeVersion(inos []Ino, fn func(ino Ino, k, b []byte) error) error {
	dropBefore := func(ino Ino) {
		i, _ := slices.BinarySearch(inos, ino)
		inos = inos[i:]
	}

	for skipped := historySkipMax; skipped == historySkipMax && len(inos) > 0; {
		skipped = 0
		from := versionKey(inodeKey(inos[0]), r.number)
		err := scan(r.live, historyKey(keyPrefix('i')), from, func(k, b []byte) (more bool, err error) {
			key, number := splitVersionKey(k)
			ino := Ino(uint64At(key, 1))
			dropBefore(ino)

			skipped++
			if len(inos) > 0 && inos[0] == ino && number >= r.number {
				skipped = 0
				dropBefore(ino + 1) // only the first version from r.number on counts
				err = fn(ino, k, b)
			}
			return len(inos) > 0 && skipped < historySkipMax, err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
