package alloc

import "fmt"

// Slab allocates objects of one size from slabs that have room for several, like the object caches of a kernel (Bonwick
// 1994). A slab is on one of three lists: full, partial, empty. Objects come from a partial slab first, so that empty
// slabs can be given back. A new slab is cut from the memory only if no slab has room.
type Slab struct {
	objectSize     int64
	objectsPerSlab int
	memorySize     int64
	slabs          []slab
	ledger
}

type slab struct {
	start     int64
	inUse     []bool
	usedCount int
	reaped    bool
}

var _ Allocator = (*Slab)(nil)

// MaxSlabObjects is the limit of objects in a slab.
const MaxSlabObjects = 4096

// NewSlab makes a cache of objects of one size in a memory.
func NewSlab(memory, object int64, perSlab int) (*Slab, error) {
	if memory < 1 || memory > MaxSize || object < 1 || object > memory || perSlab < 1 || perSlab > MaxSlabObjects ||
		object > memory/int64(perSlab) {
		return nil, fmt.Errorf("alloc: no slab of %d objects of %d units fits into %d", perSlab, object, memory)
	}
	return &Slab{objectSize: object, objectsPerSlab: perSlab, memorySize: memory, ledger: newLedger()}, nil
}

// Lists returns the numbers of full, partial and empty slabs.
func (s *Slab) Lists() (full, partial, empty int) {
	for _, sl := range s.slabs {
		switch {
		case sl.reaped:
		case sl.usedCount == s.objectsPerSlab:
			full++
		case sl.usedCount == 0:
			empty++
		default:
			partial++
		}
	}
	return full, partial, empty
}

// Allocate takes an object. A smaller size is served too; the rest of the object is internal fragmentation.
func (s *Slab) Allocate(size int64) (Grant, error) {
	if err := checkSize(size, s.objectSize); err != nil {
		return Grant{}, err
	}

	slabIndex := -1
	for i, sl := range s.slabs {
		if sl.reaped || sl.usedCount == s.objectsPerSlab {
			continue
		}
		if slabIndex < 0 || (s.slabs[slabIndex].usedCount == 0 && sl.usedCount > 0) {
			slabIndex = i
		}
	}
	if slabIndex < 0 {
		if slabIndex = s.grow(); slabIndex < 0 {
			return Grant{}, ErrNoSpace
		}
	}

	sl := &s.slabs[slabIndex]
	k := 0
	for sl.inUse[k] {
		k++
	}
	sl.inUse[k] = true
	sl.usedCount++

	address := sl.start + int64(k)*s.objectSize
	s.markUsed(address, Block{Start: address, Size: s.objectSize, Requested: size})
	return Grant{Address: address, Hole: s.objectSize, Block: s.objectSize}, nil
}

// grow cuts a slab from the memory and returns its index, or -1 if there is no room.
func (s *Slab) grow() int {
	for i := range s.slabs {
		if s.slabs[i].reaped {
			s.slabs[i].reaped = false
			return i
		}
	}

	slabSize := s.objectSize * int64(s.objectsPerSlab)
	start := slabSize * int64(len(s.slabs))
	if start+slabSize > s.memorySize {
		return -1
	}
	s.slabs = append(s.slabs, slab{start: start, inUse: make([]bool, s.objectsPerSlab)})
	return len(s.slabs) - 1
}

// Free implements Allocator. The slab stays until Reap, even if it is empty.
func (s *Slab) Free(address int64) (int64, error) {
	b, err := s.markFreed(address)
	if err != nil {
		return 0, err
	}
	sl := &s.slabs[address/(s.objectSize*int64(s.objectsPerSlab))]
	sl.inUse[(address-sl.start)/s.objectSize] = false
	sl.usedCount--
	return b.Size, nil
}

// Reap gives the empty slabs back to the memory and returns their number.
func (s *Slab) Reap() int {
	n := 0
	for i := range s.slabs {
		if sl := &s.slabs[i]; !sl.reaped && sl.usedCount == 0 {
			sl.reaped = true
			n++
		}
	}
	return n
}

// Blocks implements Allocator. Holes end with their slab; the rest of the memory is one hole.
func (s *Slab) Blocks() []Block {
	var holes []Block
	slabSize := s.objectSize * int64(s.objectsPerSlab)
	for _, sl := range s.slabs {
		inHole := false
		for k, used := range sl.inUse {
			switch {
			case used:
				inHole = false
			case inHole:
				holes[len(holes)-1].Size += s.objectSize
			default:
				holes = append(holes, Block{Start: sl.start + int64(k)*s.objectSize, Size: s.objectSize})
				inHole = true
			}
		}
	}

	if end := slabSize * int64(len(s.slabs)); end < s.memorySize {
		holes = append(holes, Block{Start: end, Size: s.memorySize - end})
	}
	return s.allBlocks(holes)
}
