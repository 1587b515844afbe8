package readahead

import (
	"container/list"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/hotspot"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/bufpool"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/progress"
)

// StepBytes is the size of a step: an aligned part of an extent that is fetched as a whole.
const StepBytes = 1 << 20

const (
	stepBlocks       = StepBytes / blockstore.Size
	fetchesMax       = 16               // steps that are read at once; further ones are left out
	fetchIdleTimeout = 30 * time.Second // a fetch fails after this time without progress
	lendMin          = 32 << 10         // smaller parts are copied, so a reply stays far below writev(2)'s limit
)

// BlockReader reads blocks from the peers that store them.
type BlockReader interface {
	Read(ctx context.Context, span blockstore.Span, location placement.ExtentLocation, p []byte) error
}

// Options configures a Cache.
type Options struct {
	Blocks   BlockReader
	Self     cluster.PeerID // this peer
	MaxBytes int64          // limit on the size of all cached steps

	// RoundTrip returns the round trip to the nearest peer that stores e, or 0 if it is unknown. It must not
	// include queues, because the read-ahead itself fills them. It must not block.
	RoundTrip func(e extent.Extent) time.Duration

	// Start runs a fetch in a new goroutine, or returns false if it cannot. It must not block.
	Start func(fetch func()) bool
}

// Cache holds the steps that were fetched ahead. A step is dropped when all of it was read once, because the kernel
// then has the pages. The least recently used steps are dropped when there is no room.
type Cache struct {
	opts       Options
	readCounts *hotspot.Counter[stepKey] // of small reads that missed the cache
	nonEmpty   atomic.Bool               // steps is not empty; most reads need no lock to see that they miss

	mu            sync.Mutex
	steps         map[stepKey]*list.Element // of *cachedStep
	lru           *list.List                // most recently used first
	bytes         int64                     // size of all cached steps
	activeFetches int
	bytesInFlight int64 // bytes of the active fetches
}

// stepKey identifies a part of an extent that is read ahead as a whole: stepBlocks blocks.
type stepKey struct {
	ino    meta.Ino // small files share extents
	extent blockstore.ID
	index  uint32 // number of the step in its extent
}

// cachedStep is the part of a step that one extent of a file's map covers.
type cachedStep struct {
	stepKey
	span        blockstore.Span
	unreadBytes int64         // bytes not read yet; guarded by Cache.mu
	refs        int           // the cache, the fetch that fills data, and readers; guarded by Cache.mu
	done        chan struct{} // closed when data or err is set
	data        []byte
	err         error
}

// afterFetchFunc is called when a step of e has been read. It may use step.data until it returns.
type afterFetchFunc func(e extent.Extent, step *cachedStep)

// NewCache returns an empty Cache.
func NewCache(opts Options) *Cache {
	return &Cache{
		opts:       opts,
		readCounts: hotspot.NewCounter[stepKey](countedStepsMax, hotReadThreshold, hotReadThreshold),
		steps:      map[stepKey]*list.Element{},
		lru:        list.New(),
	}
}

// Fetch starts to read all of e, and does not wait for it. Steps are left out if too many are being read already.
func (c *Cache) Fetch(ino meta.Ino, e extent.Extent) { c.fetchRange(ino, e, e.Off, e.End(), nil) }

// fetchRange starts to read the steps of e that begin between the file offsets from and until. It returns the offset up
// to which steps are requested, which is lower if too many fetches are running.
func (c *Cache) fetchRange(ino meta.Ino, e extent.Extent, from, until int64, afterFetch afterFetchFunc) int64 {
	end := e.Span.First + e.Span.Count
	for first := e.Span.First + uint32(max(0, from-e.Off)/blockstore.Size); first < end; {
		stepIndex := first / stepBlocks
		next := min((stepIndex+1)*stepBlocks, end)
		span := blockstore.Span{Extent: e.Span.Extent, First: first, Count: next - first}
		off := e.Off + int64(first-e.Span.First)*blockstore.Size
		if off >= until || !c.fetchStep(e, stepKey{ino, e.Span.Extent, stepIndex}, span, afterFetch) {
			return off
		}
		first = next
	}
	return e.End()
}

// fetchStep starts to read one step unless it is cached. It returns false if there are too many reads already.
// afterFetch may be nil.
func (c *Cache) fetchStep(
	e extent.Extent, key stepKey, span blockstore.Span, afterFetch afterFetchFunc,
) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.steps[key] != nil {
		return true
	}
	if c.activeFetches >= fetchesMax {
		return false
	}

	// The step starts with two users: the cache, and the goroutine that fetches it.
	step := &cachedStep{
		stepKey:     key,
		span:        span,
		unreadBytes: span.Bytes(),
		refs:        2,
		done:        make(chan struct{}),
	}
	started := c.opts.Start(func() {
		ctx, cancel := progress.WithIdleTimeout(context.Background(), fetchIdleTimeout)
		defer cancel()
		data := bufpool.Get(int(span.Bytes()))
		step.err = c.opts.Blocks.Read(ctx, span, e.Location, data)
		step.data = data
		close(step.done)
		if step.err == nil && afterFetch != nil {
			afterFetch(e, step)
		}

		c.mu.Lock()
		defer c.mu.Unlock()
		c.activeFetches--
		c.bytesInFlight -= span.Bytes()
		if step.err != nil {
			c.dropLocked(step)
		}
		step.unrefLocked()
	})
	if !started {
		return false
	}

	c.steps[key] = c.lru.PushFront(step)
	c.bytes += span.Bytes()
	c.activeFetches++
	c.bytesInFlight += span.Bytes()
	c.nonEmpty.Store(true)
	c.shrinkLocked(c.opts.MaxBytes)
	return true
}

