package vfs

import (
	"math"
	"slices"
	"sync"

	"dfs/blockstore"
)

// sequencesMax is the number of streams that may alternate on one handle. Their read-ahead fits the cache together.
const sequencesMax = 4

// readSequences assigns the reads through one handle to sequences.
type readSequences struct {
	mu     sync.Mutex
	recent []*readSequence // the one that was read last comes first
}

// noteRead records a read. It returns its sequence, and how many bytes after the read should be read ahead.
func (r *readSequences) noteRead(off int64, n int) (*readSequence, int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.recent == nil {
		r.recent = []*readSequence{{}} // a read of the file's start counts at once
	}

	end := off + int64(n)
	i := r.findContinuedLocked(off)
	if i < 0 {
		return r.beginLocked(off, end), 0
	}

	s := r.recent[i]
	if i > 0 {
		// A program that walks backwards never returns to a part, so these are streams that alternate.
		s.resume()
		for _, other := range r.recent[:i] {
			other.resume()
			s.skipRequested(other.requestedAround(off))
		}
		copy(r.recent[1:], r.recent[:i])
		r.recent[0] = s
	}

	aheadBytes := s.advance(off, n, r.nextSteadyStartLocked(end))
	r.recent = slices.DeleteFunc(r.recent, s.hasWalkedInto)
	return s, aheadBytes
}

// findContinuedLocked returns the index of the nearest sequence that a read continues, or -1.
func (r *readSequences) findContinuedLocked(off int64) int {
	found := -1
	nearest := int64(math.MaxInt64)
	for i, s := range r.recent {
		if distance, continues := s.distanceTo(off); continues && distance < nearest {
			found = i
			nearest = distance
		}
	}
	return found
}

// beginLocked begins a new sequence with a read. A program that walks backwards reads each of its parts forwards, but
// already has the bytes after them.
func (r *readSequences) beginLocked(off, end int64) *readSequence {
	s := &readSequence{start: off, firstRead: end - off, nextOffset: end}
	last := r.recent[0]
	next, sequentialBytes := last.progress()
	if off < last.start && sequentialBytes >= seekSequentialBytes && next-off <= backwardSpanMax {
		s.pauseFrom = last.start - stepBlocks*blockstore.Size // steps are fetched whole
		s.resumeAfter = next
	}

	if next <= 0 { // it has no read
		r.recent = r.recent[:0]
	}
	r.recent = slices.Insert(r.recent[:min(len(r.recent), sequencesMax-1)], 0, s)
	return s
}

// nextSteadyStartLocked returns the first offset from off on at which a long sequence began. The kernel has the pages
// after it.
func (r *readSequences) nextSteadyStartLocked(off int64) int64 {
	start := int64(math.MaxInt64)
	for _, s := range r.recent {
		if steady, _ := s.isSteady(); steady && s.start >= off {
			start = min(start, s.start)
		}
	}
	return start
}

// isSequential reports whether the last read belonged to a sequence that will go on.
func (r *readSequences) isSequential() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.recent) == 0 {
		return false
	}
	_, sequentialBytes := r.recent[0].progress()
	return sequentialBytes >= sequentialMinBytes
}

// distanceTo returns how far a read is from the end of the sequence, and whether it belongs to the sequence. A sequence
// skips at most half of its bytes, as the larger of two interleaved tracks does.
func (s *readSequence) distanceTo(off int64) (distance int64, continues bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if off > s.nextOffset {
		distance = off - s.nextOffset
		return distance, off <= s.nextOffset+reorderSlackBytes && s.firstRead+s.sequentialBytes >= (off-s.start)/2
	}
	distance = s.nextOffset - off
	return distance, distance == 0 || (s.sequentialBytes > 0 && off >= s.start && distance <= reorderSlackBytes)
}

func (s *readSequence) progress() (nextOffset, sequentialBytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.nextOffset, s.sequentialBytes
}

// resume ends the pause of the read-ahead that a step backwards has caused.
func (s *readSequence) resume() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.resumeAfter = 0
}

// requestedAround returns the end of what s has read ahead, if off lies in that range and near its reader, or else 0.
func (s *readSequence) requestedAround(off int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if off < max(s.start, s.nextOffset-backwardSpanMax) || off >= s.requestedEnd {
		return 0
	}
	return s.requestedEnd
}

// skipRequested leaves the bytes before end to the sequence of an interleaved track. Its steps may have left the cache
// already, because they were pushed to the kernel.
func (s *readSequence) skipRequested(end int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requestedEnd = max(s.requestedEnd, end)
}

// hasWalkedInto reports whether s is a part of a backward walk, and has reached the part that was read before it.
func (s *readSequence) hasWalkedInto(earlier *readSequence) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.start < earlier.start && earlier.start <= min(s.nextOffset, s.resumeAfter)
}
