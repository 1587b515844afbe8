package vfs

import (
	"container/list"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/hotspot"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/bufpool"
	"dfs/net/fault"
	"dfs/net/progress"
)

const (
	stepBlocks         = 2048      // an extent is read ahead in steps of 1 MiB
	sequentialMinBytes = 256 << 10 // a reader that has read sequentialMinBytes in sequence will go on
	steadyBytes        = 1 << 20   // see isSteady; a kernel that may send large requests has done so by then
	// media servers and file managers read headerBytes of a large file, and then stop or seek
	headerBytes         = 1 << 20
	headerReadAheadMax  = 2 << 20   // nothing after this part of a file is read ahead for such a program
	seekSequentialBytes = 128 << 10 // a reader that reads seekSequentialBytes after a seek...
	seekReadAheadBytes  = 640 << 10 // ...gets this part of its sequence in one short step
	readAheadMax        = 12 << 20  // limit on the distance to a sequential reader
	lendMin             = 32 << 10  // smaller parts are copied, so a reply has far fewer than writev(2) takes
	// the same for this peer's disk; bytes that wait longer leave the processor's caches
	localReadAheadMax = 2 << 20
	readAheadJobsMax  = 16       // steps that are read at once; further ones are left out
	reorderSlackBytes = 4 << 20  // reads this far apart still count as sequential: the kernel's arrive in any order
	backwardSpanMax   = 12 << 20 // two parts of a program that walks backwards span at most this
	readAheadTimeout  = 30 * time.Second
)

// readSequence is one run of sequential reads through a handle.
type readSequence struct {
	start int64 // offset at which the sequence began; it never changes

	mu                sync.Mutex
	firstRead         int64 // size of the read that began it, which sequentialBytes lacks
	largestRead       int64 // size of its largest read
	nextOffset        int64 // largest end of a read so far
	sequentialBytes   int64 // bytes read in sequence
	requestedEnd      int64 // bytes before this offset were read ahead already
	requestedLocalEnd int64 // the same for the extents that are read ahead only by localReadAheadMax
	readAheadEnd      int64 // steps that begin before this offset may be read ahead
	pauseFrom         int64 // after a step backwards, no step from this offset on is read ahead...
	resumeAfter       int64 // ...until the reader has passed this one
	pace              readPace
}

// advance records a read that continues the sequence, and returns how many bytes after it should be read ahead: none
// until 256 KiB were read in sequence, then twice what was read, within its pace and up to the offset limit. The kernel
// asks for up to two reads more than its program, so only reads beyond that show that the program wants more than a
// header. After a seek, only seekReadAheadBytes is read until then, because the program or its next seek would wait for
// more.
func (s *readSequence) advance(off int64, n int, limit int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()

	end := off + int64(n)
	s.largestRead = max(s.largestRead, int64(n))
	s.pace.add(time.Now(), max(0, end-s.nextOffset))
	s.nextOffset = max(s.nextOffset, end)
	// A read that arrives late counts, too.
	s.sequentialBytes += min(int64(n), max(0, s.nextOffset-s.start-s.sequentialBytes))
	if s.nextOffset <= s.resumeAfter {
		limit = min(limit, s.pauseFrom)
	}
	if limit <= s.nextOffset {
		s.readAheadEnd = 0
		return 0
	}

	// After a seek, a reader that has read enough gets one short step.
	if passed := s.nextOffset - s.start; s.start > 0 && passed < seekReadAheadBytes &&
		s.sequentialBytes >= max(seekSequentialBytes, passed/2) {
		s.readAheadEnd = min(limit, s.start+seekReadAheadBytes)
		return s.readAheadEnd - end
	}

	if s.sequentialBytes < sequentialMinBytes {
		return 0
	}

	s.readAheadEnd = min(limit, s.nextOffset+min(2*s.sequentialBytes, s.pace.readAheadBytes()))

	// The program may still want only the file's header.
	if s.nextOffset-s.start <= headerBytes+2*s.largestRead {
		s.readAheadEnd = min(s.readAheadEnd, headerReadAheadMax)
	}
	return max(0, s.readAheadEnd-end)
}

// isSteady reports whether the sequence reads most bytes of a long range, and whether it is narrow (narrow.go).
func (s *readSequence) isSteady() (steady, narrow bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	steady = s.sequentialBytes >= steadyBytes && s.sequentialBytes >= (s.nextOffset-s.start)/2
	return steady, steady && s.largestRead <= narrowBytes
}

