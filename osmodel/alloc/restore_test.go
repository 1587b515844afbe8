package alloc

import (
	"math/rand/v2"
	"reflect"
	"testing"
)

func usedBlocks(a Allocator) (used []Block) {
	for _, b := range a.Blocks() {
		if b.Used {
			used = append(used, b)
		}
	}
	return used
}

// A restored allocator has the same blocks and, except for the lists of TLSF, gives the same grants.
func TestRestoredAllocatorMatchesOriginal(t *testing.T) {
	t.Log("seed", *seed)
	rng := rand.New(rand.NewPCG(*seed, 0))
	for _, name := range Names {
		for _, size := range []int64{1, 100, 256, 1000} {
			original, err := New(name, size)
			if err != nil {
				t.Fatal(err)
			}
			for range 500 {
				restored, err := Restore(name, size, usedBlocks(original), Rover(original))
				if err != nil {
					t.Fatal(name, err)
				}
				if !reflect.DeepEqual(restored.Blocks(), original.Blocks()) {
					t.Fatalf("%s: %v, want %v", name, restored.Blocks(), original.Blocks())
				}
				if name == TLSF {
					original = restored
				}

				used := usedBlocks(original)
				if len(used) > 0 && rng.IntN(2) == 0 {
					address := used[rng.IntN(len(used))].Start
					original.Free(address)
					restored.Free(address)
					continue
				}

				request := 1 + rng.Int64N(size/3+1)
				originalGrant, err := original.Allocate(request)
				if name == TLSF {
					continue
				}
				if restoredGrant, restoredErr := restored.Allocate(request); restoredErr != err ||
					!reflect.DeepEqual(originalGrant, restoredGrant) {
					t.Fatalf("%s: %+v %v, the whole one %+v %v", name, restoredGrant, restoredErr, originalGrant, err)
				}
			}
		}
	}
}

func TestImpossibleBlocksAreNotRestored(t *testing.T) {
	for _, used := range [][]Block{
		{{Start: -1, Size: 2, Requested: 1}}, {{Start: 0, Size: 0, Requested: 1}}, {{Start: 9, Size: 2, Requested: 1}},
		{{Start: 0, Size: 4, Requested: 4}, {Start: 2, Size: 2, Requested: 2}}, {{Start: 0, Size: 2, Requested: 3}},
	} {
		if _, err := Restore(First, 10, used, 0); err != ErrBadAddress {
			t.Errorf("%v: %v", used, err)
		}
	}
	if _, err := Restore(Buddy, 16, []Block{{Start: 2, Size: 4, Requested: 4}}, 0); err != ErrBadAddress {
		t.Error("no buddy lies there", err)
	}
}
