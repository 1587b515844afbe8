package kv

import (
	"bytes"
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
)

// The errors of a Store.
var (
	ErrKey       = errors.New("kv: a key has 1 to 512 bytes")
	ErrValue     = errors.New("kv: a value has at most 32 KiB")
	ErrFull      = errors.New("kv: the memory is full")
	ErrCompacted = errors.New("kv: the history does not go back that far")
)

// Limits of keys and values, in every Memory.
const (
	KeyMax   = 512
	ValueMax = 32 << 10
)

// Options limit a Store. Zero fields mean the default.
type Options struct {
	Keys    int // default 10,000
	Bytes   int // of keys and values, default 16 MiB
	History int // number of events, default 1,000
}

// Store is a Memory with a history. Not safe for concurrent use.
type Store struct {
	opts              Options
	entries           map[string]Entry
	usedBytes         int
	revision          uint64
	compactedRevision uint64 // there are no events up to this revision
	history           []Event
}

// NewStore makes an empty store.
func NewStore(opts Options) *Store {
	opts.Keys = cmp.Or(opts.Keys, 10_000)
	if opts.Bytes == 0 {
		opts.Bytes = 16 << 20
	}
	opts.History = cmp.Or(opts.History, 1_000)
	return &Store{opts: opts, entries: map[string]Entry{}}
}

// Check returns the error of an invalid key or value.
func Check(key string, value []byte) error {
	switch {
	case len(key) == 0 || len(key) > KeyMax:
		return ErrKey
	case len(value) > ValueMax:
		return ErrValue
	}
	return nil
}

// Revision returns the newest revision.
func (s *Store) Revision() uint64 { return s.revision }

// Get returns the entry of key.
func (s *Store) Get(key string) (Entry, bool) { return s.Load(key) }

// List returns at most limit entries whose keys start with prefix and come after after, in order.
func (s *Store) List(prefix, after string, limit int) (entries []Entry) {
	for _, k := range slices.Sorted(maps.Keys(s.entries)) {
		if strings.HasPrefix(k, prefix) && k > after && len(entries) < limit {
			entries = append(entries, s.entries[k])
		}
	}
	return entries
}

// Commit carries out t. An error means that nothing has changed.
func (s *Store) Commit(t Txn) (Outcome, error) {
	for _, step := range slices.Concat(t.Then, t.Else) {
		if err := Check(step.Key, step.Value); err != nil {
			return Outcome{}, err
		}
	}

	entriesBefore := maps.Clone(s.entries)
	bytesBefore := s.usedBytes
	outcome := Run(s, t, s.revision+1)

	// A transaction is refused only if it makes the store grow beyond a limit. It is then rolled back.
	if len(s.entries) > max(s.opts.Keys, len(entriesBefore)) || s.usedBytes > max(s.opts.Bytes, bytesBefore) {
		s.entries = entriesBefore
		s.usedBytes = bytesBefore
		return Outcome{}, ErrFull
	}
	s.recordRevision(outcome.Events)
	return outcome, nil
}

// Drop deletes the entries of a lease, as one revision.
func (s *Store) Drop(lease uint64) []Event {
	var t Txn
	for _, k := range slices.Sorted(maps.Keys(s.entries)) {
		if s.entries[k].Lease == lease && lease != 0 {
			t.Then = append(t.Then, Step{Do: Delete, Key: k})
		}
	}
	outcome := Run(s, t, s.revision+1)
	s.recordRevision(outcome.Events)
	return outcome.Events
}

// recordRevision adds events as the next revision.
func (s *Store) recordRevision(events []Event) {
	if len(events) == 0 {
		return
	}
	s.revision++
	s.history = append(s.history, events...)
	for len(s.history) > s.opts.History { // a revision is removed as a whole
		s.compactedRevision = s.history[0].Modified
		n := slices.IndexFunc(s.history, func(e Event) bool { return e.Modified > s.compactedRevision })
		if n < 0 {
			n = len(s.history)
		}
		s.history = slices.Delete(s.history, 0, n)
	}
}

// Since returns about limit events from revision from on, and at least the first revision as a whole. ErrCompacted
// means that some of them are gone.
func (s *Store) Since(from uint64, limit int) ([]Event, error) {
	if from <= s.compactedRevision && s.compactedRevision > 0 {
		return nil, ErrCompacted
	}
	i := slices.IndexFunc(s.history, func(e Event) bool { return e.Modified >= from })
	if i < 0 {
		return nil, nil
	}
	end := i
	for end < len(s.history) && (end-i < limit || s.history[end].Modified == s.history[i].Modified) {
		end++
	}
	return slices.Clone(s.history[i:end]), nil
}

// Load implements Memory.
func (s *Store) Load(key string) (Entry, bool) {
	e, ok := s.entries[key]
	return e, ok
}

// Store implements Memory.
func (s *Store) Store(e Entry) {
	if old, ok := s.entries[e.Key]; ok {
		s.usedBytes -= len(old.Key) + len(old.Value)
	}
	e.Value = bytes.Clone(e.Value)
	s.entries[e.Key] = e
	s.usedBytes += len(e.Key) + len(e.Value)
}

// Remove implements Memory.
func (s *Store) Remove(e Entry) {
	s.usedBytes -= len(e.Key) + len(s.entries[e.Key].Value)
	delete(s.entries, e.Key)
}

var _ Memory = (*Store)(nil)
