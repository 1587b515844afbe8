package readahead

import (
	"sync"
	"time"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/fs/meta"
)

const (
	sequentialMinBytes = 256 << 10 // a reader that has read this much in sequence is expected to go on
	steadyBytes        = 1 << 20   // see isSteady; a kernel that may send large requests has done so by then
	narrowBytes        = 256 << 10 // largest request of a narrow reader: POSIX_FADV_SEQUENTIAL doubles the 128 KiB

	// Media servers and file managers read headerBytes of a large file, and then stop or seek. Nothing after the offset
	// headerReadAheadMax is read ahead for them.
	headerBytes        = 1 << 20
	headerReadAheadMax = 2 << 20

	// A reader that has read seekSequentialBytes after a seek gets the first seekStepBytes in one short step.
	seekSequentialBytes = 128 << 10
	seekStepBytes       = 640 << 10

	// localDistanceMax is distanceMax for this peer's own disk. Bytes that wait longer leave the processor's caches.
	localDistanceMax = 2 << 20

	// A reader that has jumped gets 1/jumpDivisor of its sequence read ahead, but at least the whole steps that a link
	// of fastLinkRate bytes a second carries in one round trip.
	jumpDivisor  = 8
	fastLinkRate = 1 << 30

	reorderSlackBytes = 4 << 20  // reads this far apart count as sequential, since the kernel reorders them
	backwardSpanMax   = 12 << 20 // two successive parts of a backward walk span at most this
)

// Sequence is one run of sequential reads through a handle. The zero value reads nothing ahead.
//
// A program that walks backwards through a file reads each part forwards, so each part is a sequence. Its read-ahead
// pauses before the part that was read last, because the program has those bytes already.
type Sequence struct {
	start     int64 // offset at which the sequence began; it never changes
	afterJump bool  // the reader has left a steady sequence before this one; it never changes

	mu                sync.Mutex
	firstRead         int64 // size of the read that began it, which sequentialBytes lacks
	largestRead       int64 // size of its largest read
	nextOffset        int64 // largest end of a read so far
	sequentialBytes   int64 // bytes read in sequence
	requestedEnd      int64 // bytes before this offset were read ahead already
	requestedLocalEnd int64 // the same for the extents that are read ahead only by localDistanceMax
	readAheadEnd      int64 // steps that begin before this offset may be read ahead
	pauseFrom         int64 // after a seek backwards, nothing from this offset on is read ahead
	resumeAfter       int64 // that pause ends when the reader has passed this offset
	readEarlierFrom   int64 // the next offset at which a forgotten sequence began; the kernel may have its pages
	pace              pace
}

// advance records a read that continues the sequence, and returns how many bytes after it should be read ahead. That is
// none until sequentialMinBytes were read, and then twice the bytes read so far. The reader's pace and the offset limit
// bound the result.
//
// A program that has just opened the file, or has just sought, gets less: it may want only a header, or seek again and
// then wait behind the fetches. The kernel asks for up to two reads more than its program, so only reads beyond those
// show that the program goes on.
func (s *Sequence) advance(off int64, n int, limit, readEarlierFrom int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()

	end := off + int64(n)
	s.readEarlierFrom = readEarlierFrom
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
	if passed := s.nextOffset - s.start; s.start > 0 && passed < seekStepBytes &&
		s.sequentialBytes >= max(seekSequentialBytes, passed/2) {
		s.readAheadEnd = min(limit, s.start+seekStepBytes)
		return s.readAheadEnd - end
	}

	if s.sequentialBytes < sequentialMinBytes {
		return 0
	}

	s.readAheadEnd = min(limit, s.nextOffset+min(2*s.sequentialBytes, s.pace.distance()))

	// The program may still want only the file's header.
	if s.nextOffset-s.start <= headerBytes+2*s.largestRead {
		s.readAheadEnd = min(s.readAheadEnd, headerReadAheadMax)
	}
	return max(0, s.readAheadEnd-end)
}

// isSteady reports whether the sequence is steady: it has read at least steadyBytes, and has skipped at most half of
// its range. A steady sequence is also narrow if none of its reads was larger than narrowBytes.
func (s *Sequence) isSteady() (steady, narrow bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	steady = s.sequentialBytes >= steadyBytes && s.sequentialBytes >= (s.nextOffset-s.start)/2
	return steady, steady && s.largestRead <= narrowBytes
}

