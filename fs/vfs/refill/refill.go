// Package refill keeps old bytes from returning to the kernel's cache during a write.
//
// Linux copies written bytes into its cached page, unlocks the page, and only then sends the WRITE. From then on a
// notify, an open, or a stat that shows a new mtime can drop the page. If another thread reads it before the daemon has
// taken the WRITE, the page is refilled with the old bytes. The kernel does not notice, and memory maps keep showing
// them.
//
// The daemon does not know when the kernel has copied the bytes. But the kernel sends the writes of one file one at a
// time. So a write drops each of its pages that another thread has read since the previous write.
//
// There is one obstacle. If a write ends in a page that is not cached, and does not fill it, the kernel keeps that page
// locked until the reply. Such a page cannot have old bytes, but a drop waits for it, and the WRITE does not tell of
// the lock. So the reply waits only briefly for the drop of a page that may be locked. An fsync waits for the rest.
package refill

import (
	"context"
	"math"
	"os"
	"slices"
	"sync"
	"time"
)

const (
	// readsMax limits the remembered reads of a file. After more reads, all pages count as read.
	readsMax = 1024
	// briefWait limits the wait for the drop of a page that the write itself may have locked.
	// Without that lock, the drop takes microseconds.
	briefWait = 50 * time.Millisecond
	// longWait limits other waits. They can last as long as a read, and a limit rules out deadlocks in the kernel.
	longWait = time.Minute
)

var pageBytes = int64(os.Getpagesize())

// byteRange is the bytes from one offset up to another.
type byteRange struct{ from, end int64 }

func rangeOf(off int64, bytes int) byteRange { return byteRange{off, off + int64(bytes)} }

// intersect returns the part of r that lies in other.
func (r byteRange) intersect(other byteRange) byteRange {
	return byteRange{max(r.from, other.from), min(r.end, other.end)}
}

func (r byteRange) empty() bool { return r.from >= r.end }

// pageCacheFillRead is a READ that fills cached pages. It has their locks until it is answered.
type pageCacheFillRead struct {
	byteRange
	safeForThread    uint32 // a thread whose next write begins after the read has begun; 0: none is known
	endedBeforeWrite bool   // it has ended before the daemon got the next write
}

// NonMmapWrite is a WRITE that does not come from a memory map.
type NonMmapWrite struct {
	Thread uint32 // 0: unknown
	Off    int64
	Data   []byte
	Direct bool // it bypasses the cache, and so locks no page
}

func (w *NonMmapWrite) byteRange() byteRange { return rangeOf(w.Off, len(w.Data)) }

// ReadWriteRaceTracker follows the requests for one file that is open for writing. The zero value is ready for use. The
// methods of a nil ReadWriteRaceTracker do nothing.
type ReadWriteRaceTracker struct {
	mu              sync.Mutex
	reads           []*pageCacheFillRead        // since the previous write
	activeWrite     *NonMmapWrite               // in progress, or nil
	mappedWrites    map[chan struct{}]byteRange // the mapped writes in progress; each closes its channel when it ends
	unfinishedDrops []<-chan struct{}           // drops that have outlasted the wait of their write
}

// BeginRead must be called before the bytes for cached pages are read. Call end afterwards.
func (t *ReadWriteRaceTracker) BeginRead(thread uint32, off int64, bytes int) (end func()) {
	if t == nil {
		return func() {}
	}

	r := &pageCacheFillRead{byteRange: rangeOf(off, bytes), safeForThread: thread}
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.reads) >= readsMax {
		t.compactReads()
	}
	t.reads = append(t.reads, r)
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		r.endedBeforeWrite = t.activeWrite == nil
	}
}

// compactReads replaces most reads by one of the whole file. It prefers to keep those that show that a write has no
// lock.
func (t *ReadWriteRaceTracker) compactReads() {
	kept := slices.DeleteFunc(t.reads, func(r *pageCacheFillRead) bool {
		return r.endedBeforeWrite || (t.activeWrite != nil && r.intersect(t.activeWrite.byteRange()).empty())
	})
	kept = kept[:min(len(kept), readsMax/2)]
	t.reads = append(kept, &pageCacheFillRead{byteRange: byteRange{0, math.MaxInt64}, endedBeforeWrite: true})
}

// AboutToWrite reports a request of a thread that has not yet copied any bytes, so the reads up to now cannot harm its
// next write. That avoids most needless drops and waits: whenever the kernel has got new attributes, and so may have
// dropped pages, it asks for security.capability before a write.
func (t *ReadWriteRaceTracker) AboutToWrite(thread uint32) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range t.reads {
		r.safeForThread = thread
	}
}

// DropFunc begins to drop the cached pages of a range. The channel is closed when they are gone.
type DropFunc func(off, bytes int64) <-chan struct{}

