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

	own := t.From(from)
	left := func() bool { return own.Valid() && bytes.HasPrefix(own.Key(), prefix) }
	if !left() {
		return below.Scan(prefix, from, fn)
	}

	stopped := false
	// ownBefore passes to fn those of t's pairs that come before key (nil: all remaining ones).
	ownBefore := func(key []byte) {
		for ; !stopped && left() && (key == nil || bytes.Compare(own.Key(), key) < 0); own.Next() {
			if v := own.Value(); v != nil {
				stopped = !fn(own.Key(), v)
			}
		}
	}

	err := below.Scan(prefix, from, func(key, value []byte) bool {
		ownBefore(key)
		if stopped {
			return false
		}
		if left() && bytes.Equal(own.Key(), key) {
			return true // overwritten or deleted: the next ownBefore handles it
		}
		stopped = !fn(key, value)
		return !stopped
	})

	if err == nil {
		ownBefore(nil)
	}
	return err
}
