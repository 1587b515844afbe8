package jail

import (
	"slices"
	"testing"
)

// CPUs 0 and 2 share a core, and so do 1 and 3.
var twoCores = []processor{{0, 0}, {1, 1}, {2, 0}, {3, 1}}

func TestAffinitiesTakeTheLeastUsedCPUsOnSeparateCores(t *testing.T) {
	for range 100 {
		uses := cpuUses{byCPU: map[int]int{}}

		first := uses.take(1, twoCores)
		second := uses.take(1, twoCores)
		uses.release(second)
		pair := uses.take(2, twoCores)
		last := uses.take(1, twoCores)

		if first[0]%2 == second[0]%2 || pair[0]%2 == pair[1]%2 {
			t.Fatalf("%v and %v, or the CPUs %v, share a core", first, second, pair)
		}
		all := slices.Concat(first, pair, last)
		if !slices.Equal(slices.Sorted(slices.Values(all)), []int{0, 1, 2, 3}) {
			t.Fatalf("%v: a CPU is used twice", all)
		}
	}
}

func TestEquallyUsedCPUsAreChosenRandomly(t *testing.T) {
	seen := map[int]bool{}
	for range 200 {
		uses := cpuUses{byCPU: map[int]int{}}
		seen[uses.take(1, twoCores)[0]] = true
	}

	if len(seen) != len(twoCores) {
		t.Errorf("only %v were chosen", seen)
	}
}
