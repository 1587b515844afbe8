package paging

import (
	"errors"
	"fmt"
)

// The errors of Translate.
var (
	ErrNotMapped = errors.New("paging: no page is mapped there")
	ErrAddress   = errors.New("paging: the address is outside of the address space")
)

// Space is an address space with a page table of one or more levels, and a TLB. Not safe for concurrent use.
type Space struct {
	offsetBits int
	levelBits  []int // from the root down
	root       *pageTable
	tlb        []tlbEntry // the least recently used first
	tlbSize    int
	tableCount int
}

type pageTable struct {
	children map[int64]*pageTable // of inner levels
	frames   map[int64]int64      // of the last level
}

type tlbEntry struct{ page, frame int64 }

// Walk is the translation of an address.
type Walk struct {
	Address  int64   // physical
	Page     int64   // number of the virtual page
	Offset   int64   // within the page
	Indices  []int64 // into the tables, from the root down
	TLBHit   bool
	Accesses int // accesses to memory: the tables and the byte itself
}

// NewSpace makes an empty space. A page has 2^offsetBits bytes, a table of level i has 2^levelBits[i] entries. All bits
// together are at most 62. A tlbSize of 0 means no TLB.
func NewSpace(offsetBits int, levelBits []int, tlbSize int) (*Space, error) {
	sum := offsetBits
	for _, b := range levelBits {
		if b < 1 || b > 62 {
			return nil, fmt.Errorf("paging: a level of %d bits", b)
		}
		sum += b
	}
	if offsetBits < 0 || offsetBits > 62 || len(levelBits) == 0 || sum > 62 || tlbSize < 0 || tlbSize > 1<<16 {
		return nil, fmt.Errorf("paging: offset %d, levels %v and a TLB of %d make no address space", offsetBits,
			levelBits, tlbSize)
	}
	return &Space{
		offsetBits: offsetBits,
		levelBits:  append([]int(nil), levelBits...),
		root:       &pageTable{},
		tlbSize:    tlbSize,
		tableCount: 1,
	}, nil
}

func (s *Space) pageBits() (bits int) {
	for _, b := range s.levelBits {
		bits += b
	}
	return bits
}

// indices returns the index of a page in the table of each level.
func (s *Space) indices(page int64) []int64 {
	indices := make([]int64, len(s.levelBits))
	for i := len(s.levelBits) - 1; i >= 0; i-- {
		indices[i] = page & (1<<s.levelBits[i] - 1)
		page >>= s.levelBits[i]
	}
	return indices
}

// Map maps page to frame. It makes the missing tables.
func (s *Space) Map(page, frame int64) error {
	if page < 0 || page >= 1<<s.pageBits() || frame < 0 || frame > MaxAddress>>s.offsetBits {
		return ErrAddress
	}

	s.evictFromTLB(page)
	t := s.root
	indices := s.indices(page)
	for _, i := range indices[:len(indices)-1] {
		if t.children == nil {
			t.children = map[int64]*pageTable{}
		}
		if t.children[i] == nil {
			t.children[i] = &pageTable{}
			s.tableCount++
		}
		t = t.children[i]
	}

	if t.frames == nil {
		t.frames = map[int64]int64{}
	}
	t.frames[indices[len(indices)-1]] = frame
	return nil
}

// MaxAddress is the highest physical address.
const MaxAddress = 1<<62 - 1

// Unmap removes page from the tables and the TLB. It does nothing if the page is not mapped.
func (s *Space) Unmap(page int64) {
	s.evictFromTLB(page)
	t := s.root
	indices := s.indices(page)
	for _, i := range indices[:len(indices)-1] {
		if t = t.children[i]; t == nil {
			return
		}
	}
	delete(t.frames, indices[len(indices)-1])
}

// Tables returns the number of page tables, with the root. Levels save tables in a sparse space.
func (s *Space) Tables() int { return s.tableCount }

func (s *Space) evictFromTLB(page int64) {
	for i, e := range s.tlb {
		if e.page == page {
			s.tlb = append(s.tlb[:i], s.tlb[i+1:]...)
			return
		}
	}
}

// Translate returns the physical address of a logical one. With ErrNotMapped, a page fault, the Walk shows how far it
// came.
func (s *Space) Translate(logical int64) (Walk, error) {
	if logical < 0 || logical >= 1<<(s.pageBits()+s.offsetBits) {
		return Walk{}, ErrAddress
	}

	w := Walk{Page: logical >> s.offsetBits, Offset: logical & (1<<s.offsetBits - 1)}
	for i, e := range s.tlb {
		if e.page == w.Page {
			// A hit makes the entry the most recently used one.
			s.tlb = append(append(s.tlb[:i], s.tlb[i+1:]...), e)
			w.TLBHit = true
			w.Accesses = 1
			w.Address = e.frame<<s.offsetBits | w.Offset
			return w, nil
		}
	}

	w.Indices = s.indices(w.Page)
	t := s.root
	for _, i := range w.Indices[:len(w.Indices)-1] {
		w.Accesses++
		if t = t.children[i]; t == nil {
			return w, ErrNotMapped
		}
	}

	w.Accesses++
	frame, ok := t.frames[w.Indices[len(w.Indices)-1]]
	if !ok {
		return w, ErrNotMapped
	}
	w.Accesses++
	w.Address = frame<<s.offsetBits | w.Offset

	if s.tlbSize > 0 {
		if len(s.tlb) == s.tlbSize {
			s.tlb = s.tlb[1:]
		}
		s.tlb = append(s.tlb, tlbEntry{w.Page, frame})
	}
	return w, nil
}

// EffectiveAccess returns the mean time of an access if the fraction p of accesses faults: (1-p) memory + p fault.
func EffectiveAccess(p, memory, fault float64) float64 { return (1-p)*memory + p*fault }

// FaultLimit returns the fraction of faults at which an access takes slowdown longer than memory on average; a slowdown
// of 0.1 is ten per cent.
func FaultLimit(slowdown, memory, fault float64) float64 { return slowdown * memory / (fault - memory) }

// TLBAccess returns the mean time of an access. It finds its page in the TLB with probability hit, and otherwise reads
// one page table.
func TLBAccess(hit, memory float64) float64 { return hit*memory + (1-hit)*2*memory }
