// Package disks joins the disks of one peer into one block store.
//
// Each disk has a segment.Store. The first one is in the data directory, and the others are in directories that the
// user has named. An extent lies on one of them. The maps of files name only the peer, so a look-up asks the index of
// each disk. All indexes are in the data directory:
//
//	DATA/disks.json        the further disks (list.go)
//	DATA/disks/ID/index    the index of one disk
//	DATA/disks/ID/stamp    ties that index to one copy of the disk (open.go)
//	DATA/disks/ID/freed    deletes that the disk has missed (missed.go)
//	DATA/disks/ID/lost     it may have changed; medium.json has its serials (changed.go)
//	DIR/dfs-blocks/        its segments, its identity and its stamp
//
// A disk that fails or disappears is lost. To the rest of the cluster that looks like a power cut that has taken some
// extents: Losses changes, and the store goes on without them. A peer without further disks uses its first store
// directly.
//
// # Locks
//
//	listMu         one change of the list at a time
//	  memberDisk.opMu  one opening, check or closing of a disk at a time
//	    missedDeletes.mu, scrubNeededMarker.mu
//	    mu         everything in memory; never held during disk calls
package disks

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/disk"
	"dfs/blockstore/segment"
	"dfs/net/clock"
	"dfs/net/fault"
)

// Options configure a Store. Data and Free are required.
type Options struct {
	Data string // the data directory; the first store is in its folder blocks

	// First configures the first store. The others get its owner, callbacks and log. If its Capacity is 0, it follows
	// the free space.
	First segment.Options

	Free  func(dir string) (int64, error) // bytes left on the file system of dir
	Allow func(dir string) error          // may refuse a directory as a new disk; nil: none is refused
	// BeforeAdd is called before a disk enters the list, and may prevent that. It may be nil.
	BeforeAdd func() error

	SSD SSDSetting

	// Grace is how long a missing disk is awaited before its copies are made again.
	Grace time.Duration
	// Outdated gets the spans that were deleted while a disk was away, and that it still has. They may be the last
	// copies of something by now. It calls drop for those that can go, and is asked again later until it is done; the
	// rest then stays. A long list comes in pages, which it may change. nil drops all.
	Outdated func(ctx context.Context, spans []blockstore.Span, drop func([]blockstore.Span) error) (bool, error)
	// Reclaims says that the caller uses BeginReclaim.
	Reclaims bool
	// Lost returns the blocks of an extent that no peer can heal. They do not delay a removal. It may be nil.
	Lost func(blockstore.ID) blockset.Set
	// Expendable returns the stored bytes that can be deleted for a removal that waits for room. It may be nil.
	Expendable func() int64

	// OnChange is called when the store may have lost or regained extents. A loss is reported before and after the
	// store's calls show it. It gets the new result of Losses. It must not block, nor call the store.
	OnChange func(losses uint64)
	Tell     func(text, path string) // reports an event about a disk

	Now    func() time.Time               // default time.Now
	Medium func(dir string) disk.MediumID // default disk.MediumOf
	Kind   func(dir string) disk.Kind     // default disk.KindOf
}

func (opts Options) withDefaults() Options {
	opts.First.Log = cmp.Or(opts.First.Log, slog.New(slog.DiscardHandler))
	if opts.Allow == nil {
		opts.Allow = func(string) error { return nil }
	}
	if opts.Outdated == nil {
		opts.Outdated =
			func(_ context.Context, spans []blockstore.Span, drop func([]blockstore.Span) error) (bool, error) {
				return true, drop(spans)
			}
	}

	if opts.OnChange == nil {
		opts.OnChange = func(uint64) {}
	}
	if opts.Tell == nil {
		opts.Tell = func(string, string) {}
	}
	if opts.Medium == nil {
		opts.Medium = disk.MediumOf
	}
	if opts.Kind == nil {
		opts.Kind = disk.KindOf
	}
	if opts.Now == nil {
		opts.Now = time.Now
	}
	return opts
}

// DiskState is the condition of a disk.
type DiskState string

// The states of a disk.
const (
	OK       DiskState = "ok"
	Removing DiskState = "removing" // its data moves to the other disks
	Missing  DiskState = "missing"  // it is not in its directory, or does not answer
	Failed   DiskState = "failed"   // it has returned errors
)

// Store is a blockstore.Store on all disks of a peer. Run must run for background work.
type Store struct {
	opts  Options
	log   *slog.Logger
	first *memberDisk

	layout    atomic.Pointer[disksByUsability]
	lossCount atomic.Uint64
	moveSeq   atomic.Uint64 // rises before extents that have moved are deleted from their old disk
	wakeRun   chan struct{} // wakes Run
	wakeMover chan struct{} // wakes the mover

	opened, closing atomic.Bool // Open has returned; Close was called

	listMu       clock.Mutex
	lastSettings []DiskSpec // the settings of the last start; guarded by listMu

	mu      sync.Mutex
	members []*memberDisk // the first disk, then the others in the order of the list
}

