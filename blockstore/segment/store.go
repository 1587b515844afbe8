// Package segment stores extents on a peer's disk, in append-only files with an index.
//
// # The stream
//
// The append-only files are called segments. In the order of their numbers, they form one stream of records. Records
// never change. A deleted block is called dead: its bytes stay in the stream until compaction removes their segment. A
// record is a put (a whole extent), a move (an extent that compaction copied, without its dead blocks) or a tombstone
// (deleted blocks). Records start at multiples of 64 bytes:
//
//	128 bytes  header: magic, kind, segment, offset, sequence, cluster, extent, inode, file offset, session, time,
//	           blocks, blocks held, runs, key, from, sum of the runs and sums, sum of the header (record.go)
//	  8 a run  which blocks the record is about; none: all of them
//	  4 a block  sums of the blocks held
//	           zeros up to a multiple of 64
//	512 a block  the blocks held; encrypted ones follow the sums directly, and have tags (blockstore.RunBlocks)
//
// Zeros may follow the last record (disk.PreallocWriter) until its segment ends.
//
// # The index
//
// The index is a kv.Store. It maps each extent to its record and its dead blocks. It also stores the position in the
// stream up to which it is complete. The index must never refer to bytes that the disk lacks, so changes enter it only
// after their records are synced. Until then the changes wait in memory; if 8,192 extents are waiting, Put syncs. The
// index is updated every second (in a stream, at least every six), and before compaction removes a file. Sync updates
// it too, but only if more than 2,048 changed extents are waiting.
//
// Opening replays the records that the index lacks. After a clean stop there are none. After a kill, the index lacks
// the records of those seconds. After a power cut, it also lacks the changes that badger had not flushed. If the
// index is lost, all records are replayed, mostly from the lists beside the segments (list.go). A long replay reports
// its progress and saves its position (rebuild.go).
//
// A power cut can leave records half written (torn), but only records that were not synced. Replay skips a torn record,
// and applies the whole records after it. It also skips pages that the disk cannot read, and counts them: see
// UnreadPages. Finally, opening walks over the index to count the live bytes, at about a million extents a second.
//
// # Space
//
// Compaction appends the live blocks of a segment to the stream, syncs them, and only then removes the segment's file.
// Normally a segment is compacted when less than half of it is alive. In two cases this threshold rises to nine tenths.
// The first is a lack of space: the store is more than three times as large as the space that is left for it. The
// second is an idle store: nothing has changed for a minute, and less than nine tenths of the whole store is alive.
//
// Compaction works on one segment at a time, and finishes an interrupted segment first. Suppose that an extent was
// moved out of that segment, and then deleted. The segment still has the extent's old record. If the tombstone were
// dropped before the segment, a rebuilt index would bring the extent back. If there is no room to finish the
// interrupted segment, compaction may still remove segments without live blocks, but it keeps their tombstones.
//
// # Costs
//
// A put of 4 MiB takes 8192 sums of 512 bytes (0.2 ms) and one gathered write (1-2 ms), without a copy of the data
// and without a sync. The disk starts to write it at once. Of such large puts, only the newest 64 MiB stay in the page
// cache. A put of 4 KiB is one write of 4.3 KiB, about 5 us. When small puts are synced one by one, the file is filled
// with zeros in advance (disk.PreallocWriter). Each sync is then a single write of the disk, because the file's length
// does not change.
//
// A get of 4 KiB takes one index look-up, in memory for extents that were read lately, and one read. One read
// suffices if the sums are cached (8 MiB of them), and for a small record, which is read whole (up to 64 KiB). If a
// large extent gets several small reads, Run reads all of it into the page cache.
//
// A sync is one fdatasync for all callers that wait. Once a second there is an index transaction.
//
// # Locks
//
//	bulkMu       large puts queue here, so that a small one waits for only one of them
//	  appendMu   the order of the stream; held during the write, because replay follows that order
//	    mu       everything in memory; never held during disk calls
//
// Get takes mu for a moment and reads the disk without a lock: segments have reference counts and are closed when
// unused.
package segment

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/disk"
	"dfs/blockstore/hotspot"
	"dfs/blockstore/kv"
	"dfs/blockstore/kv/badger"
	"dfs/net/clock"
	"dfs/net/fault"
)

