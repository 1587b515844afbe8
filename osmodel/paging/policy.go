package paging

import (
	"container/heap"
	"container/list"
	"fmt"
	"math"
)

func newPolicy(n Name, refs []Ref, frames int) (replacementPolicy, error) {
	switch n {
	case FIFO:
		return &fifoPolicy{}, nil
	case LRU:
		return &lruPolicy{order: list.New()}, nil
	case Clock:
		return &clockPolicy{frameCount: frames}, nil
	case SecondChance:
		return &secondChancePolicy{}, nil
	case OPT:
		return newOPT(refs), nil
	case LFU:
		return &lfuPolicy{}, nil
	}
	return nil, fmt.Errorf("paging: %q is none of %v", n, Names)
}

// fifoPolicy replaces the page that came first. Frames are filled in order, and each victim is filled at once, so the
// victims follow each other in the order of the frames.
type fifoPolicy struct{ nextVictim, frameCount int }

func (p *fifoPolicy) onHit(int, int) {}

func (p *fifoPolicy) onFill(_, frame int, _ int64) { p.frameCount = max(p.frameCount, frame+1) }

func (p *fifoPolicy) chooseVictim(int) int {
	f := p.nextVictim
	p.nextVictim = (p.nextVictim + 1) % p.frameCount
	return f
}

// lruPolicy replaces the least recently used page.
type lruPolicy struct {
	order    *list.List // of frames, the least recently used first
	elements []*list.Element
}

func (p *lruPolicy) onHit(_, frame int) { p.order.MoveToBack(p.elements[frame]) }

func (p *lruPolicy) onFill(_, frame int, _ int64) {
	if frame == len(p.elements) {
		p.elements = append(p.elements, nil)
	}
	p.elements[frame] = p.order.PushBack(frame)
}

func (p *lruPolicy) chooseVictim(int) int { return p.order.Remove(p.order.Front()).(int) }

// clockPolicy gives a second chance to pages that were used since the hand last passed.
type clockPolicy struct {
	referenced       []bool
	hand, frameCount int
}

func (p *clockPolicy) onHit(_, frame int) { p.referenced[frame] = true }

func (p *clockPolicy) onFill(_, frame int, _ int64) {
	if frame == len(p.referenced) {
		p.referenced = append(p.referenced, true)
	}
	p.referenced[frame] = true
	p.hand = (frame + 1) % p.frameCount
}

func (p *clockPolicy) chooseVictim(int) int {
	for p.referenced[p.hand] {
		p.referenced[p.hand] = false
		p.hand = (p.hand + 1) % p.frameCount
	}
	return p.hand
}

// secondChancePolicy keeps the frames in a queue. The first one is the victim unless its bit is set. Then the bit is
// cleared, and the frame moves to the end.
type secondChancePolicy struct {
	queue      []int
	referenced []bool
}

func (p *secondChancePolicy) onHit(_, frame int) { p.referenced[frame] = true }

func (p *secondChancePolicy) onFill(_, frame int, _ int64) {
	if frame == len(p.referenced) {
		p.referenced = append(p.referenced, true)
	}
	p.referenced[frame] = true
	p.queue = append(p.queue, frame)
}

func (p *secondChancePolicy) chooseVictim(int) int {
	for {
		f := p.queue[0]
		p.queue = p.queue[1:]
		if !p.referenced[f] {
			return f
		}
		p.referenced[f] = false
		p.queue = append(p.queue, f)
	}
}

// evictionCandidateHeap is a heap of frames. It skips entries that a newer entry of the same frame has replaced.
type evictionCandidateHeap struct {
	entries  []frameEvictionRank
	versions []int // of the valid entry of each frame
}

type frameEvictionRank struct {
	frame, version int
	rank, tieBreak int // the smaller one is taken first
}

func (h *evictionCandidateHeap) Len() int { return len(h.entries) }
func (h *evictionCandidateHeap) Less(i, j int) bool {
	a, b := h.entries[i], h.entries[j]
	if a.rank != b.rank {
		return a.rank < b.rank
	}
	return a.tieBreak < b.tieBreak
}
func (h *evictionCandidateHeap) Swap(i, j int) {
	h.entries[i], h.entries[j] = h.entries[j], h.entries[i]
}
func (h *evictionCandidateHeap) Push(x any) { h.entries = append(h.entries, x.(frameEvictionRank)) }
func (h *evictionCandidateHeap) Pop() any {
	last := h.entries[len(h.entries)-1]
	h.entries = h.entries[:len(h.entries)-1]
	return last
}

// set changes the rank of frame.
func (h *evictionCandidateHeap) set(frame, rank, tieBreak int) {
	for frame >= len(h.versions) {
		h.versions = append(h.versions, 0)
	}
	h.versions[frame]++
	heap.Push(h, frameEvictionRank{frame, h.versions[frame], rank, tieBreak})
}

// popFrame removes the frame with the smallest rank.
func (h *evictionCandidateHeap) popFrame() int {
	for {
		if r := heap.Pop(h).(frameEvictionRank); r.version == h.versions[r.frame] {
			return r.frame
		}
	}
}

// optPolicy replaces the page whose next use is furthest away.
type optPolicy struct {
	nextUse []int // for each reference the next one to the same page
	ranks   evictionCandidateHeap
}

func newOPT(refs []Ref) *optPolicy {
	p := &optPolicy{nextUse: make([]int, len(refs))}
	nextRefOf := map[int64]int{}
	for i := len(refs) - 1; i >= 0; i-- {
		if at, ok := nextRefOf[refs[i].Page]; ok {
			p.nextUse[i] = at
		} else {
			p.nextUse[i] = math.MaxInt
		}
		nextRefOf[refs[i].Page] = i
	}
	return p
}

func (p *optPolicy) onHit(i, frame int)           { p.ranks.set(frame, -p.nextUse[i], frame) }
func (p *optPolicy) onFill(i, frame int, _ int64) { p.ranks.set(frame, -p.nextUse[i], frame) }
func (p *optPolicy) chooseVictim(int) int         { return p.ranks.popFrame() }

// lfuPolicy replaces the page with the fewest uses since it came in.
type lfuPolicy struct {
	uses  []int
	ranks evictionCandidateHeap
}

func (p *lfuPolicy) onHit(i, frame int) {
	p.uses[frame]++
	p.ranks.set(frame, p.uses[frame], i)
}

func (p *lfuPolicy) onFill(i, frame int, _ int64) {
	if frame == len(p.uses) {
		p.uses = append(p.uses, 0)
	}
	p.uses[frame] = 1
	p.ranks.set(frame, 1, i)
}

func (p *lfuPolicy) chooseVictim(int) int { return p.ranks.popFrame() }
