// Package blockset stores a set of block numbers as runs, such as the dead blocks of an extent or the blocks of a
// record. It is pure.
package blockset

import (
	"slices"

	"dfs/net/fault"
	"dfs/net/wire"
)

// Run is the half-open range of block numbers [First, End).
type Run struct{ First, End uint32 }

// Set is a set of block numbers: sorted, disjoint, not adjacent, none empty. It is a value: methods return new sets
// and leave the receiver alone.
type Set []Run

// Of returns the set of count blocks that starts at first.
func Of(first, count uint32) Set {
	if count == 0 {
		return nil
	}
	return Set{{first, first + count}}
}

// Len returns the number of blocks in s.
func (s Set) Len() uint32 {
	var n uint32
	for _, r := range s {
		n += r.End - r.First
	}
	return n
}

// Add returns the union of s and r.
func (s Set) Add(r Run) Set {
	if r.First >= r.End {
		return s
	}
	out := make(Set, 0, len(s)+1)
	i := 0
	for ; i < len(s) && s[i].End < r.First; i++ {
		out = append(out, s[i])
	}
	for ; i < len(s) && s[i].First <= r.End; i++ {
		r = Run{min(r.First, s[i].First), max(r.End, s[i].End)}
	}
	return append(append(out, r), s[i:]...)
}

// Union returns the union of s and t.
func (s Set) Union(t Set) Set {
	for _, r := range t {
		s = s.Add(r)
	}
	return s
}

// Minus returns the blocks of s that are not in t.
func (s Set) Minus(t Set) Set {
	var out Set
	j := 0
	for _, r := range s {
		for j < len(t) && t[j].End <= r.First {
			j++
		}
		for k := j; k < len(t) && t[k].First < r.End; k++ {
			if t[k].First > r.First {
				out = append(out, Run{r.First, t[k].First})
			}
			r.First = min(t[k].End, r.End)
		}
		if r.First < r.End {
			out = append(out, r)
		}
	}
	return out
}

// Intersect returns the blocks that are in both sets.
func (s Set) Intersect(t Set) Set { return s.Minus(s.Minus(t)) }

// RoundOut returns the blocks of s and all others of the same units: those of unit blocks each, the last one up to
// limit.
func (s Set) RoundOut(unit, limit uint32) Set {
	var out Set
	for _, r := range s {
		r.First -= r.First % unit
		r.End = min((r.End+unit-1)/unit*unit, limit)
		if k := len(out) - 1; k >= 0 && r.First <= out[k].End {
			out[k].End = max(out[k].End, r.End)
			continue
		}
		out = append(out, r)
	}
	return out
}

// Overlaps reports whether any block of r is in s.
func (s Set) Overlaps(r Run) bool {
	return slices.ContainsFunc(s, func(x Run) bool { return x.First < r.End && r.First < x.End })
}

// Covers reports whether every block of r is in s.
func (s Set) Covers(r Run) bool {
	for _, x := range s {
		if x.First <= r.First && r.End <= x.End {
			return true
		}
	}
	return r.First >= r.End
}

// Rank returns how many blocks of s come before block b.
func (s Set) Rank(b uint32) uint32 {
	var n uint32
	for _, r := range s {
		if b <= r.First {
			break
		}
		n += min(b, r.End) - r.First
	}
	return n
}

// Append encodes s: at most 10 bytes a run.
func (s Set) Append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(s)))
	var prevEnd uint32
	for _, r := range s {
		b = wire.AppendUint(b, uint64(r.First-prevEnd))
		b = wire.AppendUint(b, uint64(r.End-r.First))
		prevEnd = r.End
	}
	return b
}

// Read decodes the result of Append. It returns fault.Invalid unless that is a set of blocks below limit.
func Read(r *wire.Reader, limit uint32) (Set, error) {
	n := r.Count(int(limit))
	var s Set
	var prevEnd uint64
	for i := range n {
		gap := r.Uint()
		count := r.Uint()
		if r.Err() != nil {
			break
		}
		if gap > uint64(limit) || count > uint64(limit) || count == 0 || (i > 0 && gap == 0) ||
			prevEnd+gap+count > uint64(limit) {
			return nil, fault.New("decode runs", fault.Invalid, "run %d: %d after %d", i, count, gap)
		}
		s = append(s, Run{uint32(prevEnd + gap), uint32(prevEnd + gap + count)})
		prevEnd += gap + count
	}
	return s, r.Err()
}