// requestAhead reads ahead the part of e that is due, unless this sequence has requested it before. It returns false if
// the extents after e must not be requested, because a part is left. local limits the distance to localReadAheadMax.
func (s *readSequence) requestAhead(
	cache *readAheadCache, ino meta.Ino, e extent.Extent, local bool, afterFetch afterFetchFunc,
) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if from := max(e.Off, s.nextOffset, s.requestedLocalEnd); local {
		if until := min(s.readAheadEnd, s.nextOffset+localReadAheadMax); from < min(e.End(), until) {
			s.requestedLocalEnd = cache.fetchRange(ino, e, from, until, afterFetch)
		}
		return true
	}

	if s.readAheadEnd == s.start+seekReadAheadBytes && e.Off < s.readAheadEnd { // the short step
		e.Span.Count = min(e.Span.Count, uint32((s.readAheadEnd-e.Off)/blockstore.Size))
	}

	if from := max(e.Off, s.nextOffset, s.requestedEnd); from < e.End() {
		s.requestedEnd = max(s.requestedEnd, cache.fetchRange(ino, e, from, s.readAheadEnd, afterFetch))
		return s.requestedEnd >= e.End()
	}
	return true
}

// readAheadCache holds a bounded number of steps of extents. Extents never change, so its bytes are
// never stale. A step is dropped when all of it was read once, because the kernel then has the pages. It is also
// dropped when its file is closed, or when there is no room.
type readAheadCache struct {
	blocks     BlockPool
	limit      int64
	tasks      *taskGroup
	readCounts *hotspot.Counter[readAheadStepKey]
	nonEmpty   atomic.Bool // steps is not empty

	mu            sync.Mutex
	steps         map[readAheadStepKey]*list.Element // of *readAheadStepBuffer
	lru           *list.List                         // most recently used first
	bytes         int64
	activeFetches int
	bytesInFlight int64 // bytes that the jobs read
}

// readAheadStepKey identifies a part of an extent that is read ahead as a whole: stepBlocks blocks.
type readAheadStepKey struct {
	ino    meta.Ino // small files share extents
	extent blockstore.ID
	index  uint32 // number of the step in its extent
}

// readAheadStepBuffer is the part of a step that one extent of a file's map covers.
type readAheadStepBuffer struct {
	readAheadStepKey
	span        blockstore.Span
	unreadBytes int64         // bytes not read yet; guarded by readAheadCache.mu
	refs        int           // the cache, the job that fills data, and readers; guarded by readAheadCache.mu
	done        chan struct{} // closed when data or err is set
	data        []byte
	err         error
}

// afterFetchFunc is called when a step of e has been read. It may use x.data until it returns.
type afterFetchFunc func(e extent.Extent, x *readAheadStepBuffer)

func newReadAheadCache(blocks BlockPool, limit int64, tasks *taskGroup) *readAheadCache {
	return &readAheadCache{
		blocks:     blocks,
		limit:      limit,
		tasks:      tasks,
		readCounts: hotspot.NewCounter[readAheadStepKey](trackedStepsMax, hotReadThreshold, hotReadThreshold),
		steps:      map[readAheadStepKey]*list.Element{},
		lru:        list.New(),
	}
}

// fetchRange starts to read the steps of e that begin between two file offsets. It returns how far it got, which is
// less if there are too many reads already.
func (a *readAheadCache) fetchRange(ino meta.Ino, e extent.Extent, from, until int64, afterFetch afterFetchFunc) int64 {
	end := e.Span.First + e.Span.Count
	for first := e.Span.First + uint32(max(0, from-e.Off)/blockstore.Size); first < end; {
		stepIndex := first / stepBlocks
		next := min((stepIndex+1)*stepBlocks, end)
		span := blockstore.Span{Extent: e.Span.Extent, First: first, Count: next - first}
		off := e.Off + int64(first-e.Span.First)*blockstore.Size
		if off >= until || !a.fetchStep(e, readAheadStepKey{ino, e.Span.Extent, stepIndex}, span, afterFetch) {
			return off
		}
		first = next
	}
	return e.End()
}

// fetchStep starts to read one step unless it is cached. It returns false if there are too many reads already.
// afterFetch may be nil.
func (a *readAheadCache) fetchStep(
	e extent.Extent, key readAheadStepKey, span blockstore.Span, afterFetch afterFetchFunc,
) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.steps[key] != nil {
		return true
	}
	if a.activeFetches >= readAheadJobsMax {
		return false
	}

	// The step starts with two users: the cache, and the goroutine that fetches it.
	step := &readAheadStepBuffer{
		readAheadStepKey: key,
		span:             span,
		unreadBytes:      span.Bytes(),
		refs:             2,
		done:             make(chan struct{}),
	}
	started := a.tasks.start(func() {
		ctx, cancel := progress.WithIdleTimeout(context.Background(), readAheadTimeout)
		defer cancel()
		data := bufpool.Get(int(span.Bytes()))
		step.err = a.blocks.Read(ctx, span, e.Location, data)
		step.data = data
		close(step.done)
		if step.err == nil && afterFetch != nil {
			afterFetch(e, step)
		}

		a.mu.Lock()
		defer a.mu.Unlock()
		a.activeFetches--
		a.bytesInFlight -= span.Bytes()
		if step.err != nil {
			a.dropLocked(step)
		}
		step.unrefLocked()
	})
	if !started {
		return false
	}

	a.steps[key] = a.lru.PushFront(step)
	a.bytes += span.Bytes()
	a.activeFetches++
	a.bytesInFlight += span.Bytes()
	a.nonEmpty.Store(true)
	a.shrinkLocked(a.limit)
	return true
}

