package badger

import (
	"bytes"

	bdg "github.com/dgraph-io/badger/v4"
)

// undeletedKeyIterator iterates over the live keys with a prefix in one version. It asks badger for every version of
// every key, newest first. So it can count dead entries, and badger does not search for another live key behind the
// last one wanted.
type undeletedKeyIterator struct {
	reader       *snapshotReader
	it           *bdg.Iterator
	prefix       []byte
	positioned   bool      // the iterator stands at the entry before nextKey
	nextKey      []byte    // every key before it has been visited
	nextGap      deadRange // the next one to skip, or the zero gap
	deadRunStart []byte    // first key of the current run of dead entries
}

// newIterator returns an iterator that starts at from, which must have the prefix.
func (r *snapshotReader) newIterator(prefix, from []byte) (_ *undeletedKeyIterator, err error) {
	defer r.recoverMemtablePanic(&err)
	return &undeletedKeyIterator{
		reader:  r,
		prefix:  prefix,
		nextKey: bytes.Clone(from),
		nextGap: r.gen.deadRanges.next(from, r.version),
		it:      r.readTxn().NewIterator(bdg.IteratorOptions{Prefix: storedKey(prefix), AllVersions: true}),
	}, nil
}

func (u *undeletedKeyIterator) close() { u.it.Close() }

// next returns the next live entry, valid until the next call; nil after the last.
func (u *undeletedKeyIterator) next() *bdg.Item {
	deadCount := 0
	for u.step(); u.it.Valid(); u.step() {
		item := u.it.Item()
		key := item.Key()[1:]
		isOldVersion := bytes.Compare(key, u.nextKey) < 0 // an older version of the previous key
		live := !isOldVersion && !item.IsDeletedOrExpired()
		switch {
		case live:
			u.recordDeadRun(deadCount, key)
		case deadCount == 0:
			u.deadRunStart = append(u.deadRunStart[:0], u.nextKey...)
		}
		if !isOldVersion {
			u.nextKey = append(append(u.nextKey[:0], key...), 0)
		}
		if live {
			return item
		}
		deadCount++
	}
	u.recordDeadRun(deadCount, prefixEnd(u.prefix))
	return nil
}

// step moves to the next entry, or past a gap.
func (u *undeletedKeyIterator) step() {
	for u.nextGap.to != nil && bytes.Compare(u.nextGap.from, u.nextKey) <= 0 {
		// If nextKey is past the gap already, a compaction has dropped the gap's entries and the last step went beyond
		// it.
		skip := bytes.Compare(u.nextKey, u.nextGap.to) < 0
		if skip {
			u.nextKey = append(u.nextKey[:0], u.nextGap.to...)
		}
		u.nextGap = u.reader.gen.deadRanges.next(u.nextKey, u.reader.version)
		u.positioned = u.positioned && !skip
	}
	if u.positioned {
		u.it.Next()
		return
	}
	u.it.Seek(storedKey(u.nextKey))
	u.positioned = true
}

// recordDeadRun records the run of dead entries that ends before to, if it is long enough.
func (u *undeletedKeyIterator) recordDeadRun(deadCount int, to []byte) {
	if g := u.reader.gen.deadRanges; deadCount >= g.minEntries && to != nil {
		g.record(u.deadRunStart, to, u.reader.version)
	}
}
