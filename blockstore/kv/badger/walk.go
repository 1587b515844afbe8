package badger

import (
	"bytes"

	bdg "github.com/dgraph-io/badger/v4"
)

// walk iterates over the live keys with a prefix in one version. It asks badger for every version of every key,
// newest first. So it can count dead entries, and badger does not search for another live key behind the last one
// wanted.
type walk struct {
	r      *reader
	it     *bdg.Iterator
	prefix []byte
	begun  bool   // the iterator stands at the entry before at
	at     []byte // every key before it has been visited
	gap    gap    // the next one to skip, or the zero gap
	dead   []byte // first key of the current run of dead entries
}

// walk returns a walk that starts at from, which must have the prefix.
func (r *reader) walk(prefix, from []byte) (_ *walk, err error) {
	defer r.withoutMemtable(&err)
	return &walk{
		r: r, prefix: prefix, at: bytes.Clone(from), gap: r.gen.gaps.next(from, r.version),
		it: r.view().NewIterator(bdg.IteratorOptions{Prefix: storedKey(prefix), AllVersions: true}),
	}, nil
}

func (w *walk) close() { w.it.Close() }

// next returns the next live entry, valid until the next call; nil after the last.
func (w *walk) next() *bdg.Item {
	dead := 0
	for w.step(); w.it.Valid(); w.step() {
		item := w.it.Item()
		key := item.Key()[1:]
		older := bytes.Compare(key, w.at) < 0 // an older version of the previous key
		live := !older && !item.IsDeletedOrExpired()
		switch {
		case live:
			w.learn(dead, key)
		case dead == 0:
			w.dead = append(w.dead[:0], w.at...)
		}
		if !older {
			w.at = append(append(w.at[:0], key...), 0)
		}
		if live {
			return item
		}
		dead++
	}
	w.learn(dead, prefixEnd(w.prefix))
	return nil
}

// step moves to the next entry, or past a gap.
func (w *walk) step() {
	for w.gap.to != nil && bytes.Compare(w.gap.from, w.at) <= 0 {
		// If at is past the gap already, a compaction has dropped the gap's entries and the last step went beyond it.
		leap := bytes.Compare(w.at, w.gap.to) < 0
		if leap {
			w.at = append(w.at[:0], w.gap.to...)
		}
		w.gap = w.r.gen.gaps.next(w.at, w.r.version)
		w.begun = w.begun && !leap
	}
	if w.begun {
		w.it.Next()
		return
	}
	w.it.Seek(storedKey(w.at))
	w.begun = true
}

// learn records the run of dead entries that ends before to, if it is long enough.
func (w *walk) learn(dead int, to []byte) {
	if g := w.r.gen.gaps; dead >= g.min && to != nil {
		g.learn(w.dead, to, w.r.version)
	}
}
