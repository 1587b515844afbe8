package alloc

import (
	"errors"
	"reflect"
	"testing"
)

// Holes 100, 500, 200, 300, 600; requests 212, 417, 112, 426. OSC, older editions, an exercise with a published
// solution; next fit is derived.
func TestFitPoliciesMatchTextbookExample(t *testing.T) {
	for _, tc := range []struct {
		name Name
		want []int64 // the chosen hole; 0: the request waits
	}{
		{First, []int64{500, 600, 288, 0}},
		{Best, []int64{300, 500, 200, 600}},
		{Worst, []int64{600, 500, 388, 0}},
		{Next, []int64{500, 600, 183, 0}},
	} {
		fit, err := NewFit(tc.name, []int64{100, 500, 200, 300, 600}, Options{})
		if err != nil {
			t.Fatal(err)
		}

		var got []int64
		for _, size := range []int64{212, 417, 112, 426} {
			grant, err := fit.Allocate(size)
			if err != nil && !errors.Is(err, ErrNoSpace) {
				t.Fatal(err)
			}
			got = append(got, grant.Hole)
		}
		if !reflect.DeepEqual(got, tc.want) {
			t.Errorf("%s fit: %v, want %v", tc.name, got, tc.want)
		}
	}
}

// Source: OSC, section 10.8.1, and OSTEP.
func TestBuddySplitsMatchTextbookExamples(t *testing.T) {
	for _, tc := range []struct {
		memory, request, block int64
		splits                 []int64
	}{
		{256, 21, 32, []int64{128, 64, 32}},
		{64, 7, 8, []int64{32, 16, 8}},
	} {
		buddy, err := New(Buddy, tc.memory)
		if err != nil {
			t.Fatal(err)
		}
		grant, err := buddy.Allocate(tc.request)
		if err != nil || grant.Block != tc.block || !reflect.DeepEqual(grant.Splits, tc.splits) {
			t.Errorf("%d of %d KB: %+v, %v", tc.request, tc.memory, grant, err)
		}
		stats := Measure(buddy.Blocks())
		if waste := grant.Block - tc.request; stats.Internal != float64(waste)/float64(tc.block) {
			t.Errorf("internal fragmentation %v with %d KB", stats.Internal, waste)
		}
	}
}