// IsBusy reports whether no further step can begin, or at least maxBytes are being read.
func (c *Cache) IsBusy(maxBytes int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.activeFetches >= fetchesMax || c.bytesInFlight >= maxBytes
}

// HasAny reports whether some piece of m has its first step in the cache, even if that is still being fetched.
func (c *Cache) HasAny(ino meta.Ino, m extent.Map) bool {
	if !c.nonEmpty.Load() {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(m, func(e extent.Extent) bool {
		return c.steps[stepKey{ino, e.Span.Extent, e.Span.First / stepBlocks}] != nil
	})
}

// DropAll drops all steps.
func (c *Cache) DropAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.shrinkLocked(0)
}

// shrinkLocked drops the least recently used steps until at most limit bytes are left.
func (c *Cache) shrinkLocked(limit int64) {
	for c.bytes > limit {
		c.dropLocked(c.lru.Back().Value.(*cachedStep))
	}
}

// dropLocked removes step from the cache. Its memory stays valid for those who still use it.
func (c *Cache) dropLocked(step *cachedStep) {
	// The step may have been dropped already, and another one fetched under its key.
	el := c.steps[step.stepKey]
	if el == nil || el.Value != step {
		return
	}
	c.lru.Remove(el)
	delete(c.steps, step.stepKey)
	c.nonEmpty.Store(len(c.steps) > 0)
	c.bytes -= step.span.Bytes()
	step.unrefLocked()
}

// unrefLocked drops one reference to step, and frees its memory after the last one. The caller holds Cache.mu.
func (step *cachedStep) unrefLocked() {
	step.refs--
	if step.refs == 0 {
		bufpool.Put(step.data)
		step.data = nil
	}
}

// Read fills p from file offset off inside e, as far as the bytes are cached or being read. It returns their number.
// If loan is not nil, large parts are added to it instead of being copied into p.
func (c *Cache) Read(
	ctx context.Context, ino meta.Ino, e extent.Extent, off int64, p []byte, loan *Loan,
) (got int, err error) {
	if !c.nonEmpty.Load() {
		return 0, nil
	}

	pos := int64(e.Span.First)*blockstore.Size + off - e.Off // inside the extent
	end := pos + int64(len(p))
	var steps []*cachedStep
	c.mu.Lock()
	for at := pos; at < end; {
		el := c.steps[stepKey{ino, e.Span.Extent, uint32(at / StepBytes)}]
		if el == nil {
			break
		}
		step := el.Value.(*cachedStep)
		from := int64(step.span.First) * blockstore.Size
		if at < from || at >= from+step.span.Bytes() {
			break
		}
		c.lru.MoveToFront(el)
		step.refs++
		steps = append(steps, step)
		at = from + step.span.Bytes()
	}
	c.mu.Unlock()
	defer c.unrefSteps(steps)

	// The references keep the steps' memory valid, so the wait and the copy need no lock.
	for _, step := range steps {
		select {
		case <-step.done:
		case <-ctx.Done():
			return got, fault.WrapKind("vfs read", fault.Timeout, ctx.Err())
		}
		if step.err != nil {
			break // the caller reads the extent itself, and gets the error
		}

		data := step.data[pos+int64(got)-int64(step.span.First)*blockstore.Size:]
		data = data[:min(len(data), len(p)-got)]

		// Only bytes before the extent's valid end are lent, because the caller clears the rest in p.
		if at := off + int64(got); loan != nil && len(data) >= lendMin && at+int64(len(data)) <= e.ValidEnd() {
			loan.add(c, step, at, data)
		} else {
			copy(p[got:], data)
		}

		got += len(data)
		c.noteConsumed(step, len(data))
	}
	return got, nil
}

// unrefSteps drops a reader's references to steps.
func (c *Cache) unrefSteps(steps []*cachedStep) {
	if len(steps) == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, step := range steps {
		step.unrefLocked()
	}
}

// noteConsumed records that n bytes of step were read, and drops the step when all were.
func (c *Cache) noteConsumed(step *cachedStep, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	step.unreadBytes -= int64(n)

	// A step that was read in full is unlikely to be needed again.
	if step.unreadBytes <= 0 {
		c.dropLocked(step)
	}
}

// Forget drops the steps of a file.
func (c *Cache) Forget(ino meta.Ino) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var next *list.Element
	for el := c.lru.Front(); el != nil; el = next {
		next = el.Next()
		if step := el.Value.(*cachedStep); step.ino == ino {
			c.dropLocked(step)
		}
	}
}
