package paging

import (
	"math"
	"reflect"
	"testing"
)

func refs(pages ...int64) []Ref {
	list := make([]Ref, len(pages))
	for i, p := range pages {
		list[i].Page = p
	}
	return list
}

func countFaults(t *testing.T, trace []Ref, frames int, policy Name) int {
	t.Helper()
	r, err := Simulate(trace, frames, policy)
	if err != nil {
		t.Fatal(err)
	}
	return r.Faults
}

// OSC is Silberschatz, Galvin, Gagne, Operating System Concepts, 10th edition; OSTEP is Arpaci-Dusseau and
// Arpaci-Dusseau, Operating Systems: Three Easy Pieces.

// Source: OSC, section 10.4.
func TestReplacementPoliciesMatchTextbookExample(t *testing.T) {
	trace := refs(7, 0, 1, 2, 0, 3, 0, 4, 2, 3, 0, 3, 2, 1, 2, 0, 1, 7, 0, 1)
	for policy, want := range map[Name]int{FIFO: 15, LRU: 12, OPT: 9, Clock: 14} { // the value for Clock is derived
		if got := countFaults(t, trace, 3, policy); got != want {
			t.Errorf("%s: %d faults, want %d", policy, got, want)
		}
	}
}

// Source: OSC, section 10.4.2.
func TestBeladysAnomalyMatchesTextbookExample(t *testing.T) {
	trace := refs(1, 2, 3, 4, 1, 2, 5, 1, 2, 3, 4, 5)
	for policy, want := range map[Name][]int{FIFO: {12, 12, 9, 10, 5, 5, 5}, LRU: {12, 12, 10, 8, 5, 5, 5}} {
		if got, err := FaultCurve(trace, 7, policy); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %v, want %v; %v", policy, got, want, err)
		}
	}
}

// Source: OSTEP.
func TestHitRatesMatchTextbookExample(t *testing.T) {
	trace := refs(0, 1, 2, 0, 1, 3, 0, 3, 1, 2, 1)
	for policy, want := range map[Name]int{OPT: 6, FIFO: 4, LRU: 6} {
		r, err := Simulate(trace, 3, policy)
		if err != nil || r.Hits != want || math.Abs(r.HitRatio()-float64(want)/11) > 1e-12 {
			t.Errorf("%s: %d hits, want %d; %v", policy, r.Hits, want, err)
		}
	}
}

// Source: OSC, section 10.2.3.
func TestEffectiveAccessTimeMatchesTextbookExample(t *testing.T) {
	got := EffectiveAccess(0.001, 200, 8_000_000)
	if math.Abs(got-8199.8) > 1e-9 || math.Round(got/200) != 41 { // the book says about 40 times
		t.Errorf("%v ns", got)
	}
	if p := FaultLimit(0.1, 200, 8_000_000); p < 2.5e-6 || p > 2.51e-6 {
		t.Errorf("p < %v", p)
	}
}

// Source: OSC, section 9.3.2.
func TestTLBAccessTimeMatchesTextbookExample(t *testing.T) {
	if a, b := TLBAccess(0.8, 10), TLBAccess(0.99, 10); math.Abs(a-12) > 1e-9 || math.Abs(b-10.1) > 1e-9 {
		t.Errorf("%v, %v ns", a, b)
	}
}

// Source: OSC, section 9.3.1.
func TestTranslationMatchesTextbookExample(t *testing.T) {
	space, err := NewSpace(2, []int{2}, 0)
	if err != nil {
		t.Fatal(err)
	}

	for page, frame := range []int64{5, 6, 1, 2} {
		if err := space.Map(int64(page), frame); err != nil {
			t.Fatal(err)
		}
	}

	for logical, want := range map[int64]int64{0: 20, 3: 23, 4: 24, 13: 9} {
		if walk, err := space.Translate(logical); err != nil || walk.Address != want || walk.Accesses != 2 {
			t.Errorf("logical %d: %+v, %v; want %d", logical, walk, err, want)
		}
	}
}
