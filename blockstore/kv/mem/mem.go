// Package mem is a kv.Store in memory, for tests and the simulator. Every version is an immutable tree, so readers
// never wait for the writer and a clone costs nothing.
//
// No contents survive the process. SetDurable sets the version that a crash of the machine would leave; until it is
// called, that is the newest. A simulator models a crash by Clone, by CloneAt an older version, or by an empty Store.
package mem

import (
	"bytes"
	"slices"
	"sort"
	"sync"

	"dfs/blockstore/kv"
	"dfs/blockstore/kv/tree"
	"dfs/net/fault"
)

// Store is a kv.Store in memory. The zero value is empty and ready.
type Store struct {
	mu       sync.Mutex
	versions []versionedTree // ascending; SetFloor drops those below the floor, except the newest of them
	durable  *uint64         // nil: the newest version
}

type versionedTree struct {
	version uint64
	tree    tree.Tree
}

var _ kv.Store = (*Store)(nil)

// New returns an empty store.
func New() *Store { return &Store{} }

// Clone returns an independent store with this one's newest version. It costs O(1).
func (s *Store) Clone() *Store { return s.CloneAt(^uint64(0)) }

// CloneAt returns an independent store with the contents of version number: the state after a crash of the machine if
// Durable returned number. It must not be below the floor.
func (s *Store) CloneAt(number uint64) *Store {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &Store{versions: []versionedTree{s.atLocked(number)}}
}

// SetDurable makes Durable return v from now on.
func (s *Store) SetDurable(v uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.durable = &v
}

func (s *Store) At(number uint64) kv.Reader {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &snapshotReader{tree: s.atLocked(number).tree}
}

// atLocked returns the newest version at or below number, or the empty map before the first commit.
func (s *Store) atLocked(number uint64) versionedTree {
	i := sort.Search(len(s.versions), func(i int) bool { return s.versions[i].version > number })
	if i == 0 {
		return versionedTree{}
	}
	return s.versions[i-1]
}

func (s *Store) Begin(number uint64) kv.Txn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &txn{snapshotReader: snapshotReader{tree: s.newestLocked().tree}, store: s, version: number}
}

func (s *Store) newestLocked() versionedTree {
	if len(s.versions) == 0 {
		return versionedTree{}
	}
	return s.versions[len(s.versions)-1]
}

func (s *Store) Newest() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.newestLocked().version
}

func (s *Store) SetFloor(v uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	keep := 0
	for keep+1 < len(s.versions) && s.versions[keep+1].version <= v {
		keep++
	}
	s.versions = slices.Delete(s.versions, 0, keep)
}

func (s *Store) Durable() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.durable != nil {
		return *s.durable
	}
	return s.newestLocked().version
}

func (s *Store) Wipe() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.versions = nil
	return nil
}

func (s *Store) Close() error { return nil }

type snapshotReader struct{ tree tree.Tree }

func (r *snapshotReader) Get(key []byte) ([]byte, bool, error) {
	v, ok := r.tree.Get(key)
	if !ok {
		return nil, false, nil
	}
	return append([]byte{}, v...), true, nil
}

func (r *snapshotReader) Scan(prefix, from []byte, fn func(key, value []byte) bool) error {
	if bytes.Compare(from, prefix) < 0 {
		from = prefix
	}
	r.tree.Ascend(from, func(k, v []byte) bool { return bytes.HasPrefix(k, prefix) && fn(k, v) })
	return nil
}

func (r *snapshotReader) Close() {}

type txn struct {
	snapshotReader
	store   *Store
	version uint64
	done    bool
}

func (t *txn) Set(key, value []byte) error {
	if err := kv.Check(key, value); err != nil {
		return err
	}
	t.tree = t.tree.Set(bytes.Clone(key), append([]byte{}, value...))
	return nil
}

func (t *txn) Delete(key []byte) error {
	t.tree = t.tree.Delete(key)
	return nil
}

func (t *txn) Commit() error {
	s := t.store
	s.mu.Lock()
	defer s.mu.Unlock()
	if t.done {
		return fault.New("kv commit", fault.Closed, "version %d", t.version)
	}
	if newest := s.newestLocked().version; t.version <= newest {
		return fault.New("kv commit", fault.Invalid, "version %d after %d", t.version, newest)
	}
	t.done = true
	s.versions = append(s.versions, versionedTree{t.version, t.tree})
	return nil
}

func (t *txn) Close() { t.done = true }
