// Package cache keeps blocks of other peers on the local disk, for the reads of one mount.
//
// Extents never change, so cached blocks are never stale. The cache is no blockstore.Store, and no map names it: other
// peers, repair, scrub and fsck cannot reach it. Any of its files may be lost at any time.
//
// Each file is a piece: one span, encrypted and authenticated with a key of this peer. The names of the files are the
// only index on the disk. If room is needed, the extent of the lowest rank goes that was read least recently.
//
// Cache.mu guards the index in memory. It is never held during a disk call.
package cache

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"dfs/blockstore"
	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/net/clock"
)

// Options configure a Cache.
type Options struct {
	Dir  string // created with the first piece
	Size int64  // limit on the bytes of all pieces
	Key  crypt.Key
	// Spare returns how many more bytes the cache may take on its disk; less than 0 if it should give some back.
	// nil: no limit.
	Spare func() int64
	Log   *slog.Logger // default: discard
}

// Cache is safe for concurrent use.
type Cache struct {
	opts             Options
	piecesMax        int
	unverifiedSignal chan struct{}        // one slot
	syncSlot         chan struct{}        // one slot, taken during Sync
	readAheadQueue   chan *cachedSpan     // to be read ahead
	fillQueue        chan queuedCacheFill // see AddWritten
	fillQueueRoom    *semaphore.Weighted
	fillQueueStalled atomic.Bool // the last writer found no room in the queue

	hitBytes, missedBytes, evictedBytes, damagedPieces, failedWrites atomic.Int64
	lastWarnAt                                                       atomic.Int64 // clock.Boot at the last warning

	mu              sync.Mutex
	extents         map[blockstore.ID]*extentEntry
	smallReadCounts map[*cachedSpan]int // see countReadLocked
	tiers           [rankHeld + 1]evictionTier
	usedBytes       int64 // of all pieces
	pieceCount      int
	lastSerial      uint64 // of the newest piece
	evictionEnabled bool   // see BeginEvicting
	needsDirSync    bool   // a piece has become sound since the last Sync
}

// extentEntry is one extent that has pieces or holds.
type extentEntry struct {
	id                blockstore.ID
	pieces            []*cachedSpan // disjoint, in order
	bytes             int64
	holds, looseHolds int
	pendingWrites     int           // pieces that are being claimed or written
	pinWaitDeadline   time.Duration // by clock.Boot: until then the extent waits for the hold of a pin; 0: it does not
	rank              evictionRank
	lruElem           *list.Element // in the tier of its rank; nil if it cannot be evicted
}

// extraPiecesMax is the number of pieces that a cache may have besides one for each MiB of its size. It limits the
// memory.
const extraPiecesMax = 1 << 20

// Open finds the pieces in the directory, without reading them. A directory that cannot be read counts as empty.
func Open(opts Options) *Cache {
	opts.Log = cmp.Or(opts.Log, slog.New(slog.DiscardHandler))
	if opts.Spare == nil {
		opts.Spare = func() int64 { return math.MaxInt64 }
	}

	c := &Cache{
		opts:             opts,
		piecesMax:        extraPiecesMax + int(min(opts.Size>>20, 1<<24)),
		extents:          map[blockstore.ID]*extentEntry{},
		unverifiedSignal: make(chan struct{}, 1),
		syncSlot:         make(chan struct{}, 1),
		readAheadQueue:   make(chan *cachedSpan, readAheadQueueMax),
		smallReadCounts:  map[*cachedSpan]int{},
		fillQueue:        make(chan queuedCacheFill, queueBytes/queueCostMin),
		fillQueueRoom:    semaphore.NewWeighted(queueBytes),
	}

	names, err := disk.Dir(opts.Dir).Names()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.warn("cannot list the cache", err)
	}

	var duplicates []*cachedSpan
	for _, name := range names { // sorted, so the oldest comes first
		p, ok := parseName(name)
		if !ok {
			continue
		}
		c.lastSerial = max(c.lastSerial, p.serial)
		if len(c.overlappingLocked(p.span)) > 0 {
			duplicates = append(duplicates, p)
		} else {
			c.insertLocked(p)
		}
	}
	c.removeFiles(duplicates)
	return c
}

const (
	trimInterval     = 10 * time.Second
	reverifyInterval = 7 * 24 * time.Hour
)

// Run reads ahead, stores own writes, gives room back when other files fill the disk, and has the held pieces read once
// a week.
func (c *Cache) Run(ctx context.Context) error {
	if c.opts.Size == 0 {
		return nil
	}
	var workers sync.WaitGroup
	defer workers.Wait()
	workers.Go(func() { c.readAheadLoop(ctx) })
	workers.Go(func() { c.storeQueued(ctx) })

	nextReverify := clock.Boot() + reverifyInterval
	for range clock.Ticks(ctx, trimInterval) {
		c.trim()
		if now := clock.Boot(); now >= nextReverify {
			nextReverify = now + reverifyInterval
			c.ReverifyAll()
		}
	}
	return nil
}