// dueEndLocked returns the offset before which the steps of e are due.
//
// A program that has jumped, like one that loads the tensors of a model, will probably jump again, and leave the bytes
// that were read ahead unused. So it gets only a small share of its sequence, and nothing of a part that it has read
// before, unless the round trip needs more.
func (s *Sequence) dueEndLocked(cache *Cache, e extent.Extent) int64 {
	if !s.afterJump {
		return s.readAheadEnd
	}

	var inFlight int64
	if !cache.isLocal(e) {
		trip := cache.opts.RoundTrip(e)
		if trip == 0 {
			return s.readAheadEnd
		}
		inFlight = int64(trip.Seconds()*fastLinkRate) / StepBytes * StepBytes
	}
	end := min(s.nextOffset+max(StepBytes, s.sequentialBytes/jumpDivisor), s.readEarlierFrom)
	return min(s.readAheadEnd, max(end, s.nextOffset+inFlight))
}

// requestAhead starts to fetch the part of e that is due, unless this sequence has requested it before. It returns
// false if a part of e is left, so that the extents after e must wait. local limits the distance to localDistanceMax.
func (s *Sequence) requestAhead(
	cache *Cache, ino meta.Ino, e extent.Extent, local bool, afterFetch afterFetchFunc,
) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	dueEnd := s.dueEndLocked(cache, e)
	if from := max(e.Off, s.nextOffset, s.requestedLocalEnd); local {
		if until := min(dueEnd, s.nextOffset+localDistanceMax); from < min(e.End(), until) {
			s.requestedLocalEnd = cache.fetchRange(ino, e, from, until, afterFetch)
		}
		return true
	}

	if s.readAheadEnd == s.start+seekStepBytes && e.Off < s.readAheadEnd { // the short step
		e.Span.Count = min(e.Span.Count, uint32((s.readAheadEnd-e.Off)/blockstore.Size))
	}

	if from := max(e.Off, s.nextOffset, s.requestedEnd); from < e.End() {
		s.requestedEnd = max(s.requestedEnd, cache.fetchRange(ino, e, from, dueEnd, afterFetch))
		return s.requestedEnd >= e.End()
	}
	return true
}

// NotePushed counts n bytes as read, because the reader gets them from the kernel without a request.
func (s *Sequence) NotePushed(n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sequentialBytes += n
}

// distanceTo returns how far a read at off is from the end of the sequence, and whether it continues the sequence. A
// read may skip ahead as long as the sequence reads half of its range, as for the larger of two tracks that are
// interleaved in a media file. It may also lie a little behind, because the kernel's requests arrive in any order.
func (s *Sequence) distanceTo(off int64) (distance int64, continues bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if off > s.nextOffset {
		distance = off - s.nextOffset
		return distance, off <= s.nextOffset+reorderSlackBytes && s.firstRead+s.sequentialBytes >= (off-s.start)/2
	}
	distance = s.nextOffset - off
	return distance, distance == 0 || (s.sequentialBytes > 0 && off >= s.start && distance <= reorderSlackBytes)
}

// progress returns the largest end of a read so far, and the number of bytes read in sequence.
func (s *Sequence) progress() (nextOffset, sequentialBytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.nextOffset, s.sequentialBytes
}

// resume ends the pause of the read-ahead that a seek backwards has caused.
func (s *Sequence) resume() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.resumeAfter = 0
}

// requestedAround returns the end of what s has read ahead, if off lies in that range and near its reader, or else 0.
func (s *Sequence) requestedAround(off int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if off < max(s.start, s.nextOffset-backwardSpanMax) || off >= s.requestedEnd {
		return 0
	}
	return s.requestedEnd
}

// skipRequested makes s request no bytes before end, because the sequence of an interleaved track has requested them.
// The cache cannot tell that: their steps may have left it already, when they were pushed to the kernel.
func (s *Sequence) skipRequested(end int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requestedEnd = max(s.requestedEnd, end)
}

// hasWalkedInto reports whether s is a part of a backward walk, and has reached the part that was read before it.
func (s *Sequence) hasWalkedInto(earlier *Sequence) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.start < earlier.start && earlier.start <= min(s.nextOffset, s.resumeAfter)
}
