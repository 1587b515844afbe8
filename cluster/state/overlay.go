package state

import (
	"bytes"
	"slices"
	"strings"

	"dfs/net/fault"
)

// proposalTx collects one proposal's writes over the entry's transaction, so that they can be dropped together. It
// remembers the first failure of the store below. The replica must stop then, whatever the part does with the error.
type proposalTx struct {
	below       Tx
	writes      map[string][]byte // nil: deleted
	keys        []string          // of writes
	sortedCount int               // the number of keys at the start that are sorted
	bytes       int
	unlimited   bool // do not apply OpBytes and OpWrites, for the machine's own writes
	storeErr    error
}

var _ Tx = (*proposalTx)(nil)

func newProposalTx(below Tx) *proposalTx {
	return &proposalTx{below: below, writes: map[string][]byte{}}
}

func (t *proposalTx) recordErr(err error) error {
	if err != nil && t.storeErr == nil {
		t.storeErr = err
	}
	return err
}

func (t *proposalTx) Get(key []byte) ([]byte, bool, error) {
	if v, ok := t.writes[string(key)]; ok {
		return bytes.Clone(v), v != nil, nil
	}
	v, ok, err := t.below.Get(key)
	return v, ok, t.recordErr(err)
}

func (t *proposalTx) Set(key, value []byte) error {
	v := make([]byte, len(value)) // never nil, because nil means deleted
	copy(v, value)
	return t.put(key, v)
}

func (t *proposalTx) Delete(key []byte) error { return t.put(key, nil) }

func (t *proposalTx) put(key, value []byte) error {
	k := string(key)
	if old, ok := t.writes[k]; ok {
		t.bytes -= len(key) + len(old)
	} else {
		t.keys = append(t.keys, k)
	}
	t.bytes += len(key) + len(value)
	t.writes[k] = value
	if !t.unlimited && (t.bytes > OpBytes || len(t.writes) > OpWrites) {
		return fault.New("state write", fault.TooBig, "one proposal writes more than %d keys or %d bytes", OpWrites,
			OpBytes)
	}
	return nil
}

// sortedKeys returns the keys of the writes in order. Many proposals never scan, so their keys are sorted only once.
func (t *proposalTx) sortedKeys() []string {
	const fewKeys = 32 // inserting them costs less than sorting all
	if len(t.keys)-t.sortedCount > fewKeys {
		slices.Sort(t.keys)
		t.sortedCount = len(t.keys)
	}
	for ; t.sortedCount < len(t.keys); t.sortedCount++ {
		k := t.keys[t.sortedCount]
		i, _ := slices.BinarySearch(t.keys[:t.sortedCount], k)
		copy(t.keys[i+1:], t.keys[i:t.sortedCount])
		t.keys[i] = k
	}
	return t.keys
}

// Scan merges the writes with the pairs below, in order.
func (t *proposalTx) Scan(prefix, from []byte, fn func(key, value []byte) bool) error {
	if len(t.writes) == 0 {
		return t.recordErr(t.below.Scan(prefix, from, fn))
	}

	begin := string(prefix)
	i, _ := slices.BinarySearch(t.sortedKeys(), max(begin, string(from)))
	own := t.keys[i:]
	hasOwn := func() bool { return len(own) > 0 && strings.HasPrefix(own[0], begin) }
	wantsMore := true
	emit := func() { // passes on the first key of own
		if v := t.writes[own[0]]; v != nil {
			wantsMore = fn([]byte(own[0]), v)
		}
		own = own[1:]
	}

	err := t.below.Scan(prefix, from, func(key, value []byte) bool {
		for wantsMore && hasOwn() && own[0] < string(key) {
			emit()
		}
		switch {
		case !wantsMore:
		case hasOwn() && own[0] == string(key):
			emit()
		default:
			wantsMore = fn(key, value)
		}
		return wantsMore
	})

	for err == nil && wantsMore && hasOwn() {
		emit()
	}
	return t.recordErr(err)
}

// flush copies the writes into the entry's transaction.
func (t *proposalTx) flush() error {
	for _, k := range t.sortedKeys() {
		var err error
		if v := t.writes[k]; v != nil {
			err = t.below.Set([]byte(k), v)
		} else {
			err = t.below.Delete([]byte(k))
		}
		if err != nil {
			return t.recordErr(err)
		}
	}
	return nil
}
