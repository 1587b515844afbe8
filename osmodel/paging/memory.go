package paging

import (
	"math"
	"slices"
)

// Memory is the state of the frames, with what the policy remembers.
type Memory struct {
	Frames []Frame // those in use, from frame 0 on
	Queue  []int   // fifo, lru, second-chance: the frames, the next candidate for replacement first
	Hand   int     // clock: the frame that it looks at next
}

// Frame is a frame in use.
type Frame struct {
	Page       int64
	Dirty      bool
	Referenced bool // clock, second-chance: the reference bit
	Uses       int  // lfu: since the page was loaded
	Next       int  // opt: the index of the next reference to the page; -1: there is none
}

func snapshotMemory(p replacementPolicy, pages []int64, dirty []bool) Memory {
	m := Memory{Frames: make([]Frame, len(pages))}
	for f, page := range pages {
		m.Frames[f] = Frame{Page: page, Dirty: dirty[f]}
	}
	p.describe(&m)
	return m
}

func (p *fifoPolicy) describe(m *Memory) {
	for i := range p.frameCount {
		m.Queue = append(m.Queue, (p.nextVictim+i)%p.frameCount)
	}
}

func (p *lruPolicy) describe(m *Memory) {
	for e := p.order.Front(); e != nil; e = e.Next() {
		m.Queue = append(m.Queue, e.Value.(int))
	}
}

func (p *clockPolicy) describe(m *Memory) {
	m.Hand = p.hand
	for f, used := range p.referenced {
		m.Frames[f].Referenced = used
	}
}

func (p *secondChancePolicy) describe(m *Memory) {
	m.Queue = slices.Clone(p.queue)
	for f, used := range p.referenced {
		m.Frames[f].Referenced = used
	}
}

func (p *optPolicy) describe(m *Memory) {
	for _, r := range p.ranks.entries {
		if r.version != p.ranks.versions[r.frame] {
			continue
		}
		m.Frames[r.frame].Next = -r.rank
		if -r.rank == math.MaxInt {
			m.Frames[r.frame].Next = -1
		}
	}
}

func (p *lfuPolicy) describe(m *Memory) {
	for f, n := range p.uses {
		m.Frames[f].Uses = n
	}
}

// Mapping is an entry of the TLB.
type Mapping struct{ Page, Frame int64 }

// TLB returns the entries of the TLB, the least recently used first.
func (s *Space) TLB() []Mapping {
	entries := make([]Mapping, len(s.tlb))
	for i, e := range s.tlb {
		entries[i] = Mapping{e.page, e.frame}
	}
	return entries
}
