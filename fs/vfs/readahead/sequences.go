package readahead

import (
	"math"
	"slices"
	"sync"
)

// sequencesMax is the number of sequences that may alternate on one handle. Their read-ahead fits the cache together.
const sequencesMax = 4

// forgottenStartsMax limits Sequences.forgottenStarts, which begins again when it is full.
const forgottenStartsMax = 1024

// Sequences assigns the reads through one handle to sequences. The zero value is ready for use.
type Sequences struct {
	mu     sync.Mutex
	recent []*Sequence // the one that was read last comes first

	forgottenStarts []int64 // of the steady sequences that have left recent; ascending
}

// NoteRead records a read. It returns its sequence, and how many bytes after the read should be read ahead.
func (r *Sequences) NoteRead(off int64, n int) (*Sequence, int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.recent == nil {
		r.recent = []*Sequence{{}} // a read of the file's start counts at once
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

	aheadBytes := s.advance(off, n, r.nextSteadyStartLocked(end), r.nextForgottenStartLocked(end))
	r.recent = slices.DeleteFunc(r.recent, s.hasWalkedInto)
	return s, aheadBytes
}

// Suppress keeps the next read from counting as sequential, so that it starts no read-ahead.
func (r *Sequences) Suppress() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.recent = []*Sequence{{nextOffset: math.MinInt64 / 2}} // no offset is near this one
}

// findContinuedLocked returns the index of the nearest sequence that a read continues, or -1.
func (r *Sequences) findContinuedLocked(off int64) int {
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

// beginLocked returns a new sequence that begins with the read [off, end), and forgets the oldest one if there are too
// many. If the read looks like the next part of a backward walk, the read-ahead pauses before the last part, whose
// bytes the program already has.
func (r *Sequences) beginLocked(off, end int64) *Sequence {
	last := r.recent[0]
	lastIsSteady, _ := last.isSteady()
	s := &Sequence{start: off, afterJump: lastIsSteady || last.afterJump, firstRead: end - off, nextOffset: end}
	next, sequentialBytes := last.progress()
	if off < last.start && sequentialBytes >= seekSequentialBytes && next-off <= backwardSpanMax {
		s.pauseFrom = last.start - StepBytes // steps are fetched whole
		s.resumeAfter = next
	}

	if next <= 0 { // last is the initial sequence, and has had no read
		r.recent = r.recent[:0]
	}
	if len(r.recent) == sequencesMax {
		r.forgetOldestLocked()
	}
	r.recent = slices.Insert(r.recent, 0, s)
	return s
}

// forgetOldestLocked removes the sequence that was read longest ago, and keeps only its start.
func (r *Sequences) forgetOldestLocked() {
	oldest := r.recent[len(r.recent)-1]
	r.recent = r.recent[:len(r.recent)-1]
	if steady, _ := oldest.isSteady(); !steady {
		return
	}

	if len(r.forgottenStarts) == forgottenStartsMax {
		r.forgottenStarts = nil
	}
	i, _ := slices.BinarySearch(r.forgottenStarts, oldest.start)
	r.forgottenStarts = slices.Insert(r.forgottenStarts, i, oldest.start)
}

// nextForgottenStartLocked returns the first of forgottenStarts from off on, or math.MaxInt64.
func (r *Sequences) nextForgottenStartLocked(off int64) int64 {
	if i, _ := slices.BinarySearch(r.forgottenStarts, off); i < len(r.forgottenStarts) {
		return r.forgottenStarts[i]
	}
	return math.MaxInt64
}

// nextSteadyStartLocked returns the first offset from off on at which a steady sequence began, or math.MaxInt64. The
// read-ahead stops there, because the kernel has the pages after it.
func (r *Sequences) nextSteadyStartLocked(off int64) int64 {
	start := int64(math.MaxInt64)
	for _, s := range r.recent {
		if steady, _ := s.isSteady(); steady && s.start >= off {
			start = min(start, s.start)
		}
	}
	return start
}

// IsSequential reports whether the last read belonged to a sequence that will go on.
func (r *Sequences) IsSequential() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.recent) == 0 {
		return false
	}
	_, sequentialBytes := r.recent[0].progress()
	return sequentialBytes >= sequentialMinBytes
}