// isBusy reports whether no further step can begin, or at least maxBytes are being read.
func (a *readAheadCache) isBusy(maxBytes int64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.activeFetches >= readAheadJobsMax || a.bytesInFlight >= maxBytes
}

// hasAny reports whether the first step of a piece of m is cached or being read.
func (a *readAheadCache) hasAny(ino meta.Ino, m extent.Map) bool {
	if !a.nonEmpty.Load() {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.ContainsFunc(m, func(e extent.Extent) bool {
		return a.steps[readAheadStepKey{ino, e.Span.Extent, e.Span.First / stepBlocks}] != nil
	})
}

// dropAll drops all steps.
func (a *readAheadCache) dropAll() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.shrinkLocked(0)
}

func (a *readAheadCache) shrinkLocked(limit int64) {
	for a.bytes > limit {
		a.dropLocked(a.lru.Back().Value.(*readAheadStepBuffer))
	}
}

func (a *readAheadCache) dropLocked(step *readAheadStepBuffer) {
	// The step may have been dropped already, and another one fetched under its key.
	el := a.steps[step.readAheadStepKey]
	if el == nil || el.Value != step {
		return
	}
	a.lru.Remove(el)
	delete(a.steps, step.readAheadStepKey)
	a.nonEmpty.Store(len(a.steps) > 0)
	a.bytes -= step.span.Bytes()
	step.unrefLocked()
}

// unrefLocked ends one use of x. The last one gives its memory back.
func (x *readAheadStepBuffer) unrefLocked() {
	x.refs--
	if x.refs == 0 {
		bufpool.Put(x.data)
		x.data = nil
	}
}

// read fills p from file offset off inside e, as far as the bytes are cached or being read. It returns their number.
// If loan is not nil, the bytes are added to it instead.
func (a *readAheadCache) read(
	ctx context.Context, ino meta.Ino, e extent.Extent, off int64, p []byte, loan *ReadLoan,
) (got int, err error) {
	if !a.nonEmpty.Load() {
		return 0, nil
	}

	pos := int64(e.Span.First)*blockstore.Size + off - e.Off // inside the extent
	end := pos + int64(len(p))
	var steps []*readAheadStepBuffer
	a.mu.Lock()
	for at := pos; at < end; {
		el := a.steps[readAheadStepKey{ino, e.Span.Extent, uint32(at / (stepBlocks * blockstore.Size))}]
		if el == nil {
			break
		}
		step := el.Value.(*readAheadStepBuffer)
		from := int64(step.span.First) * blockstore.Size
		if at < from || at >= from+step.span.Bytes() {
			break
		}
		a.lru.MoveToFront(el)
		step.refs++
		steps = append(steps, step)
		at = from + step.span.Bytes()
	}
	a.mu.Unlock()
	defer a.unrefSteps(steps)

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
			loan.add(a, step, at, data)
		} else {
			copy(p[got:], data)
		}

		got += len(data)
		a.noteConsumed(step, len(data))
	}
	return got, nil
}

// unrefSteps ends a reader's use of steps.
func (a *readAheadCache) unrefSteps(steps []*readAheadStepBuffer) {
	if len(steps) == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, x := range steps {
		x.unrefLocked()
	}
}

// noteConsumed records that n bytes of step were read.
func (a *readAheadCache) noteConsumed(step *readAheadStepBuffer, n int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	step.unreadBytes -= int64(n)

	// A step that was read in full is unlikely to be needed again.
	if step.unreadBytes <= 0 {
		a.dropLocked(step)
	}
}

// forget drops the steps of a file.
func (a *readAheadCache) forget(ino meta.Ino) {
	a.mu.Lock()
	defer a.mu.Unlock()
	var next *list.Element
	for el := a.lru.Front(); el != nil; el = next {
		next = el.Next()
		if x := el.Value.(*readAheadStepBuffer); x.ino == ino {
			a.dropLocked(x)
		}
	}
}
