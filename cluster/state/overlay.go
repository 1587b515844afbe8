package state

import (
	"bytes"
	"slices"
	"strings"

	"dfs/net/fault"
)

// proposalWriteOverlay collects one proposal's writes over the entry's transaction, so that they can be dropped
// together. It remembers the first failure of the store below. The replica must stop then, whatever the part does with
// the error.
type proposalWriteOverlay struct {
	base        Tx
	writes      map[string][]byte // nil: deleted
	keys        []string          // of writes
	sortedCount int               // the number of keys at the start that are sorted
	bytes       int
	unlimited   bool // do not apply OpBytes and OpWrites, for the machine's own writes
	storeErr    error
}

var _ Tx = (*proposalWriteOverlay)(nil)

func newProposalWriteOverlay(base Tx) *proposalWriteOverlay {
	return &proposalWriteOverlay{base: base, writes: map[string][]byte{}}
}

func (o *proposalWriteOverlay) recordErr(err error) error {
	if err != nil && o.storeErr == nil {
		o.storeErr = err
	}
	return err
}

func (o *proposalWriteOverlay) Get(key []byte) ([]byte, bool, error) {
	if v, ok := o.writes[string(key)]; ok {
		return bytes.Clone(v), v != nil, nil
	}
	v, ok, err := o.base.Get(key)
	return v, ok, o.recordErr(err)
}

func (o *proposalWriteOverlay) Set(key, value []byte) error {
	v := make([]byte, len(value)) // never nil, because nil means deleted
	copy(v, value)
	return o.put(key, v)
}

func (o *proposalWriteOverlay) Delete(key []byte) error { return o.put(key, nil) }

func (o *proposalWriteOverlay) put(key, value []byte) error {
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

// sortedKeys returns the keys of the writes in order. Many proposals never scan, so their keys are sorted only once.
func (o *proposalWriteOverlay) sortedKeys() []string {
	const fewKeys = 32 // inserting them costs less than sorting all
	if len(o.keys)-o.sortedCount > fewKeys {
		slices.Sort(o.keys)
		o.sortedCount = len(o.keys)
	}
	for ; o.sortedCount < len(o.keys); o.sortedCount++ {
		k := o.keys[o.sortedCount]
		i, _ := slices.BinarySearch(o.keys[:o.sortedCount], k)
		copy(o.keys[i+1:], o.keys[i:o.sortedCount])
		o.keys[i] = k
	}
	return o.keys
}

// Scan merges the writes with the pairs below, in order.
func (o *proposalWriteOverlay) Scan(prefix, from []byte, fn func(key, value []byte) bool) error {
	if len(o.writes) == 0 {
		return o.recordErr(o.base.Scan(prefix, from, fn))
	}

	begin := string(prefix)
	i, _ := slices.BinarySearch(o.sortedKeys(), max(begin, string(from)))
	overlayKeys := o.keys[i:]
	hasOverlayKey := func() bool { return len(overlayKeys) > 0 && strings.HasPrefix(overlayKeys[0], begin) }
	wantsMore := true
	emit := func() { // passes on the first of overlayKeys
		if v := o.writes[overlayKeys[0]]; v != nil {
			wantsMore = fn([]byte(overlayKeys[0]), v)
		}
		overlayKeys = overlayKeys[1:]
	}

	err := o.base.Scan(prefix, from, func(key, value []byte) bool {
		for wantsMore && hasOverlayKey() && overlayKeys[0] < string(key) {
			emit()
		}
		switch {
		case !wantsMore:
		case hasOverlayKey() && overlayKeys[0] == string(key):
			emit()
		default:
			wantsMore = fn(key, value)
		}
		return wantsMore
	})

	for err == nil && wantsMore && hasOverlayKey() {
		emit()
	}
	return o.recordErr(err)
}

// flush copies the writes into the entry's transaction.
func (o *proposalWriteOverlay) flush() error {
	for _, k := range o.sortedKeys() {
		var err error
		if v := o.writes[k]; v != nil {
			err = o.base.Set([]byte(k), v)
		} else {
			err = o.base.Delete([]byte(k))
		}
		if err != nil {
			return o.recordErr(err)
		}
	}
	return nil
}
