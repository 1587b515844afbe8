// Package writebuffer is a write buffer for a kv.Store. It keeps the newest transactions in memory, and merges many of
// them into one transaction of the underlying store, which this package calls the store below.
//
// A commit only inserts its keys into a tree. A crash loses the buffered transactions, and replaying the log restores
// them. Transactions up to the floor (kv.Store.SetFloor) can be merged, because no new reader asks for a version
// between them. Some keys are written by every op: a directory's attributes, a session, the applied index. After a
// merge each such key is written only once. This spares the store below most of its writes and their compaction.
//
// An op of eight keys costs eight insertions into a persistent tree (5 us). Its share of the merged write costs an
// eighth as much as a transaction of its own. The buffer usually takes FlushBytes of memory. When it reaches
// MaxBytes or MaxVersions, transactions above the floor are written too, one by one. A transaction larger than
// LargeBytes is not buffered.
package writebuffer

import (
	"context"
	"sync"

	"dfs/blockstore/kv"
	"dfs/blockstore/kv/tree"
	"dfs/net/clock"
	"dfs/net/fault"
)

// Options of a Store. The zero value works.
type Options struct {
	FlushVersions int // write below when this many transactions are below the floor; default 64
	FlushBytes    int // or when their keys and values have this many bytes; default 256 KiB
	MaxVersions   int // maximum transactions buffered; default 1024
	MaxBytes      int // maximum bytes buffered; default 2 MiB
	LargeBytes    int // a larger transaction is not buffered; default 128 KiB
}

// keyCost is the estimated memory of a pair beyond its bytes.
const keyCost = 64

// Store is a kv.Store over another.
type Store struct {
	opts Options
	base kv.Store

	writeMu clock.Mutex         // held while transactions are written below; lock it before mu
	log     WriteAheadLogSyncer // guarded by writeMu

	mu              sync.Mutex
	newest          uint64
	floor           uint64
	buffered        []bufferedTxn // transactions not yet written below, ascending
	bufferedBytes   int           // of buffered
	flushSeq        uint64        // how often transactions have left buffered
	cache           *readCache    // values of the store below
	closed          bool
	lastFlushFailed bool // the last write below failed; guarded by writeMu, like the next field
	flushedTxns     int  // transactions written below; for tests
}

var (
	_ kv.Store   = (*Store)(nil)
	_ kv.Flusher = (*Store)(nil)
)

// bufferedTxn is one transaction.
type bufferedTxn struct {
	version    uint64
	writes     []keyValue // in the order they were written; the last pair of a key counts
	cumulative tree.Tree  // the writes of this transaction and of all buffered ones before it; a nil value is a delete
	bytes      int
}

type keyValue struct{ key, value []byte } // value nil: deleted

// New returns a store over below, which it closes.
func New(below kv.Store, opts Options) *Store {
	setDefault := func(n *int, v int) {
		if *n == 0 {
			*n = v
		}
	}
	setDefault(&opts.FlushVersions, 64)
	setDefault(&opts.FlushBytes, 256<<10)
	setDefault(&opts.MaxVersions, 1024)
	setDefault(&opts.MaxBytes, 2<<20)
	setDefault(&opts.LargeBytes, 128<<10)
	return &Store{
		opts:   opts,
		base:   below,
		log:    noopLogSyncer{},
		newest: below.Newest(),
		cache:  newReadCache(below.Newest()),
	}
}

// At implements kv.Store.
func (s *Store) At(version uint64) kv.Reader {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.readerLocked(version)
}

func (s *Store) readerLocked(version uint64) *bufferOverlayReader {
	r := &bufferOverlayReader{readerVersion: min(version, s.base.Newest()), cache: s.cache}
	r.Reader = s.base.At(version) // under mu, so that no flush comes between reading below and buffered
	for i := len(s.buffered) - 1; i >= 0; i-- {
		if s.buffered[i].version <= version {
			r.bufferedWrites = s.buffered[i].cumulative
			break
		}
	}
	return r
}