// memberDisk is a disk of this peer, whether or not it is there.
type memberDisk struct {
	id            [16]byte
	missedDeletes *missedDeletes
	changeMark    scrubNeededMarker
	wakeWatcher   chan struct{} // makes its watcher check it at once
	opMu          clock.Mutex

	// Guarded by Store.mu.
	extraDiskRecord
	openDisk          *diskWithOpenStore // nil: its store is closed
	state             DiskState          // OK, Missing or Failed; "" before the first check
	problem           string
	lostAt            time.Time        // when it was lost
	retryAt           time.Time        // the next attempt to open it
	rebuild           *rebuildProgress // nil unless an opening rebuilds its index
	missingSinceStart bool             // it has been missing since Open, and no event has said so
	reopenRequested   bool             // a person has asked for another attempt
	removedFromList   bool             // it has left the list, or the store is closed
}

// diskWithOpenStore is a disk from the opening of its store to the closing.
type diskWithOpenStore struct {
	*segment.Store
	*memberDisk
	hangDetector *disk.HangDetectingDir // nil for the first disk
	dir          string                 // of the segments
	fileSystem   string
	kind         disk.Kind
	countsAsSSD  bool // by its kind or by the setting
	stamp        string
	stampFile    fs.FileInfo

	lostSignal    chan struct{} // closed when it is not used for writes any more
	needsProbe    atomic.Bool   // a call has failed, and the disk needs a probe
	checkSeq      atomic.Int64  // counts beginnings and ends of checks, so it is odd during one
	stalledChecks atomic.Int32  // checks for which calls have waited without any progress of the disk
	hanging       atomic.Bool   // it has stood still for longer than waking explains
	ackedMark     atomic.Uint64 // the disk's ChangeMark after the last change that has succeeded
	usedAt        atomic.Int64  // the last read or write of blocks, in Unix nanoseconds
	lastSpace     atomic.Pointer[diskSpace]
	stopRun       func() // ends the store's Run; nil: it does not run. Guarded by opMu

	reclaimDone atomic.Bool // see BeginReclaim
	needsScrub  atomic.Bool // see MayHaveChanged

	nextCleanupAt time.Time // the earliest time of the next dropOutdated; zero before the first. Used only by the mover

	writers      int  // puts and mends in progress; guarded by Store.mu
	closingEmpty bool // it is empty and about to be closed; guarded by Store.mu
}

// disksByUsability groups the disks by how they can be used. It never changes.
type disksByUsability struct {
	singleStore *segment.Store // not nil if this peer has a single disk
	usable      []*diskWithOpenStore
	failed      []*diskWithOpenStore // their synced extents may still be readable
	unusable    []*memberDisk        // all that are not usable
}

// openTimeout is how long Open waits for further disks. A slower one counts as missing until it is open.
const openTimeout = 20 * time.Second

// Open opens the first store and the further disks of the list. Only the first store must succeed.
func Open(opts Options) (*Store, error) {
	opts = opts.withDefaults()
	s := &Store{opts: opts, log: opts.First.Log, wakeRun: make(chan struct{}, 1), wakeMover: make(chan struct{}, 1)}
	list, err := readList(opts.Data)
	if err != nil {
		return nil, err
	}
	if err := s.openFirst(); err != nil {
		return nil, err
	}

	s.lastSettings = list.Given
	s.members = []*memberDisk{s.first}
	for _, e := range list.Disks {
		m := s.newMember(e)
		m.state = ""
		m.problem = "it is being opened"
		m.lostAt = opts.Now()
		s.members = append(s.members, m)
	}
	s.publishLayoutLocked()

	var wg sync.WaitGroup
	for _, m := range s.members[1:] {
		wg.Go(func() { s.pollDisk(m) }) // Close waits for a late one
	}
	done := make(chan struct{})
	go func() { wg.Wait(); close(done) }()
	select {
	case <-done:
	case <-time.After(openTimeout):
	}

	s.opened.Store(true)
	return s, nil
}

func (s *Store) openFirst() error {
	dir := filepath.Join(s.opts.Data, "blocks")
	opts := s.opts.First
	opts.Capacity = s.initialCapacity(DiskSpec{s.opts.Data, opts.Capacity})

	firstMember := func(id segment.StoreIdentity) *memberDisk {
		if s.first == nil {
			s.first = s.newMember(extraDiskRecord{
				Store:    id.Store,
				DiskSpec: DiskSpec{s.opts.Data, s.opts.First.Capacity},
			})
		}
		return s.first
	}
	opts.OnNewIndex = func(id segment.StoreIdentity) { s.markChanged(firstMember(id)) }

	store, err := segment.Open(dir, opts)
	if err != nil {
		return err
	}
	d := &diskWithOpenStore{
		Store:      store,
		memberDisk: firstMember(store.Identity()),
		dir:        dir,
		fileSystem: disk.FileSystemOf(dir),
		lostSignal: make(chan struct{}),
	}
	if err := d.missedDeletes.load(store); err != nil {
		return errors.Join(err, store.Close())
	}

	s.detectKind(d)
	s.detectChange(d, false)
	s.first.openDisk = d
	s.first.state = OK
	s.measureSpace(d)
	return nil
}

