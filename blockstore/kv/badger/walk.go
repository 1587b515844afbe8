package badger

import (
	"bytes"

	bdg "github.com/dgraph-io/badger/v4"
)

// liveIterator iterates over the live keys with a prefix in one version. It asks badger for every version of every key,
// newest first. So it can count dead entries, and badger does not search for another live key behind the last one
// wanted.
type liveIterator struct {
	reader     *reader
	it         *bdg.Iterator
	prefix     []byte
	positioned bool      // the iterator stands at the entry before nextKey
	nextKey    []byte    // every key before it has been visited
	gap        deadRange // the next one to skip, or the zero gap
	dead       []byte    // first key of the current run of dead entries
}

// newIterator returns an iterator that starts at from, which must have the prefix.
func (r *reader) newIterator(prefix, from []byte) (_ *liveIterator, err error) {
	defer r.recoverMemtablePanic(&err)
	return &liveIterator{
		reader: r, prefix: prefix, nextKey: bytes.Clone(from), gap: r.gen.gaps.next(from, r.version),
		it: r.view().NewIterator(bdg.IteratorOptions{Prefix: storedKey(prefix), AllVersions: true}),
	}, nil
}

func (l *liveIterator) close() { l.it.Close() }

// next returns the next live entry, valid until the next call; nil after the last.
func (l *liveIterator) next() *bdg.Item {
	dead := 0
	for l.step(); l.it.Valid(); l.step() {
		item := l.it.Item()
		key := item.Key()[1:]
		older := bytes.Compare(key, l.nextKey) < 0 // an older version of the previous key
		live := !older && !item.IsDeletedOrExpired()
		switch {
		case live:
			l.recordDeadRun(dead, key)
		case dead == 0:
			l.dead = append(l.dead[:0], l.nextKey...)
		}
		if !older {
			l.nextKey = append(append(l.nextKey[:0], key...), 0)
		}
		if live {
			return item
		}
		dead++
	}
	l.recordDeadRun(dead, prefixEnd(l.prefix))
	return nil
}

// step moves to the next entry, or past a gap.
func (l *liveIterator) step() {
	for l.gap.to != nil && bytes.Compare(l.gap.from, l.nextKey) <= 0 {
		// If nextKey is past the gap already, a compaction has dropped the gap's entries and the last step went beyond
		// it.
		skip := bytes.Compare(l.nextKey, l.gap.to) < 0
		if skip {
			l.nextKey = append(l.nextKey[:0], l.gap.to...)
		}
		l.gap = l.reader.gen.gaps.next(l.nextKey, l.reader.version)
		l.positioned = l.positioned && !skip
	}
	if l.positioned {
		l.it.Next()
		return
	}
	l.it.Seek(storedKey(l.nextKey))
	l.positioned = true
}

// recordDeadRun records the run of dead entries that ends before to, if it is long enough.
func (l *liveIterator) recordDeadRun(dead int, to []byte) {
	if g := l.reader.gen.gaps; dead >= g.min && to != nil {
		g.record(l.dead, to, l.reader.version)
	}
}