// Begin implements kv.Store.
func (s *Store) Begin(version uint64) kv.Txn {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.readerLocked(s.newest)
	return &txn{
		bufferOverlayReader: *r,
		editor:              r.bufferedWrites.Edit(),
		store:               s,
		baseVersion:         s.newest,
		flushSeq:            s.flushSeq,
		version:             version,
	}
}

// Newest implements kv.Store.
func (s *Store) Newest() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.newest
}

// SetFloor implements kv.Store.
func (s *Store) SetFloor(v uint64) {
	s.mu.Lock()
	s.floor = max(s.floor, v)
	s.mu.Unlock()
	s.base.SetFloor(v)
}

// Durable implements kv.Store.
func (s *Store) Durable() uint64 { return s.base.Durable() }

// Flush implements kv.Flusher. It does nothing if the store below is no kv.Flusher.
func (s *Store) Flush(ctx context.Context) error {
	below, ok := s.base.(kv.Flusher)
	if !ok {
		return nil
	}
	if err := s.Drain(); err != nil {
		return err
	}
	return below.Flush(ctx)
}

// Drain writes all buffered transactions to the store below. It is safe for concurrent use with the writer.
func (s *Store) Drain() error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	return s.flush(0)
}

// Size implements kv.Flusher.
func (s *Store) Size() int64 {
	s.mu.Lock()
	buffered := int64(s.bufferedBytes)
	s.mu.Unlock()
	if below, ok := s.base.(kv.Flusher); ok {
		buffered += below.Size()
	}
	return buffered
}

// Wipe implements kv.Store.
func (s *Store) Wipe() error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.base.Wipe(); err != nil {
		return err
	}
	s.newest = 0
	s.floor = 0
	s.buffered = nil
	s.bufferedBytes = 0
	s.cache = newReadCache(0)
	return nil
}

// Close writes the buffered transactions below and closes the store below.
func (s *Store) Close() error {
	s.mu.Lock()
	done := s.closed
	s.closed = true
	s.mu.Unlock()
	if done {
		return nil
	}
	err := s.Drain()
	if cerr := s.base.Close(); err == nil {
		err = cerr
	}
	return err
}

// commit buffers pending, or writes it below if it is large, and writes older transactions below when that is due.
// baseVersion and flushSeq are Store.newest and Store.flushSeq at the beginning of pending.
func (s *Store) commit(baseVersion, flushSeq uint64, pending bufferedTxn) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	failed := s.lastFlushFailed
	s.mu.Lock()
	newest := s.newest
	closed := s.closed
	s.mu.Unlock()
	switch {
	case closed:
		return fault.New("kv commit", fault.Closed, "version %d", pending.version)
	case pending.version <= newest || baseVersion != newest:
		return fault.New("kv commit", fault.Invalid, "version %d after %d", pending.version, newest)
	}

	large := pending.bytes > s.opts.LargeBytes

	// A large transaction bypasses the buffer, so all earlier ones must be written below first.
	if failed || large {
		if err := s.makeRoom(large); err != nil {
			return err
		}
	}
	if large {
		if err := s.writeToBase(pending.version, withWrites(tree.Tree{}, pending.writes)); err != nil {
			return err
		}
	}

	s.lastFlushFailed = false
	s.mu.Lock()
	s.newest = pending.version
	if !large {
		// pending.cumulative has writes that are below by now, and would pass them on for ever
		if flushSeq != s.flushSeq {
			pending.cumulative = withWrites(s.cumulativeLocked(), pending.writes)
		}
		s.buffered = append(s.buffered, pending)
		s.bufferedBytes += pending.bytes
	}
	s.mu.Unlock()

	if err := s.makeRoom(false); err != nil {
		// pending is buffered all the same; the next commit tries again before it changes anything
		s.lastFlushFailed = true
	}
	return nil
}

// cumulativeLocked returns the writes of all buffered transactions.
func (s *Store) cumulativeLocked() tree.Tree {
	if len(s.buffered) == 0 {
		return tree.Tree{}
	}
	return s.buffered[len(s.buffered)-1].cumulative
}

