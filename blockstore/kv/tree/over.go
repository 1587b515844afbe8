package tree

import "bytes"

// Scanner has the Scan method of kv.Reader.
type Scanner interface {
	Scan(prefix, from []byte, fn func(key, value []byte) bool) error
}

// ScanOver scans below overlaid with t, as if t's pairs had been written there. A nil value in t is a deleted key.
func (t Tree) ScanOver(below Scanner, prefix, from []byte, fn func(key, value []byte) bool) error {
	if bytes.Compare(from, prefix) < 0 {
		from = prefix
	}

	cursor := t.From(from)
	hasMore := func() bool { return cursor.Valid() && bytes.HasPrefix(cursor.Key(), prefix) }
	if !hasMore() {
		return below.Scan(prefix, from, fn)
	}

	stopped := false
	// emitBefore passes to fn those of t's pairs that come before key (nil: all remaining ones).
	emitBefore := func(key []byte) {
		for ; !stopped && hasMore() && (key == nil || bytes.Compare(cursor.Key(), key) < 0); cursor.Next() {
			if v := cursor.Value(); v != nil {
				stopped = !fn(cursor.Key(), v)
			}
		}
	}

	err := below.Scan(prefix, from, func(key, value []byte) bool {
		emitBefore(key)
		if stopped {
			return false
		}
		if hasMore() && bytes.Equal(cursor.Key(), key) {
			return true // overwritten or deleted: the next emitBefore handles it
		}
		stopped = !fn(key, value)
		return !stopped
	})

	if err == nil {
		emitBefore(nil)
	}
	return err
}
