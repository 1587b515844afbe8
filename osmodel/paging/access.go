package paging

import (
	"errors"
	"fmt"
	"math/bits"
)

// Translated is an access through TLB, page tables and frames.
type Translated struct {
	Step
	Logical  int64
	Physical int64
	Offset   int64
	Indices  []int64 // into the tables, from the root down; set also after a TLB hit
	TLBHit   bool
	Accesses int // accesses to memory: the tables and the byte itself, with the first attempt of a fault
}

// Pages returns the pages to which accesses to addresses refer. A page has pageBytes bytes, a power of two.
func Pages(addresses []Ref, pageBytes int64) ([]Ref, error) {
	if pageBytes < 1 || pageBytes > MaxAddress || pageBytes&(pageBytes-1) != 0 {
		return nil, fmt.Errorf("paging: pages of %d bytes, want a power of two", pageBytes)
	}
	refs := make([]Ref, len(addresses))
	for i, a := range addresses {
		refs[i] = Ref{a.Page / pageBytes, a.Write}
	}
	return refs, nil
}

// Translate sends addresses through page tables and a TLB, where r is the simulation of their Pages. A fault maps its
// page to the frame, unmaps the evicted page, and repeats the access. levelBits and tlbSize are those of NewSpace.
// Translate returns the result of each access, and the Space at the end.
func (r Result) Translate(addresses []Ref, pageBytes int64, levelBits []int, tlbSize int) ([]Translated, *Space,
	error) {
	return r.WatchTranslation(addresses, pageBytes, levelBits, tlbSize, func(*Space) {})
}

// WatchTranslation is like Translate. It also calls observe after each access.
func (r Result) WatchTranslation(addresses []Ref, pageBytes int64, levelBits []int, tlbSize int,
	observe func(*Space)) ([]Translated, *Space, error) {
	space, err := NewSpace(bits.Len64(uint64(pageBytes))-1, levelBits, tlbSize)
	if err != nil {
		return nil, nil, err
	}

	results := make([]Translated, len(r.Steps))
	for i, step := range r.Steps {
		logical := addresses[i].Page
		firstWalk, err := space.Translate(logical)
		walk := firstWalk
		if errors.Is(err, ErrNotMapped) {
			if step.Replaced {
				space.Unmap(step.Evicted)
			}
			if err := space.Map(step.Page, int64(step.Frame)); err != nil {
				return nil, nil, err
			}
			walk, err = space.Translate(logical)
			walk.Accesses += firstWalk.Accesses
		}
		if err != nil {
			return nil, nil, fmt.Errorf("%w: %d", err, logical)
		}

		results[i] = Translated{
			Step:     step,
			Logical:  logical,
			Physical: walk.Address,
			Offset:   walk.Offset,
			Indices:  space.indices(walk.Page),
			TLBHit:   walk.TLBHit,
			Accesses: walk.Accesses,
		}
		observe(space)
	}
	return results, space, nil
}

// MeanAccess returns the mean time of accesses. A fault takes the time fault; another access takes the time memory for
// each access to memory.
func MeanAccess(accesses []Translated, memory, fault float64) float64 {
	var sum float64
	for _, t := range accesses {
		if t.Fault {
			sum += fault
		} else {
			sum += float64(t.Accesses) * memory
		}
	}
	return sum / float64(max(1, len(accesses)))
}
