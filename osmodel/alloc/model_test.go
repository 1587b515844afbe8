package alloc

import (
	"errors"
	"flag"
	"math/bits"
	"math/rand/v2"
	"testing"

	"dfs/osmodel/internal/testseed"
)

var seed = flag.Uint64("seed", testseed.First(), "first seed of the random tests")

// byteMapModel is the model: an entry for each unit, 0 if it is free, -1 outside all regions, otherwise the number of
// the block.
type byteMapModel []int

type freeRun struct{ start, size int64 }

// freeRuns returns the free runs of units.
func (m byteMapModel) freeRuns() (runs []freeRun) {
	for i := int64(0); i < int64(len(m)); i++ {
		if m[i] != 0 {
			continue
		}
		if i == 0 || m[i-1] != 0 {
			runs = append(runs, freeRun{i, 0})
		}
		runs[len(runs)-1].size++
	}
	return runs
}

func (m byteMapModel) fill(start, size int64, value int) bool {
	for i := start; i < start+size; i++ {
		if value != 0 && m[i] != 0 {
			return false
		}
		m[i] = value
	}
	return true
}

// expectedRun returns the run in which a fit must allocate; its start is -1 if there is none.
func (m byteMapModel) expectedRun(name Name, size, rover int64) freeRun {
	best := freeRun{-1, 0}
	runs := m.freeRuns()
	if name == Next {
		var fromRover, beforeRover []freeRun
		for _, r := range runs {
			if r.start+r.size > rover {
				fromRover = append(fromRover, r)
			} else {
				beforeRover = append(beforeRover, r)
			}
		}
		runs = append(fromRover, beforeRover...)
	}

	for _, r := range runs {
		switch {
		case r.size < size:
		case best.start < 0, name == Best && r.size < best.size, name == Worst && r.size > best.size:
			best = r
		}
	}
	return best
}

// Every allocator behaves like the map in random histories.
func TestAllocatorsMatchByteMapModel(t *testing.T) {
	for runSeed := *seed; runSeed < *seed+400; runSeed++ {
		rng := rand.New(rand.NewPCG(runSeed, 1))
		name := Names[rng.IntN(len(Names))]
		size := 1 + rng.Int64N(300)
		regions := []int64{size}
		var allocator Allocator
		var err error
		if name == Buddy || name == TLSF {
			allocator, err = New(name, size)
		} else {
			for range rng.IntN(3) {
				regions = append(regions, 1+rng.Int64N(60))
			}
			allocator, err = NewFit(name, regions, Options{})
		}
		if err != nil {
			t.Fatal(err)
		}

		var model byteMapModel
		var limit int64
		for i, g := range regions {
			if i > 0 {
				model = append(model, -1)
			}
			model = append(model, make(byteMapModel, g)...)
			limit = max(limit, g)
		}
		if name == Buddy {
			limit = 1 << (bits.Len64(uint64(size)) - 1)
		}

		blocks := map[int64]Grant{}
		var addresses []int64
		var rover int64
		for step := 1; step < 200; step++ {
			if rng.IntN(5) < 3 || len(addresses) == 0 {
				request := rng.Int64N(40) - 1
				g, err := allocator.Allocate(request)
				wantRun := model.expectedRun(name, request, rover)
				switch {
				case request <= 0:
					if !errors.Is(err, ErrZeroSize) {
						t.Fatalf("seed %d: size %d: %v", runSeed, request, err)
					}
					continue
				case request > limit:
					if !errors.Is(err, ErrTooBig) {
						t.Fatalf("seed %d: size %d of %d: %v", runSeed, request, limit, err)
					}
					continue
				case err != nil:
					if !errors.Is(err, ErrNoSpace) || (wantRun.start >= 0 && name != Buddy && name != TLSF) {
						t.Fatalf("seed %d: %s %d: %v, the model has %v", runSeed, name, request, err, wantRun)
					}
					continue
				}

				if !model.fill(g.Address, g.Block, step) || g.Block < request || g.Hole < g.Block {
					t.Fatalf("seed %d: %s %d: %+v overlaps", runSeed, name, request, g)
				}
				switch name {
				case Buddy:
					if g.Address%g.Block != 0 || g.Block&(g.Block-1) != 0 || (g.Block >= 2*request && request > 1) {
						t.Fatalf("seed %d: %d got %+v", runSeed, request, g)
					}
				case TLSF:
				default:
					if g.Address != wantRun.start || g.Hole != wantRun.size || g.Block != request {
						t.Fatalf("seed %d: %s %d: %+v, the model wants %v", runSeed, name, request, g, wantRun)
					}
				}

				rover = g.Address + g.Block
				blocks[g.Address] = g
				addresses = append(addresses, g.Address)
			} else {
				i := rng.IntN(len(addresses))
				address := addresses[i]
				addresses = append(addresses[:i], addresses[i+1:]...)
				size, err := allocator.Free(address)
				if err != nil || size != blocks[address].Block {
					t.Fatalf("seed %d: free %d: %d, %v", runSeed, address, size, err)
				}

				model.fill(address, size, 0)
				delete(blocks, address)
				if _, err := allocator.Free(address); !errors.Is(err, ErrDoubleFree) {
					t.Fatalf("seed %d: twice: %v", runSeed, err)
				}
			}
			checkMatchesModel(t, runSeed, name, allocator, model)
		}

		for _, address := range addresses {
			if _, err := allocator.Free(address); err != nil {
				t.Fatal(err)
			}
		}
		if got := Measure(allocator.Blocks()); (name != Buddy && got.Holes != len(regions)) || (name == Buddy &&
			got.Holes != bits.OnesCount64(uint64(size))) {
			t.Fatalf("seed %d: %s: all is free, in %d holes", runSeed, name, got.Holes)
		}
	}
}

