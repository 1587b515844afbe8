package meta

import (
	"math"

	"dfs/net/wire"
)

// Trash returns the size and the recent history of the trash.
func (v *StateView) Trash() (TrashState, error) { return readTrash(v.r) }

// TrashRule returns how long the trash keeps the names that are removed from dir. from is the directory that has this
// rule, or 0 if no directory up to the root has one.
func (v *StateView) TrashRule(dir Inode) (retention TrashRetention, from Ino, err error) {
	t, err := readTrash(v.r)
	if err != nil {
		return 0, 0, err
	}
	r, from, err := t.ruleFor(v.r, dir)
	if r == 0 {
		from = 0
	}
	return r.retention(), from, err
}

// RetentionOf returns how long the trash keeps the overwritten contents of a file. The directory of its first name
// decides. If no name is known, the result is 0.
func (v *StateView) RetentionOf(file Inode) (TrashRetention, error) {
	list, _, err := backlinks(v.r, &file)
	if err != nil || len(list) == 0 {
		return 0, err
	}
	dir, err := v.Stat(list[0].dir)
	if err != nil {
		return 0, err
	}
	keep, _, err := v.TrashRule(dir)
	return keep, err
}

// TrashRetentions returns the values of Keep that entries have, in ascending order.
func (v *StateView) TrashRetentions() ([]TrashRetention, error) {
	return trashRetentions(v.r)
}

func trashRetentions(r stateReader) (retentions []TrashRetention, err error) {
	// Each round reads one key, and then jumps over the other entries with the same retention.
	for next, more := TrashRetention(0), true; more && err == nil; {
		more = false
		err = r.Scan(keyPrefix('T'), TrashKey{Keep: next}.encode(), func(k, _ []byte) bool {
			keep := readTrashKey(k).Keep
			retentions = append(retentions, keep)
			next = keep + 1
			more = keep < math.MaxUint32
			return false
		})
	}
	return retentions, err
}

// TrashAfter returns up to limit entries with the Keep of the given key that were removed after it, the oldest first.
func (v *StateView) TrashAfter(after TrashKey, limit int) (list []TrashEntry, err error) {
	err = v.scanTrashAfter(after, func(stored StoredTrashEntry) (bool, error) {
		e, err := stored.Decode()
		list = append(list, e)
		return len(list) < limit, err
	})
	return list, err
}

// StoredTrashAfter is TrashAfter for callers that decode only some of the entries.
func (v *StateView) StoredTrashAfter(after TrashKey, limit int) (list []StoredTrashEntry, err error) {
	const chunkSize = 8 << 10
	var chunk []byte // many values share one allocation
	err = v.scanTrashAfter(after, func(e StoredTrashEntry) (bool, error) {
		if list == nil {
			list = make([]StoredTrashEntry, 0, limit)
		}
		if len(e.value) > cap(chunk)-len(chunk) {
			chunk = make([]byte, 0, chunkSize)
		}
		chunk = append(chunk, e.value...)
		list = append(list, StoredTrashEntry{e.Key, chunk[len(chunk)-len(e.value):]})
		return len(list) < limit, nil
	})
	return list, err
}

// scanTrashAfter calls fn for the entries that follow a key and have its Keep. An entry is valid until fn returns.
func (v *StateView) scanTrashAfter(after TrashKey, fn func(StoredTrashEntry) (more bool, err error)) error {
	from := after.encode()
	return scan(v.r, from[:6], append(from, 0), func(k, b []byte) (bool, error) {
		return fn(StoredTrashEntry{readTrashKey(k), b})
	})
}

// StoredTrashEntry is an entry of the trash that is not decoded yet.
type StoredTrashEntry struct {
	Key   TrashKey
	value []byte
}

// Decode returns the whole entry.
func (e StoredTrashEntry) Decode() (TrashEntry, error) { return decodeTrashEntry(e.Key, e.value) }

// Size returns the bytes of the stored value.
func (e StoredTrashEntry) Size() int { return len(e.value) }

// TrashEntryHead has the fields of an entry that can be read much faster than Decode reads all of them.
type TrashEntryHead struct {
	Type         InodeType
	Dir          Ino
	HasSuccessor bool
}

// Head decodes the beginning of the entry.
func (e StoredTrashEntry) Head() (TrashEntryHead, error) {
	d := wire.NewReader(e.value)
	typ := InodeType(d.Byte())
	d.Uint() // the inode
	head := TrashEntryHead{
		Type:         typ &^ trashTypeFlags,
		Dir:          Ino(d.Uint()),
		HasSuccessor: typ&hasSuccessor != 0,
	}
	return head, wrapCorrupt("trash entry", d.Err())
}

// NamelessSince returns a log index at which an orphan already had no name, if it has come from the trash. For other
// inodes it returns 0.
func (v *StateView) NamelessSince(ino Ino) (uint64, error) {
	b, _, err := v.r.Get(orphanKey(ino))
	return uint64At(b, 8), err
}

// LeastRetentionBelow returns the shortest time for which the trash keeps names that are removed from dir or from any
// directory below it. It reads the rules, not the tree.
func (v *StateView) LeastRetentionBelow(dir Inode) (TrashRetention, error) {
	least, _, err := v.TrashRule(dir)
	if err != nil {
		return 0, err
	}

	var shorterRuleDirs []Ino
	retentions := map[Ino]TrashRetention{}
	err = scan(v.r, keyPrefix('R'), keyPrefix('R'), func(k, b []byte) (bool, error) {
		if ino, keep := Ino(uint64At(k, 2)), trashRule(uint64At(b, 0)).retention(); keep < least {
			shorterRuleDirs = append(shorterRuleDirs, ino)
			retentions[ino] = keep
		}
		return true, nil
	})

	// A shorter rule counts only if its directory lies below dir.
	for _, ruleDir := range shorterRuleDirs {
		ancestor := ruleDir
		for depth := 0; err == nil && ancestor != dir.Ino && ancestor > Root && depth < depthMax; depth++ {
			var n Inode
			if n, _, err = getInode(v.r, ancestor); n.Nlink == 0 { // a removed directory may still have its rule
				break
			}
			ancestor = n.Parent
		}
		if ancestor == dir.Ino {
			least = min(least, retentions[ruleDir])
		}
	}
	return least, err
}
