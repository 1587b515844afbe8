package blockset

import (
	"math/rand/v2"
	"testing"

	"dfs/net/testenv"
	"dfs/net/wire"
)

const limit = 64

func bitMask(s Set) (mask uint64) {
	for _, r := range s {
		for b := r.First; b < r.End; b++ {
			mask |= 1 << b
		}
	}
	return mask
}

func randomSet(rng *rand.Rand) Set {
	var s Set
	for range rng.IntN(8) {
		first := rng.Uint32N(limit)
		s = s.Add(Run{first, first + rng.Uint32N(limit-first+1)/(1+rng.Uint32N(8))})
	}
	return s
}

func requireWellFormed(t *testing.T, s Set) {
	t.Helper()
	for i, r := range s {
		if r.First >= r.End || (i > 0 && s[i-1].End >= r.First) {
			t.Fatalf("malformed: %v", s)
		}
	}
}

// TestSetOperationsMatchBitMask compares every operation with the same one on a 64-bit mask.
func TestSetOperationsMatchBitMask(t *testing.T) {
	rng := testenv.PCG(t, 3, 4)
	for range 20000 {
		a, b := randomSet(rng), randomSet(rng)
		for _, tc := range []struct {
			got  Set
			want uint64
		}{
			{a.Union(b), bitMask(a) | bitMask(b)},
			{a.Minus(b), bitMask(a) &^ bitMask(b)},
			{a.Intersect(b), bitMask(a) & bitMask(b)},
		} {
			requireWellFormed(t, tc.got)
			if bitMask(tc.got) != tc.want {
				t.Fatalf("%v, %v: %v", a, b, tc.got)
			}
		}

		unit := 1 + rng.Uint32N(9)
		roundedMask := uint64(0)
		for b := range uint32(limit) {
			if bitMask(a)&(1<<b) != 0 {
				from := b - b%unit
				roundedMask |= bitMask(Set{{from, min(from+unit, limit)}})
			}
		}
		requireWellFormed(t, a.RoundOut(unit, limit))
		if bitMask(a.RoundOut(unit, limit)) != roundedMask {
			t.Fatalf("%v in units of %d: %v", a, unit, a.RoundOut(unit, limit))
		}

		first := rng.Uint32N(limit)
		r := Run{first, first + 1 + rng.Uint32N(limit-first)}
		mask := bitMask(Set{r})
		if a.Overlaps(r) != (bitMask(a)&mask != 0) || a.Covers(r) != (bitMask(a)&mask == mask) {
			t.Fatalf("%v against %v: meets %v, covers %v", a, r, a.Overlaps(r), a.Covers(r))
		}
		if want := (Set)(a.Intersect(Of(0, first))).Len(); a.Rank(first) != want {
			t.Fatalf("%v: rank of %d is %d, want %d", a, first, a.Rank(first), want)
		}

		reader := wire.NewReader(a.Append(nil))
		decoded, err := Read(reader, limit)
		if err != nil || reader.Done() != nil || bitMask(decoded) != bitMask(a) {
			t.Fatalf("%v decodes as %v, %v", a, decoded, err)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add(Set{{1, 3}, {5, 9}}.Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := Read(wire.NewReader(b), 8192)
		if err == nil {
			requireWellFormed(t, s)
		}
	})
}
