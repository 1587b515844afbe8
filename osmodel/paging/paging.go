// Package paging simulates virtual memory: the replacement of pages, the cost of accesses, and the translation of
// addresses.
//
// These conventions decide results:
//
//   - The first access to a page is a fault. Free frames are filled in order from 0.
//   - LRU is exact.
//   - Clock starts at frame 0. Its hand passes pages whose reference bit is set, and clears the bit. It replaces the
//     first page whose bit is clear, and moves on by one. The bit of a new page is set.
//   - LFU ties go to the least recently used page. Counts start again when a page comes back.
//   - OPT prefers the lowest frame among pages that are never used again.
package paging

import (
	"fmt"
	"strconv"
)

// Ref is an access to a page.
type Ref struct {
	Page  int64
	Write bool
}

// Name names a replacement policy.
type Name string

// The policies.
const (
	FIFO         Name = "fifo"
	LRU          Name = "lru"
	Clock        Name = "clock"
	SecondChance Name = "second-chance" // Clock written as a queue: it has the same faults
	OPT          Name = "opt"           // Belady's minimum: it knows the future
	LFU          Name = "lfu"
)

// Names lists the policies.
var Names = []Name{FIFO, LRU, Clock, SecondChance, OPT, LFU}

// Limits of a simulation.
const (
	MaxFrames = 1 << 20
	MaxRefs   = 4_000_000
)

// replacementPolicy is a replacement policy. Frames are numbered from 0.
type replacementPolicy interface {
	onHit(i, frame int)              // reference i found its page in frame
	onFill(i, frame int, page int64) // reference i brought page into frame, which was free or the last victim
	chooseVictim(i int) int          // all frames are in use: returns the one that reference i takes
	describe(m *Memory)              // adds what the policy remembers
}

// Step is the result of a reference.
type Step struct {
	Ref
	Fault     bool
	Frame     int   // the frame of the page
	Evicted   int64 // only if Replaced
	Replaced  bool  // the page replaced another one
	WriteBack bool  // the replaced page was dirty
}

// Result is a finished simulation.
type Result struct {
	Policy                   Name
	Frames                   int
	Faults, Hits, WriteBacks int
	Steps                    []Step
	Labels                   Labels // for drawings; the caller may set them
}

// Labels has the names of pages, by their numbers. It is empty if pages have only numbers.
type Labels []string

// Text returns the name of a page, or else its number.
func (l Labels) Text(page int64) string {
	if 0 <= page && page < int64(len(l)) {
		return l[page]
	}
	return strconv.FormatInt(page, 10)
}

// HitRatio returns the share of hits, 0 without references.
func (r Result) HitRatio() float64 {
	if len(r.Steps) == 0 {
		return 0
	}
	return float64(r.Hits) / float64(len(r.Steps))
}

// Simulate sends refs through frames under a policy.
func Simulate(refs []Ref, frames int, n Name) (Result, error) { return Watch(refs, frames, n, nil) }

// Watch is like Simulate. It also calls observe after each reference, until observe returns false.
func Watch(refs []Ref, frames int, n Name, observe func(Step, Memory) bool) (Result, error) {
	if frames < 1 || frames > MaxFrames {
		return Result{}, fmt.Errorf("paging: %d frames, want 1 to %d", frames, MaxFrames)
	}
	if len(refs) > MaxRefs {
		return Result{}, fmt.Errorf("paging: %d references, at most %d", len(refs), MaxRefs)
	}

	policy, err := newPolicy(n, refs, frames)
	if err != nil {
		return Result{}, err
	}

	r := Result{Policy: n, Frames: frames, Steps: make([]Step, len(refs))}
	frameOf := map[int64]int{}
	var pageInFrame []int64
	var dirty []bool
	for i, ref := range refs {
		step := Step{Ref: ref}
		frame, present := frameOf[ref.Page]
		switch {
		case present:
			r.Hits++
			policy.onHit(i, frame)
		case len(pageInFrame) < frames:
			r.Faults++
			step.Fault = true
			frame = len(pageInFrame)
			pageInFrame = append(pageInFrame, ref.Page)
			dirty = append(dirty, false)
			policy.onFill(i, frame, ref.Page)
		default:
			r.Faults++
			frame = policy.chooseVictim(i)
			step.Fault = true
			step.Replaced = true
			step.Evicted = pageInFrame[frame]
			step.WriteBack = dirty[frame]
			if dirty[frame] {
				r.WriteBacks++
			}
			delete(frameOf, pageInFrame[frame])
			pageInFrame[frame] = ref.Page
			dirty[frame] = false
			policy.onFill(i, frame, ref.Page)
		}

		frameOf[ref.Page] = frame
		dirty[frame] = dirty[frame] || ref.Write
		step.Frame = frame
		r.Steps[i] = step
		if observe != nil && !observe(step, snapshotMemory(policy, pageInFrame, dirty)) {
			observe = nil
		}
	}
	return r, nil
}

// Contents returns the pages in the frames after the first n steps. ok[f] is false if frame f is still free.
func (r Result) Contents(n int) (pages []int64, ok []bool) {
	pages = make([]int64, r.Frames)
	ok = make([]bool, r.Frames)
	for _, s := range r.Steps[:n] {
		pages[s.Frame] = s.Page
		ok[s.Frame] = true
	}
	return pages, ok
}

// FaultCurve returns the faults with 1, 2 and more frames. The number may rise under FIFO (Belady's anomaly), and never
// rises under LRU and OPT.
func FaultCurve(refs []Ref, frames int, n Name) ([]int, error) {
	var curve []int
	for f := 1; f <= frames; f++ {
		r, err := Simulate(refs, f, n)
		if err != nil {
			return nil, err
		}
		curve = append(curve, r.Faults)
	}
	return curve, nil
}