// withWrites returns the given tree with the pairs written to it.
func withWrites(below tree.Tree, writes []keyValue) tree.Tree {
	e := below.Edit()
	for _, p := range writes {
		e.Set(p.key, p.value)
	}
	return e.Tree()
}

// makeRoom writes transactions below if flushAll is set, if a limit is reached, or if enough of them are below the
// floor.
func (s *Store) makeRoom(flushAll bool) error {
	s.mu.Lock()
	mergeableTxns, mergeableBytes := s.mergeableLocked()
	full := len(s.buffered) >= s.opts.MaxVersions || s.bufferedBytes >= s.opts.MaxBytes
	s.mu.Unlock()
	switch {
	case flushAll:
		return s.flush(0)
	case full:
		return s.flush(s.opts.MaxVersions / 2)
	case mergeableTxns >= s.opts.FlushVersions || mergeableBytes >= s.opts.FlushBytes:
		return s.writeMerged()
	}
	return nil
}

// mergeableLocked returns the number of synced transactions at or below the floor, and their bytes.
func (s *Store) mergeableLocked() (n, bytes int) {
	newest := min(s.floor, s.log.FirstUnsynced()-1)
	for n < len(s.buffered) && s.buffered[n].version <= newest {
		bytes += s.buffered[n].bytes
		n++
	}
	return n, bytes
}

// flush writes transactions below until the buffer has at most keep transactions and at most half of MaxBytes. It
// merges those at or below the floor and writes the others one by one.
func (s *Store) flush(keep int) error {
	if err := s.writeMerged(); err != nil {
		return err
	}

	s.mu.Lock()
	buffered := s.buffered
	bytes := s.bufferedBytes
	s.mu.Unlock()

	n := 0
	// Call dropOldest only once, because each call rebuilds the trees of all remaining transactions. This loop runs
	// often while a log is replayed, because the floor does not move then.
	defer func() { s.dropOldest(n) }()
	for n < len(buffered) && (len(buffered)-n > keep || bytes > s.opts.MaxBytes/2) {
		if err := s.writeToBase(buffered[n].version, withWrites(tree.Tree{}, buffered[n].writes)); err != nil {
			return err
		}
		bytes -= buffered[n].bytes
		n++
	}
	return nil
}

// writeMerged merges the transactions at or below the floor and writes them, in sizes that the store below accepts.
func (s *Store) writeMerged() error {
	for {
		s.mu.Lock()
		n, bytes := s.mergeableLocked()
		for n > 1 && bytes > max(s.opts.FlushBytes, s.opts.LargeBytes)*2 {
			n--
			bytes -= s.buffered[n].bytes
		}
		if n == 0 {
			s.mu.Unlock()
			return nil
		}
		last := s.buffered[n-1]
		s.mu.Unlock()
		// last.cumulative includes the writes of the buffered transactions before it
		if err := s.writeToBase(last.version, last.cumulative); err != nil {
			return err
		}
		s.dropOldest(n)
	}
}

// writeToBase commits one transaction to the store below.
func (s *Store) writeToBase(version uint64, writes tree.Tree) error {
	if err := s.log.SyncUpTo(version); err != nil {
		return err
	}

	txn := s.base.Begin(version)
	defer txn.Close()
	var err error
	writes.Ascend(nil, func(k, v []byte) bool {
		if v == nil {
			err = txn.Delete(k)
		} else {
			err = txn.Set(k, v)
		}
		return err == nil
	})
	if err != nil {
		return err
	}

	s.flushedTxns++
	s.cache.invalidate(version, writes)
	return txn.Commit()
}

// dropOldest removes the first n buffered transactions, which have been written below.
func (s *Store) dropOldest(n int) {
	if n == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, dropped := range s.buffered[:n] {
		s.bufferedBytes -= dropped.bytes
	}

	rest := make([]bufferedTxn, len(s.buffered)-n)
	copy(rest, s.buffered[n:])

	// The remaining trees still contain the dropped writes, so they are built again.
	var cumulative tree.Tree
	for i := range rest {
		cumulative = withWrites(cumulative, rest[i].writes)
		rest[i].cumulative = cumulative
	}
	s.buffered = rest
	s.flushSeq++
}
