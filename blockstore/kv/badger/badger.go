// Package badger is the kv.Store on disk: badger in managed mode, where a version is a log index.
//
// The store does not sync its commits, because the Raft log can restore them. If only the process crashes, no commit is
// lost. After a crash of the machine, the store discards badger's memtables and keeps only its tables (the sorted
// files). The tables hold all versions up to some version, without gaps. Durable returns that version, and the Raft log
// is replayed from there. DESIGN.md gives the reasons.
//
// A commit copies its pairs into a memory-mapped log and inserts each key into a skip list; it does not sync. A Get
// is a few binary searches over mapped pages. A memtable takes about 1.3 times Options.MemtableBytes of memory, and
// there are at most three: one being written, one waiting, one being flushed. Tables are mapped and belong to the
// page cache; there is no block cache.
//
// The store's directory holds LOCK, BOOT (while the store is open, and after an unclean stop), and one numbered
// directory with badger's files. Each Wipe starts a new one.
package badger

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"sync"

	bdg "github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"

	"dfs/blockstore/dirlock"
	"dfs/blockstore/disk"
	"dfs/blockstore/kv"
	"dfs/net/fault"
)

// Options of a store. The zero value works.
type Options struct {
	Log *slog.Logger // nil: silent

	// MemtableBytes is the size of one memtable; default 16 MiB. A transaction may take 15 % of it (2.4 MiB): keys,
	// values and some 20 bytes a pair together. A larger one is fault.TooBig. Memory grows with it.
	MemtableBytes int64

	// Boot identifies the current boot of the machine and mount of the directory's file system; nil is disk.MountIDOf.
	// With disk.UnknownMount every unclean stop counts as a crash of the machine.
	Boot func(dir string) disk.MountID

	// Free returns the bytes left on the disk; nil: no check. A commit that finds fewer than Spare fails with
	// fault.NoSpace and changes nothing. Badger writes into maps of sparse files, and on a full disk such a write
	// kills the process.
	Free  func() (int64, error)
	Spare int64

	// Key is the key for encryption; nil: the store is never encrypted. Encrypt reports whether to use Key. It is
	// called by Open and by Wipe. If it returns true, Open also encrypts an existing plain store.
	Key     *[32]byte
	Encrypt func() bool
}

// Store is a kv.Store in a directory.
type Store struct {
	dir     string
	options Options
	mountID disk.MountID
	lock    *dirlock.Lock

	writeMu sync.Mutex // a commit, or Encrypt. It is locked before mu

	mu         sync.Mutex
	generation *refCountedDB // nil once closed
	newest     uint64
	floor      uint64 // highest version given to SetFloor
	durable    uint64
	writeErr   error // error of a failed commit or flush: the store takes no more commits
}

var _ kv.Store = (*Store)(nil)

// refCountedDB is one badger database, from an opening or Wipe to the next. It is closed once neither the store nor a
// reader uses it. The store's mu guards its fields.
type refCountedDB struct {
	memtableSize memtableSizeEstimate // guarded by Store.writeMu
	commitMu     sync.Mutex           // held until the result of a commit is in log

	db            *bdg.DB
	log           *badgerLogger
	dir           string
	refs          int            // one for the store, one for each reader
	readers       map[uint64]int // open readers by version
	deadRanges    *deadRangeSet
	idlePauser    idleCompactionPauser // has its own lock
	removeOnClose bool                 // remove the directory when closed

	encrypted     bool
	copiedFromDir string // directory of a generation whose transactions can be committed here: this one is its copy
}

// Open opens the store in dir and creates it if missing. It returns fault.Busy when the store is open already, and
// fault.Corrupt when its files are damaged: call PutAside then, and rebuild it. It returns fault.Refused when the store
// is encrypted with another key than Options.Key. After any other error the store is as good as before. Open reads and
// verifies every table, at the disk's speed. Badger's own goroutines run until Close.
func Open(dir string, opts Options) (*Store, error) {
	opts.Log = cmp.Or(opts.Log, slog.New(slog.DiscardHandler))
	if opts.MemtableBytes == 0 {
		opts.MemtableBytes = 16 << 20
	}
	if err := disk.MkdirAll(dir); err != nil {
		return nil, fault.Wrap("kv open", err)
	}
	if opts.Boot == nil {
		opts.Boot = disk.MountIDOf
	}

	lock, err := dirlock.Acquire(dir)
	if err != nil {
		return nil, err
	}
	s := &Store{dir: dir, options: opts, mountID: opts.Boot(dir), lock: lock}
	if err := s.open(); err != nil {
		return nil, errors.Join(err, lock.Release())
	}
	return s, nil
}