func checkMatchesModel(t *testing.T, seed uint64, name Name, a Allocator, model byteMapModel) {
	t.Helper()
	var offset, free int64
	for _, b := range a.Blocks() {
		for ; offset < int64(len(model)) && model[offset] == -1; offset++ { // between regions
		}
		if b.Start != offset || b.Size < 1 {
			t.Fatalf("seed %d: %s: block %+v, want one at %d", seed, name, b, offset)
		}
		for ; offset < b.End(); offset++ {
			if (model[offset] != 0) != b.Used {
				t.Fatalf("seed %d: %s: unit %d", seed, name, offset)
			}
		}
		if !b.Used {
			free += b.Size
		}
	}

	stats := Measure(a.Blocks())
	if offset != int64(len(model)) || stats.Free != free {
		t.Fatalf("seed %d: %s: the blocks end at %d of %d", seed, name, offset, len(model))
	}
	if name != Buddy && stats.Holes != len(model.freeRuns()) {
		t.Fatalf("seed %d: %s: %d holes, want %d: something was not merged", seed, name, stats.Holes,
			len(model.freeRuns()))
	}
}

// A TLSF request fails only if every list above its class is empty: then every free block is smaller than the rounded
// request.
func TestTLSFFailsOnlyWithoutLargeEnoughHole(t *testing.T) {
	rng := rand.New(rand.NewPCG(*seed, 2))
	a := newTLSF(100_000)
	var held []int64
	for range 20_000 {
		if rng.IntN(2) == 0 || len(held) == 0 {
			size := 1 + rng.Int64N(1<<rng.IntN(14))
			grant, err := a.Allocate(size)
			if err == nil {
				held = append(held, grant.Address)
			} else if Measure(a.Blocks()).LargestHole >= roundUp(size) {
				t.Fatalf("%d: %v with a hole of %d", size, err, Measure(a.Blocks()).LargestHole)
			}
			continue
		}
		i := rng.IntN(len(held))
		if _, err := a.Free(held[i]); err != nil {
			t.Fatal(err)
		}
		held = append(held[:i], held[i+1:]...)
	}
}

func TestFitRespectsAlignmentAndHeaders(t *testing.T) {
	for runSeed := *seed; runSeed < *seed+200; runSeed++ {
		rng := rand.New(rand.NewPCG(runSeed, 3))
		opts := Options{Align: 1 << rng.IntN(5), Header: rng.Int64N(9)}
		fit, err := NewFit(Names[rng.IntN(4)], []int64{100 + rng.Int64N(200), 77}, opts)
		if err != nil {
			t.Fatal(err)
		}

		held := map[int64]int64{}
		for range 60 {
			if size := 1 + rng.Int64N(20); rng.IntN(3) > 0 {
				if grant, err := fit.Allocate(size); err == nil {
					held[grant.Address] = size
					if grant.Address%opts.Align != 0 || grant.Block < size+opts.Header {
						t.Fatalf("seed %d: %+v for %d with %+v", runSeed, grant, size, opts)
					}
				}
			} else {
				for address := range held {
					if _, err := fit.Free(address); err != nil {
						t.Fatal(err)
					}
					delete(held, address)
					break
				}
			}

			if rng.IntN(10) == 0 {
				for _, move := range fit.Compact() {
					if move.To >= move.From || move.To%opts.Align != 0 {
						t.Fatalf("seed %d: move %+v", runSeed, move)
					}
					held[move.To] = held[move.From]
					delete(held, move.From)
				}
			}

			var end int64
			for i, b := range fit.Blocks() {
				if i > 0 && b.Start != end && b.Start != end+1 {
					t.Fatalf("seed %d: block %+v after %d", runSeed, b, end)
				}
				end = b.End()
				if b.Used && held[b.Start+opts.Header] != b.Requested {
					t.Fatalf("seed %d: block %+v, held %v", runSeed, b, held)
				}
			}
		}
	}
}
