package state

import (
	"bytes"
	"slices"
	"strings"

	"dfs/net/fault"
)

// overlay collects one proposal's writes over the entry's transaction, so that they can be dropped together. It
// remembers the first failure of the store below. The replica must stop then, whatever the part does with the error.
type overlay struct {
	below     Tx
	writes    map[string][]byte // nil: deleted
	keys      []string          // of writes
	ordered   int               // so many of the first keys are sorted
	bytes     int
	unlimited bool // do not apply OpBytes and OpWrites, for the machine's own writes
	storeErr  error
}

var _ Tx = (*overlay)(nil)

func newOverlay(below Tx) *overlay { return &overlay{below: below, writes: map[string][]byte{}} }

func (o *overlay) fail(err error) error {
	if err != nil && o.storeErr == nil {
		o.storeErr = err
	}
	return err
}

func (o *overlay) Get(key []byte) ([]byte, bool, error) {
	if v, ok := o.writes[string(key)]; ok {
		return bytes.Clone(v), v != nil, nil
	}
	v, ok, err := o.below.Get(key)
	return v, ok, o.fail(err)
}

func (o *overlay) Set(key, value []byte) error {
	v := make([]byte, len(value)) // never nil, because nil means deleted
	copy(v, value)
	return o.put(key, v)
}

func (o *overlay) Delete(key []byte) error { return o.put(key, nil) }

func (o *overlay) put(key, value []byte) error {
	k := string(key)
	if old, ok := o.writes[k]; ok {
		o.bytes -= len(key) + len(old)
	} else {
		o.keys = append(o.keys, k)
	}
	o.bytes += len(key) + len(value)
	o.writes[k] = value
	if !o.unlimited && (o.bytes > OpBytes || len(o.writes) > OpWrites) {
		return fault.New("state write", fault.TooBig, "one proposal writes more than %d keys or %d bytes", OpWrites,
			OpBytes)
	}
	return nil
}

// sorted returns the keys of the writes in order. Many proposals never scan, so their keys are sorted only once.
func (o *overlay) sorted() []string {
	const fewKeys = 32 // inserting them costs less than sorting all
	if len(o.keys)-o.ordered > fewKeys {
		slices.Sort(o.keys)
		o.ordered = len(o.keys)
	}
	for ; o.ordered < len(o.keys); o.ordered++ {
		k := o.keys[o.ordered]
		i, _ := slices.BinarySearch(o.keys[:o.ordered], k)
		copy(o.keys[i+1:], o.keys[i:o.ordered])
		o.keys[i] = k
	}
	return o.keys
}

// Scan merges the writes with the pairs below, in order.
func (o *overlay) Scan(prefix, from []byte, fn func(key, value []byte) bool) error {
	if len(o.writes) == 0 {
		return o.fail(o.below.Scan(prefix, from, fn))
	}

	begin := string(prefix)
	i, _ := slices.BinarySearch(o.sorted(), max(begin, string(from)))
	mine := o.keys[i:]
	left := func() bool { return len(mine) > 0 && strings.HasPrefix(mine[0], begin) }
	going := true
	emit := func() { // passes on the first key of mine
		if v := o.writes[mine[0]]; v != nil {
			going = fn([]byte(mine[0]), v)
		}
		mine = mine[1:]
	}

	err := o.below.Scan(prefix, from, func(key, value []byte) bool {
		for going && left() && mine[0] < string(key) {
			emit()
		}
		switch {
		case !going:
		case left() && mine[0] == string(key):
			emit()
		default:
			going = fn(key, value)
		}
		return going
	})

	for err == nil && going && left() {
		emit()
	}
	return o.fail(err)
}

// flush copies the writes into the entry's transaction.
func (o *overlay) flush() error {
	for _, k := range o.sorted() {
		var err error
		if v := o.writes[k]; v != nil {
			err = o.below.Set([]byte(k), v)
		} else {
			err = o.below.Delete([]byte(k))
		}
		if err != nil {
			return o.fail(err)
		}
	}
	return nil
}