// BeginWrite must be called before w is carried out. Call end before the reply.
func (t *ReadWriteRaceTracker) BeginWrite(ctx context.Context, w NonMmapWrite, drop DropFunc) (end func(written int)) {
	if t == nil {
		return func(int) {}
	}
	for _, ended := range t.startWrite(&w) {
		await(ctx, ended, longWait)
	}
	return func(written int) { t.finishWrite(ctx, &w, written, drop) }
}

// finishWrite drops the refilled pages of w, also after an error: a write with O_SYNC can fail after it has taken its
// bytes.
func (t *ReadWriteRaceTracker) finishWrite(ctx context.Context, w *NonMmapWrite, written int, drop DropFunc) {
	t.mu.Lock()
	parts := t.rangesToDrop(w)
	w.Data = w.Data[:written] // BeginMappedWrite must not store refused bytes
	t.mu.Unlock()

	var drops []<-chan struct{}
	for _, part := range parts {
		if written == 0 {
			part.wait = briefWait
		}
		done := drop(part.from, part.end-part.from)
		await(ctx, done, part.wait)
		drops = append(drops, done)
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.reads = nil
	t.activeWrite = nil
	t.unfinishedDrops = slices.DeleteFunc(append(t.unfinishedDrops, drops...), isClosed)
}

// AwaitDrops waits for the drops of answered writes. Call it in an fsync, which also follows each write with O_DSYNC.
// So a commit does not depend on briefWait.
func (t *ReadWriteRaceTracker) AwaitDrops(ctx context.Context) {
	if t == nil {
		return
	}
	t.mu.Lock()
	drops := slices.Clone(t.unfinishedDrops)
	t.mu.Unlock()
	for _, done := range drops {
		await(ctx, done, longWait)
	}
}

// startWrite returns the mapped writes that must end before w, because they may have the old bytes.
func (t *ReadWriteRaceTracker) startWrite(w *NonMmapWrite) (mustEnd []chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.activeWrite = w
	for ended, s := range t.mappedWrites {
		if t.mayBeRefilled(w, s) {
			mustEnd = append(mustEnd, ended)
		}
	}
	return mustEnd
}

// mayBeRefilled reports whether the cache may lack some of w's bytes in s. The caller holds mu.
func (t *ReadWriteRaceTracker) mayBeRefilled(w *NonMmapWrite, s byteRange) bool {
	s = s.intersect(w.byteRange())
	return slices.ContainsFunc(t.reads, func(r *pageCacheFillRead) bool {
		harmless := r.endedBeforeWrite && r.safeForThread == w.Thread && w.Thread != 0
		return !harmless && !r.intersect(s).empty()
	})
}

// pendingDrop is a range to drop, with the longest wait for that.
type pendingDrop struct {
	byteRange
	wait time.Duration
}

// rangesToDrop returns the parts of w that may be refilled. The caller holds mu.
func (t *ReadWriteRaceTracker) rangesToDrop(w *NonMmapWrite) (parts []pendingDrop) {
	written := w.byteRange()
	lastPage := (written.end - 1) / pageBytes * pageBytes
	leadingPages := byteRange{written.from, lastPage}
	lastPagePart := byteRange{max(written.from, lastPage), written.end}

	if t.mayBeRefilled(w, leadingPages) {
		parts = append(parts, pendingDrop{leadingPages, longWait})
	}
	if !t.mayBeRefilled(w, lastPagePart) {
		return parts
	}

	// If a read has had the page's lock during the write, the write does not have it.
	readMeanwhile := slices.ContainsFunc(t.reads, func(r *pageCacheFillRead) bool {
		return !r.endedBeforeWrite && !r.intersect(lastPagePart).empty()
	})
	if w.Direct || lastPagePart.end-lastPagePart.from == pageBytes || readMeanwhile {
		return append(parts, pendingDrop{lastPagePart, longWait})
	}
	return append(parts, pendingDrop{lastPagePart, briefWait})
}

// BeginMappedWrite must be called before mapped pages are written. Call end afterwards. A program may have changed
// a refilled page, whose other bytes would then undo the write in progress. So BeginMappedWrite puts that write's bytes
// into p.
func (t *ReadWriteRaceTracker) BeginMappedWrite(off int64, p []byte) (end func()) {
	if t == nil {
		return func() {}
	}
	s := rangeOf(off, len(p))
	ended := make(chan struct{})
	t.mu.Lock()
	defer t.mu.Unlock()
	if w := t.activeWrite; w != nil && !w.Direct && t.mayBeRefilled(w, s) {
		from := max(off, w.Off)
		copy(p[from-off:], w.Data[from-w.Off:])
	}

	if t.mappedWrites == nil {
		t.mappedWrites = map[chan struct{}]byteRange{}
	}
	t.mappedWrites[ended] = s
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.mappedWrites, ended)
		close(ended)
	}
}

func isClosed(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}

func await(ctx context.Context, done <-chan struct{}, limit time.Duration) {
	select {
	case <-done:
	case <-ctx.Done():
	case <-time.After(limit):
	}
}