// Options configure a store. The zero value works.
type Options struct {
	// Store, unless zero, is the id that the directory must have. So a new disk that is mounted there is refused, not
	// filled. Cluster is written into a new store, and must match that of an old one unless it is zero.
	Store, Cluster [16]byte

	// Owner is one line that names the owner of the store. Open refuses the store of another owner. "" disables the
	// check.
	Owner string

	// Capacity is the most bytes that the segments may take; 0 is unlimited. Room for two segments is reserved for
	// deletes and compaction.
	Capacity int64

	// Free returns the bytes left on the disk; nil: no check. Puts leave Reserve bytes free for the Raft log and the
	// state. Those are on the same disk, and even deleting a file needs room in them. Puts also leave room for one
	// segment, for compaction.
	Free    func() (int64, error)
	Reserve int64

	// Spare is the number of free bytes below which the index is not written. Its changes then wait in memory; the
	// stream has them anyway.
	Spare int64

	// SegmentBytes is the size at which a segment ends and the next one starts. The default is a thousandth of
	// Capacity, between 64 MiB and 1 GiB; the maximum is a sixteenth of Capacity. Small segments compact in smaller
	// steps, large ones need fewer file descriptors (one each).
	SegmentBytes int64

	SyncEvery    time.Duration // longest time that Run lets a change wait for its sync; default 1 s
	CompactBytes int64         // bytes a second that compaction may copy; default 64 MiB
	SumsBytes    int64         // memory for cached sums; default 8 MiB

	// OnBad is called, once Run has started, for an extent that compaction or opening found rotten. Examine then
	// returns its bad blocks. It must not block, nor call the store.
	OnBad func(blockstore.ID)

	// OnIndex is called, perhaps often, when a read of the index finds damage: close the store and open it again. It
	// must not block, nor call the store.
	OnIndex func(error)

	// OnNewIndex is called before Open replaces an index that is missing, damaged, or does not fit the segments. The
	// new one comes from lists and headers, which say nothing about the blocks. It may be nil.
	OnNewIndex func(StoreIdentity)

	// OnReplay is called about once a second while Open rebuilds the index, or takes long to update it. If it returns
	// false, Open saves its position and fails with ErrStopped. It may be nil.
	OnReplay func(ReplayProgress) bool

	// Index is the directory of the index; default: the folder index beside the segments. If it is on another disk,
	// IndexFree replaces Free for it.
	Index     string
	IndexFree func() (int64, error)

	Disk disk.Disk // default: the files in the directory
	KV   kv.Store  // the index; default: badger in Index

	Log   *slog.Logger                         // default: discard
	Rand  io.Reader                            // for the id of a new store; default crypto/rand
	After func(time.Duration) <-chan time.Time // Run's clock; default time.After

	// Frees reports whether an extent is written in order to free others. It may then use a part of the room that is
	// kept for compaction. Frees may be nil.
	Frees func(blockstore.ExtentOwner) bool
	// Lends keeps an allowance free for puts with the flag blockstore.FlagUseAllowance.
	Lends bool
}

func (opts Options) withDefaults() Options {
	opts.SyncEvery = cmp.Or(opts.SyncEvery, time.Second)
	if opts.CompactBytes == 0 {
		opts.CompactBytes = 64 << 20
	}
	if opts.SumsBytes == 0 {
		opts.SumsBytes = 8 << 20
	}

	if opts.OnBad == nil {
		opts.OnBad = func(blockstore.ID) {}
	}
	if opts.OnIndex == nil {
		opts.OnIndex = func(error) {}
	}
	if opts.OnNewIndex == nil {
		opts.OnNewIndex = func(StoreIdentity) {}
	}

	opts.Log = cmp.Or(opts.Log, slog.New(slog.DiscardHandler))
	if opts.Rand == nil {
		opts.Rand = rand.Reader
	}
	if opts.After == nil {
		opts.After = time.After
	}
	return opts
}

// Store is a blockstore.Store on disk. Run must run for background syncs and compaction; everything else works
// without it.
type Store struct {
	opts           Options
	id             StoreIdentity
	disk           disk.Disk
	lock           io.Closer // nil if the directory is not locked
	index          kv.Store
	sums           *checksumCache
	hotExtents     *hotspot.Counter[blockstore.ID]
	readAheadQueue chan recordToPrefetch

	listsToComplete chan *segmentFile // see completeList

	segmentBytes atomic.Int64 // see Options.SegmentBytes
	outOfRoom    atomic.Bool  // a put was refused for lack of room, and compaction has not caught up since

	bulkMu      clock.Mutex // see the package comment
	appendMu    clock.Mutex
	pacer       writePacer
	writeBehind pageCacheDropQueue
	mu          sync.Mutex

	segments          map[uint64]*segmentFile
	active            *segmentFile        // the last one; nil until the first append
	seq               uint64              // sequence number of the last record; Mark returns it
	pendingUpdates    pendingIndexUpdates // changes since the last sync began
	flushingUpdates   pendingIndexUpdates // changes being written to the index
	entryCache        indexEntryCache
	repairedTail      bool   // opening has changed the last segment
	hasReplayKey      bool   // opening has found or written replayKey
	unreadPages       int    // pages that opening could not read
	compactingSegment uint64 // segment being compacted, or interrupted in it; 0: none
	segmentToRemove   uint64 // retired segment whose file is not removed yet; 0: none
	diskBytes         int64  // bytes of all segments
	liveBytes         int64  // bytes of all live blocks
	unsyncedBytes     int64  // bytes appended since the last sync began

	removal          segmentRemoval  // while retireSegment runs
	partlyUnreadable []blockstore.ID // extents with blocks that opening could not read
	// changes that the index's inventory lacks; used only by opening and by flushIndex
	inventoryChanges segmentSizesByNumber

	syncDone      chan struct{}       // closed when the current sync ends; nil: none
	syncedSeq     uint64              // highest sequence number that is durable
	durablePos    appendLogPosition   // all records before this place are durable; its seq is not used
	indexedSeq    uint64              // highest sequence number in the index; never above syncedSeq
	syncTimings   deferredSyncTimings // see deferred_sync.go
	stopErr       error               // fault.ReadOnly after a failed sync; fault.Closed after Close
	wakeCompactor chan struct{}       // wakes compaction
}