func (s *Store) newMember(e extraDiskRecord) *memberDisk {
	return &memberDisk{
		id:              e.Store,
		extraDiskRecord: e,
		wakeWatcher:     make(chan struct{}, 1),
		missedDeletes:   &missedDeletes{dir: s.stateDir(e.Store)},
	}
}

// stateDir returns the directory in which the data directory keeps what it knows of a disk.
func (s *Store) stateDir(id storeID) string { return filepath.Join(s.opts.Data, "disks", id.String()) }

// publishLayoutLocked makes calls use the members as they are now.
func (s *Store) publishLayoutLocked() {
	layout := &disksByUsability{}
	for _, m := range s.members {
		switch {
		case m.state == OK && m.openDisk == nil: // its removal is ending
		case m.state == OK:
			layout.usable = append(layout.usable, m.openDisk)
		case m.state == Failed && m.openDisk != nil:
			layout.failed = append(layout.failed, m.openDisk)
			fallthrough
		default:
			layout.unusable = append(layout.unusable, m)
		}
	}
	if len(s.members) == 1 && len(layout.usable) == 1 {
		layout.singleStore = layout.usable[0].Store
	}
	s.layout.Store(layout)
}

// allMembers returns the members.
func (s *Store) allMembers() []*memberDisk {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]*memberDisk(nil), s.members...)
}

// Identity returns the identity of the first store.
func (s *Store) Identity() segment.StoreIdentity { return s.first.openDisk.Identity() }

// Losses counts the disks that were lost since Open. If it has changed between a put and the end of a Sync, the extent
// may be gone although both calls have succeeded.
func (s *Store) Losses() uint64 { return s.lossCount.Load() }

// AllDisksInUse reports whether all disks are in use.
func (s *Store) AllDisksInUse() bool { return len(s.layout.Load().unusable) == 0 }

// IsAwaitingDisk reports whether a disk is missing, and its grace time is not over. A disk whose index is being rebuilt
// is awaited for longer, unless that would delay the repair of another one.
func (s *Store) IsAwaitingDisk() bool {
	if s.AllDisksInUse() {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var anyRebuilding, anyLost bool
	for _, m := range s.members {
		switch {
		case !s.repairAtLocked(m).IsZero():
			return true
		case m.state != Failed && s.isRebuildingLocked(m):
			anyRebuilding = true
		case m.state != OK:
			anyLost = true
		}
	}
	return anyRebuilding && !anyLost
}

// repairAtLocked returns the end of a disk's grace time, or zero if it has none now.
func (s *Store) repairAtLocked(m *memberDisk) time.Time {
	end := m.lostAt.Add(s.opts.Grace)
	if m.state == OK || m.state == Failed || !s.opts.Now().Before(end) {
		return time.Time{}
	}
	return end
}

// Failed returns an error if no disk takes changes any more.
func (s *Store) Failed() error {
	layout := s.layout.Load()
	switch {
	case layout.singleStore != nil:
		return layout.singleStore.Failed()
	case len(layout.usable) == 0:
		return fault.WrapKind("disks", fault.ReadOnly, errors.New("no disk works"))
	}
	return nil
}

// Close syncs and closes all stores. Run must have returned.
func (s *Store) Close() error {
	if !s.closing.Swap(true) {
		_ = s.RecordLostDisks() // the data directory may be the disk that has failed
	}

	var wg sync.WaitGroup
	members := s.allMembers()
	errs := make([]error, len(members))
	for i, m := range members[1:] {
		wg.Go(func() {
			errs[i+1] = s.runUnlessHung(m, func() error {
				m.opMu.Lock()
				defer m.opMu.Unlock()
				s.mu.Lock()
				d := m.openDisk
				usable := m.state == OK
				m.removedFromList = true
				s.mu.Unlock()
				if d == nil {
					return nil
				}
				if err := d.close(); usable {
					return err
				}
				return nil // its failure was reported
			})
		})
	}
	wg.Wait()

	s.layout.Store(&disksByUsability{singleStore: s.first.openDisk.Store})
	errs[0] = s.first.openDisk.Store.Close()
	return errors.Join(errs...)
}

// hungTimeout is how long the end of the store waits for a disk that is not usable.
const hungTimeout = 2 * time.Second

// runUnlessHung returns the result of fn. It abandons fn if m is not usable and fn takes long, because a call to a dead
// disk may never return.
func (s *Store) runUnlessHung(m *memberDisk, fn func() error) error {
	done := make(chan error, 1)
	go func() { done <- fn() }()
	for {
		select {
		case err := <-done:
			return err
		case <-time.After(hungTimeout):
		}
		s.mu.Lock()
		usable := m.state == OK
		s.mu.Unlock()
		if !usable {
			return nil
		}
	}
}