// Read fills dst with the blocks of s, and reports whether the cache had all of them undamaged. Otherwise the content
// of dst is undefined.
func (c *Cache) Read(s blockstore.Span, dst []byte) bool {
	var pieceBuf [2]*cachedSpan
	c.mu.Lock()
	pieces := append(pieceBuf[:0], c.overlappingLocked(s)...)
	present, _ := coverage(pieces, s)
	if present == s.Count && present > 0 && s.Bytes() < uncachedReadMin {
		c.countReadLocked(pieces[0])
	}

	// Written extents keep their order, in which expireLocked finds the oldest.
	if e := c.extents[s.Extent]; e != nil && e.lruElem != nil && e.rank != rankWritten {
		c.tiers[e.rank].lru.MoveToFront(e.lruElem)
	}
	c.mu.Unlock()

	if present < s.Count || int64(len(dst)) != s.Bytes() {
		return false
	}

	for _, p := range pieces {
		part := intersect(p.span, s)
		if err := c.readPiece(p, part, sliceOfSpan(dst, s, part)); err != nil {
			c.handleReadError(p, err)
			return false
		}
	}
	c.hitBytes.Add(s.Bytes())
	return true
}

// Add stores blocks that were missed and then read from other peers, if there is room. It does not sync them.
func (c *Cache) Add(s blockstore.Span, data []byte) {
	c.missedBytes.Add(s.Bytes())
	newPieces, _ := c.reserve(s, rankIdle)
	for _, p := range newPieces {
		c.finishWrite(p, 0, c.writePiece(p, sliceOfSpan(data, s, p.span)))
	}
}

// Usage describes a cache, in bytes unless a field says otherwise. The counts begin at Open.
type Usage struct {
	Size, Used, Held     int64
	Hit, Missed, Evicted int64
	Damaged, Failed      int64 // pieces that could not be read, and written
}

// Usage returns the present figures.
func (c *Cache) Usage() Usage {
	c.mu.Lock()
	defer c.mu.Unlock()
	held := c.tiers[rankLoose].bytes + c.tiers[rankHeld].bytes
	return Usage{
		Size:    c.opts.Size,
		Used:    c.usedBytes,
		Held:    held,
		Hit:     c.hitBytes.Load(),
		Missed:  c.missedBytes.Load(),
		Evicted: c.evictedBytes.Load(),
		Damaged: c.damagedPieces.Load(),
		Failed:  c.failedWrites.Load(),
	}
}

// overlappingLocked returns the pieces that have blocks of s, as a part of the index.
func (c *Cache) overlappingLocked(s blockstore.Span) []*cachedSpan {
	e := c.extents[s.Extent]
	if e == nil {
		return nil
	}
	from := e.searchPiece(s.First)
	to := from
	for to < len(e.pieces) && e.pieces[to].span.First < spanEnd(s) {
		to++
	}
	return e.pieces[from:to]
}

// searchPiece returns the position of the first piece that ends after the beginning of a block.
func (e *extentEntry) searchPiece(block uint32) int {
	i, _ := slices.BinarySearchFunc(e.pieces, block, func(p *cachedSpan, b uint32) int {
		return cmp.Compare(spanEnd(p.span)-1, b)
	})
	return i
}

// coverage returns how many blocks of s the pieces have, and how many of these are verified. The caller holds Cache.mu.
func coverage(pieces []*cachedSpan, s blockstore.Span) (present, verified uint32) {
	for _, p := range pieces {
		n := intersect(p.span, s).Count
		if p.writeDone == nil {
			present += n
		}
		if p.verifiedModTime != 0 {
			verified += n
		}
	}
	return present, verified
}

func spanEnd(s blockstore.Span) uint32 { return s.First + s.Count }

// intersect returns the blocks that two overlapping spans share.
func intersect(a, b blockstore.Span) blockstore.Span {
	first := max(a.First, b.First)
	return blockstore.Span{Extent: a.Extent, First: first, Count: min(spanEnd(a), spanEnd(b)) - first}
}

// sliceOfSpan returns the bytes of part in data, which has those of whole.
func sliceOfSpan(data []byte, whole, part blockstore.Span) []byte {
	return data[int(part.First-whole.First)*blockstore.Size:][:part.Bytes()]
}

// warnInterval is the shortest time between two warnings, because a bad disk fails for many pieces.
const warnInterval = 10 * time.Second

func (c *Cache) warn(msg string, err error) {
	now := int64(clock.Boot())
	last := c.lastWarnAt.Load()
	if (last == 0 || time.Duration(now-last) >= warnInterval) && c.lastWarnAt.CompareAndSwap(last, now) {
		c.opts.Log.Warn(msg, "dir", c.opts.Dir, "err", err)
	}
}