// segmentFile is one file of the stream. mu guards all fields except number, file, prealloc and recordList.
type segmentFile struct {
	number          uint64
	file            disk.File
	size            int64               // end of the last record
	liveBytes       int64               // bytes that its live blocks need, according to the index
	refs            int                 // users of file, including the store
	prealloc        disk.PreallocWriter // guarded by appendMu
	recordList      recordListBuilder   // of its records; guarded by appendMu until the segment ends
	unreadable      bool                // compaction could not read all of it: skip it until it has no live blocks
	mustPurge       bool                // compaction must remove it, because it has plain bytes of deleted extents
	compactWhenIdle bool                // compact it although more than half of it is alive: see markForIdleCompaction
	// it had no live blocks when it proved unreadable: skip it until the store is reopened
	skipUntilReopen bool
	// bytes from the first unreadable header on: the index may lack records among them
	unscannedBytes int64
	readersDone    chan struct{} // closed by the last release while the segment is being retired; otherwise nil

	tombstoneBytes int64 // of the tombstones that were appended since the store was opened
}

// appendLogPosition is a place in the stream.
type appendLogPosition struct {
	segment uint64
	offset  int64
	seq     uint64 // sequence number of the last record before it
}

const (
	pendingMax  = 8192      // changed extents that are not in the index yet
	unsyncedMax = 256 << 20 // bytes that are not synced yet
	chunkBytes  = 8 << 20   // approximate maximum of bytes in one write
	chunkParts  = 512       // maximum of parts in one write
)

var (
	_ blockstore.Store         = (*Store)(nil)
	_ blockstore.Lister        = (*Store)(nil)
	_ blockstore.UsageReporter = (*Store)(nil)
	_ blockstore.RawReader     = (*Store)(nil)
	_ blockstore.BlockLender   = (*Store)(nil)
	_ blockstore.SyncPutter    = (*Store)(nil)
)

// Open opens the store in dir, or makes one in an empty or missing dir. It returns fault.Busy when the store is open
// already, and fault.Conflict when dir belongs to another store or cluster or has lost its identity. It changes
// nothing then.
func Open(dir string, opts Options) (*Store, error) {
	s := &Store{
		opts:            opts.withDefaults(),
		segments:        map[uint64]*segmentFile{},
		wakeCompactor:   make(chan struct{}, 1),
		pendingUpdates:  pendingIndexUpdates{},
		flushingUpdates: pendingIndexUpdates{},
		pacer:           writePacer{sliceBytes: sliceFirst},
	}
	s.sums = newChecksumCache(s.opts.SumsBytes)
	s.hotExtents = newHotExtentCounter()
	s.SetCapacity(opts.Capacity)
	s.readAheadQueue = make(chan recordToPrefetch, readAheadQueueMax)
	s.listsToComplete = make(chan *segmentFile, 1)
	if err := s.open(dir); err != nil {
		return nil, errors.Join(err, s.closeFiles())
	}
	return s, nil
}

func (s *Store) open(dir string) (err error) {
	s.disk = s.opts.Disk
	if s.disk == nil {
		if _, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) && s.opts.Store != [16]byte{} {
			return fault.New("segment open", fault.Conflict, "store %x is not here: %s is missing", s.opts.Store, dir)
		}
		s.disk = disk.Dir(dir)
	}

	s.lock, err = s.disk.Lock()
	if err != nil {
		return disk.WrapError("segment open", err)
	}
	s.id, err = loadOrCreateIdentity(s.disk, s.opts)
	if err != nil {
		return err
	}

	indexDir := cmp.Or(s.opts.Index, filepath.Join(dir, "index"))
	s.index = s.opts.KV
	if s.index == nil {
		s.index, err = s.openIndex(indexDir)
		if err != nil {
			return err
		}
	}

	if err := s.recoverIndex(); err != nil || s.opts.KV != nil {
		return err
	}
	if err := disk.DropQuarantined(indexDir); err != nil {
		s.opts.Log.Warn("segment: cannot remove the damaged index that was replaced", "err", err)
	}
	return nil
}