func (s *Store) open() error {
	current, err := s.pickGeneration()
	if err != nil {
		return err
	}

	// BOOT still describes the previous run here. markOpen overwrites it, so it must come second.
	if err := s.dropUnsynced(current); err != nil {
		return err
	}
	if err := s.markOpen(); err != nil {
		return err
	}

	encrypted, err := s.options.isEncrypted(current)
	if err != nil {
		return err
	}
	if !encrypted && s.options.wantsKey() {
		next, err := s.encryptPlainDB(current)
		if err != nil {
			return err
		}
		current, encrypted = next, next != current
	}

	s.generation, err = openRefCountedDB(current, s.options, encrypted)
	if errors.Is(err, bdg.ErrEncryptionKeyMismatch) && s.hasOtherKey() {
		return fault.New("kv open", fault.Refused, "%s is encrypted with another key", s.dir)
	}
	if err == nil && encrypted {
		err = s.writeKeyMark()
	}
	if err != nil {
		return err
	}

	s.newest = s.generation.db.MaxVersion()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.durableLocked()
	return nil
}

// Encrypted reports whether everything in the store is encrypted.
func (s *Store) Encrypted() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.generation != nil && s.generation.encrypted
}

// generationGapMax is more than the number of wipes that a reader outlives.
const generationGapMax = 1000

// pickGeneration returns the directory with the highest number and removes the others. A Wipe that was interrupted
// thus counts as done, as its caller wanted. Directories that no Wipe can have made are not touched.
func (s *Store) pickGeneration() (string, error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return "", fault.Wrap("kv open", err)
	}

	var numbers []int
	for _, e := range entries {
		if n, err := strconv.Atoi(e.Name()); err == nil && e.IsDir() && e.Name() == filepath.Base(s.generationDir(n)) {
			numbers = append(numbers, n)
		}
	}
	if len(numbers) == 0 {
		return s.generationDir(1), nil
	}

	slices.Sort(numbers)
	last := len(numbers) - 1
	if numbers[last]-numbers[0] > generationGapMax {
		err := fault.New("kv open", fault.Other, "both %s and %s may be the store",
			s.generationDir(numbers[0]), s.generationDir(numbers[last]))
		return "", fault.Advise(err, "move the one that dfs has not made out of %s", s.dir)
	}

	for _, n := range numbers[:last] {
		if err := os.RemoveAll(s.generationDir(n)); err != nil {
			return "", fault.Wrap("kv open", err)
		}
	}
	return s.generationDir(numbers[last]), nil
}

func (s *Store) generationDir(n int) string { return filepath.Join(s.dir, fmt.Sprintf("%06d", n)) }

func openRefCountedDB(dir string, opts Options, encrypted bool) (gen *refCountedDB, err error) {
	if gen, err = openWith(dir, opts, encrypted, func(*bdg.Options) {}); err == nil {
		gen.idlePauser.start(gen, func() error { return opts.checkSpace(0) })
	}
	return gen, err
}

func openWith(dir string, opts Options, encrypted bool, tune func(*bdg.Options)) (gen *refCountedDB, err error) {
	if err := disk.MkdirAll(dir); err != nil {
		return nil, fault.Wrap("kv open", err)
	}

	log := &badgerLogger{log: opts.Log, flushFailed: make(chan struct{})}
	log.compactions.dir = dir
	log.compactions.running = map[int]*runningCompaction{}
	defer recoverAsError("kv open "+dir, &err)
	tuning := tunedOptions(dir, opts.MemtableBytes, log)
	if encrypted {
		tuning = withKey(tuning, *opts.Key)
	}
	tune(&tuning)

	catalog, err := verifyClosed(tuning)
	if err == nil {
		err = syncLastRecord(dir)
	}
	if err != nil {
		return nil, fault.WrapKind("kv open "+dir, kindOf(err), err)
	}

	reverted, err := catalog.trimLogs()
	if err != nil {
		return nil, fault.Wrap("kv open "+dir, err)
	}
	if reverted {
		opts.Log.Warn("kv: a file is damaged; reverted to the last version before the damage", "dir", dir)
	}

	if encrypted {
		tuning = tuning.WithChecksumVerificationMode(options.NoVerification)
	}
	db, err := bdg.OpenManaged(tuning)
	if err != nil {
		return nil, fault.WrapKind("kv open "+dir, kindOf(err), err)
	}
	if log.lostTable.Load() {
		db.Close()
		return nil, fault.New("kv open", fault.Other, "%s: a table was read differently the second time", dir)
	}

	_ = log.compactions.check() // reads the manifest while that is easy; the first compaction tries again
	return &refCountedDB{
		db:         db,
		log:        log,
		dir:        dir,
		refs:       1,
		readers:    map[uint64]int{},
		deadRanges: newDeadRangeSet(db.MaxVersion()),
		encrypted:  encrypted,
	}, nil
}

func (s *Store) Newest() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.newest
}

func (s *Store) SetFloor(v uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.floor = max(s.floor, v)
	s.applyFloorLocked()
}

// applyFloorLocked tells badger the version below which it need keep only the newest value of each key. That is the
// caller's floor, but no more than the oldest open reader's version or the newest commit.
func (s *Store) applyFloorLocked() {
	if s.generation == nil {
		return
	}
	floor := min(s.floor, s.newest)
	for v := range maps.Keys(s.generation.readers) {
		floor = min(floor, v)
	}
	s.generation.db.SetDiscardTs(floor)
}

