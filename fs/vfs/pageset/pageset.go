// Package pageset has a set of pages of one file that takes bounded memory. To stay within that bound, it may contain
// more pages than were added, but never fewer.
package pageset

import (
	"iter"
	"math"
	"os"

	"dfs/blockstore/blockset"
)

// runsMax limits the separate ranges of a Set.
const runsMax = 1024

// Set is immutable. The zero value is empty.
type Set struct {
	units blockset.Set
	shift uint // a unit has 1<<shift pages
}

func (s Set) unitBytes() uint64 { return uint64(os.Getpagesize()) << s.shift }

// Add returns s with all pages that have a byte of [off, end).
func (s Set) Add(off, end int64) Set {
	if off >= end {
		return s
	}
	for uint64(end)/s.unitBytes() >= math.MaxUint32 || len(s.units) >= runsMax {
		s = s.coarser()
	}
	run := blockset.Run{First: s.unitOf(uint64(off)), End: s.unitOf(uint64(end-1)) + 1}
	if !s.units.Covers(run) {
		s.units = s.units.Add(run)
	}
	return s
}

// Remove returns s without the pages that lie wholly within [off, end), as far as the bound allows.
func (s Set) Remove(off, end int64) Set {
	run := blockset.Run{First: s.unitOf(uint64(off) + s.unitBytes() - 1), End: s.unitOf(uint64(end))}
	if run.First >= run.End {
		return s
	}
	if rest := s.units.Minus(blockset.Set{run}); len(rest) <= runsMax {
		s.units = rest
	}
	return s
}

func (s Set) unitOf(off uint64) uint32 { return uint32(min(off/s.unitBytes(), math.MaxUint32)) }

// coarser returns s with units of twice the size.
func (s Set) coarser() Set {
	out := Set{shift: s.shift + 1}
	for _, r := range s.units {
		half := blockset.Run{First: r.First / 2, End: (r.End-1)/2 + 1}
		if last := len(out.units) - 1; last >= 0 && out.units[last].End >= half.First {
			out.units[last].End = half.End
		} else {
			out.units = append(out.units, half)
		}
	}
	return out
}

// Within yields the start and end of each range of bytes that s has in [off, end), in order.
func (s Set) Within(off, end int64) iter.Seq2[int64, int64] {
	return func(yield func(int64, int64) bool) {
		for _, r := range s.units {
			from := max(uint64(r.First)*s.unitBytes(), uint64(off))
			to := min(uint64(r.End)*s.unitBytes(), uint64(end))
			if from < to && !yield(int64(from), int64(to)) {
				return
			}
		}
	}
}