// openIndex opens the index in badger's directory. It puts a damaged index aside, because the segments contain all its
// information.
func (s *Store) openIndex(dir string) (kv.Store, error) {
	storeOpts := s.opts
	log := s.opts.Log

	// An empty index beside existing segments must be rebuilt from them.
	if files, _ := os.ReadDir(dir); len(files) == 0 && s.mayHaveSegments() {
		storeOpts.OnNewIndex(s.id)
	}

	opts := badger.Options{Log: log, MemtableBytes: indexMemtable, Free: storeOpts.Free, Spare: storeOpts.Spare}
	if storeOpts.IndexFree != nil {
		opts.Free = storeOpts.IndexFree
	}

	index, err := badger.Open(dir, opts)
	if errors.Is(err, fault.Corrupt) {
		log.Warn("segment: the index is damaged and will be rebuilt", "err", err)
		storeOpts.OnNewIndex(s.id)
		if _, err = badger.PutAside(dir); err == nil {
			index, err = badger.Open(dir, opts)
		}
	}
	if err != nil {
		return nil, err
	}
	return index, nil
}

// Identity returns the identity of the directory.
func (s *Store) Identity() StoreIdentity { return s.id }

// Mark returns a number that covers everything put or deleted before this moment.
func (s *Store) Mark() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.seq
}

// SyncedThrough returns the highest Mark whose changes survive a crash of the machine.
func (s *Store) SyncedThrough() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.syncedSeq
}

func (s *Store) Usage() blockstore.Usage {
	s.mu.Lock()
	defer s.mu.Unlock()
	return blockstore.Usage{Live: s.liveBytes, Disk: s.diskBytes, Capacity: s.opts.Capacity}
}

// Close syncs and closes the store. Run must have returned. Later calls fail with fault.Closed.
func (s *Store) Close() error {
	err := s.checkpoint(context.Background())
	s.appendMu.Lock()
	defer s.appendMu.Unlock()
	s.mu.Lock()
	if errors.Is(s.stopErr, fault.Closed) {
		s.mu.Unlock()
		return nil
	}
	s.stopErr = fault.New("segment", fault.Closed, "store is closed")
	s.mu.Unlock()
	if seg := s.active; seg != nil {
		err = errors.Join(err, disk.WrapError("segment close", seg.prealloc.Trim(seg.file, seg.size)))
	}
	return errors.Join(err, s.closeFiles())
}

func (s *Store) closeFiles() error {
	var errs []error
	s.mu.Lock()
	segments := s.segments
	s.segments = map[uint64]*segmentFile{}
	s.mu.Unlock()
	for _, seg := range segments {
		errs = append(errs, s.release(seg))
	}
	if s.index != nil && s.opts.KV == nil {
		errs = append(errs, s.index.Close())
	}
	if s.lock != nil {
		errs = append(errs, s.lock.Close())
	}
	return fault.Wrap("segment close", errors.Join(errs...))
}

// acquire returns the segment with a reference, or nil if it is gone.
func (s *Store) acquire(number uint64) *segmentFile {
	s.mu.Lock()
	defer s.mu.Unlock()
	seg := s.segments[number]
	if seg != nil {
		seg.refs++
	}
	return seg
}

// release releases a reference. The last one closes the file, or lets retireSegment close it.
func (s *Store) release(seg *segmentFile) error {
	s.mu.Lock()
	seg.refs--
	last := seg.refs == 0
	idle := seg.readersDone
	s.mu.Unlock()
	switch {
	case !last:
		return nil
	case idle != nil:
		close(idle)
		return nil
	}
	return seg.file.Close()
}

// Failed returns the error of a failed sync, after which the store takes no more changes, or nil. Its extents can
// still be read as far as the disk allows.
func (s *Store) Failed() error {
	if err := s.checkUsable(); fault.KindOf(err) != fault.Closed {
		return err
	}
	return nil
}

// checkUsable returns the reason why the store takes no changes, or nil.
func (s *Store) checkUsable() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stopErr
}

// fail makes the store read-only until it is reopened.
func (s *Store) fail(cause error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopErr == nil {
		s.stopErr = &fault.Error{Op: "segment", Kind: fault.ReadOnly, Detail: "the disk has failed", Err: cause}
		s.opts.Log.Error("segment: the store is read-only from now on", "err", cause)
	}
	return s.stopErr
}