// Durable walks over the tables, which takes some microseconds, and syncs the directory when the result has risen.
func (s *Store) Durable() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.durableLocked()
}

func (s *Store) durableLocked() uint64 {
	if s.generation == nil || s.durable == s.newest {
		return s.durable
	}

	flushed := s.durable
	for _, t := range s.generation.db.Tables() {
		flushed = max(flushed, t.MaxVersion)
	}
	if flushed == s.durable {
		return s.durable
	}
	// Badger syncs a table's bytes and its line in the manifest, but not its name in the directory.
	if err := disk.Dir(s.generation.dir).Sync(); err != nil {
		s.options.Log.Error("kv: directory sync", "err", err)
		return s.durable
	}
	s.durable = flushed
	return flushed
}

// Wipe replaces the database with a new, empty one. Readers of the old one may go on until they are closed.
func (s *Store) Wipe() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.generation == nil {
		return fault.New("kv wipe", fault.Closed, "%s", s.dir)
	}

	n, err := strconv.Atoi(filepath.Base(s.generation.dir))
	if err != nil {
		return fault.Wrap("kv wipe", err)
	}
	next, err := s.openEmpty(s.generationDir(n + 1))
	if err != nil { // the next opening must not take the new directory for a completed wipe
		return errors.Join(err, fault.Wrap("kv wipe", os.RemoveAll(s.generationDir(n+1))))
	}

	old := s.generation
	old.removeOnClose = true
	s.generation = next
	s.newest = 0
	s.floor = 0
	s.durable = 0
	s.writeErr = nil
	return s.releaseLocked(old)
}

// openEmpty creates a generation whose name is durable.
func (s *Store) openEmpty(dir string) (*refCountedDB, error) {
	encrypted := s.options.wantsKey()
	gen, err := openRefCountedDB(dir, s.options, encrypted)
	if err != nil {
		return nil, err
	}
	if encrypted {
		err = s.writeKeyMark()
	}
	if err = errors.Join(err, disk.Dir(dir).Sync()); err != nil {
		return nil, errors.Join(fault.Wrap("kv wipe", err), gen.close())
	}
	return gen, nil
}

// Close flushes every commit to tables, so that the next opening starts at once. While readers are open the files
// stay open too, until the last reader is closed. A store that has failed is left as a crash would leave it: badger
// keeps trying to write as long as the process lives.
func (s *Store) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.generation == nil {
		return nil
	}
	gen := s.generation
	s.generation = nil
	return s.releaseLocked(gen)
}

// releaseLocked gives up one reference of gen. It may do disk work under the lock, because it does so only when a
// store or a wiped generation ends.
func (s *Store) releaseLocked(gen *refCountedDB) error {
	gen.refs--
	if gen.refs > 0 {
		return nil
	}

	var err error
	failed := s.writeErrLocked(gen) != nil || (!gen.removeOnClose && s.options.tooFullToClose())
	if !failed {
		err = fault.Wrap("kv close", gen.close())
	} else if runtime.GOOS == "windows" && gen.log.compactions.tableLost.Load() && !s.options.tooFullToClose() {
		_ = gen.close() // it is damaged already, but Windows cannot move open files aside
	}

	if gen.removeOnClose {
		return errors.Join(err, fault.Wrap("kv wipe", os.RemoveAll(gen.dir)))
	}

	// BOOT stays after a failure, so that the next opening treats this stop as unclean.
	if err == nil && !failed {
		err = s.markClosed()
	}
	return errors.Join(err, s.lock.Release())
}

// tooFullToClose reports whether the disk may lack room for the tables that closing writes, which would end the process
// with SIGBUS. The store is then left as after a kill, which loses no commit.
func (opts *Options) tooFullToClose() bool {
	if opts.Free == nil {
		return false
	}
	free, err := opts.Free()
	return err == nil && free < min(opts.Spare, 3*opts.MemtableBytes)
}

// close returns once all commits are in tables, or once badger has reported that it cannot write them: it would try
// for ever.
func (d *refCountedDB) close() error {
	d.idlePauser.stop()
	closed := make(chan error, 1)
	go func() { closed <- d.db.Close() }() // may never end; it is abandoned then, like badger's own goroutines
	select {
	case err := <-closed:
		return err
	case <-d.log.flushFailed:
		return d.log.flushError()
	}
}

// PutAside moves the store in dir into a directory of disk.Quarantine, so that Open makes an empty one. It returns that
// directory, or "" if there is no store. It returns fault.Busy while the store is open.
func PutAside(dir string) (aside string, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", fault.Wrap("kv put aside", err)
	}

	lock, err := dirlock.Acquire(dir)
	if err != nil {
		return "", err
	}
	var names []string // the numbers come first, so a crash leaves no database without its BOOT and KEY
	for _, e := range entries {
		if _, err := strconv.Atoi(e.Name()); err == nil || e.Name() == bootName || e.Name() == keyName {
			names = append(names, e.Name())
		}
	}
	aside, err = disk.Quarantine(dir, names...)
	return aside, errors.Join(err, lock.Release())
}
