package paging

import (
	"errors"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"dfs/osmodel/internal/testseed"
)

var seed = flag.Uint64("seed", testseed.First(), "first seed of the random tests")

func randomRefs(rng *rand.Rand, lengthMax int) []Ref {
	trace := make([]Ref, 1+rng.IntN(lengthMax))
	pages := 1 + rng.Int64N(8)
	for i := range trace {
		trace[i] = Ref{rng.Int64N(pages), rng.IntN(4) == 0}
	}
	return trace
}

// simulateNaively follows the definitions of the policies: at each fault it searches the past or the future.
func simulateNaively(trace []Ref, frames int, policy Name) (faults int, evicted []int64) {
	var resident []int64 // by frame
	var loadedAt []int
	var uses []int
	for i, r := range trace {
		frame := slices.Index(resident, r.Page)
		if frame >= 0 {
			uses[frame]++
			continue
		}

		faults++
		if len(resident) < frames {
			resident = append(resident, r.Page)
			loadedAt = append(loadedAt, i)
			uses = append(uses, 1)
			continue
		}

		lastUse := func(page int64) int {
			for k := i - 1; k >= 0; k-- {
				if trace[k].Page == page {
					return k
				}
			}
			return -1
		}
		nextUse := func(page int64) int {
			for k := i; k < len(trace); k++ {
				if trace[k].Page == page {
					return k
				}
			}
			return math.MaxInt
		}

		for k := range resident {
			better := false
			switch policy {
			case FIFO:
				better = loadedAt[k] < loadedAt[max(frame, 0)]
			case LRU:
				better = lastUse(resident[k]) < lastUse(resident[max(frame, 0)])
			case OPT:
				better = nextUse(resident[k]) > nextUse(resident[max(frame, 0)])
			case LFU:
				a, b := uses[k], uses[max(frame, 0)]
				better = a < b || (a == b && lastUse(resident[k]) < lastUse(resident[max(frame, 0)]))
			}
			if frame < 0 || better {
				frame = k
			}
		}

		evicted = append(evicted, resident[frame])
		resident[frame] = r.Page
		loadedAt[frame] = i
		uses[frame] = 1
	}
	return faults, evicted
}

func TestPoliciesMatchNaiveModel(t *testing.T) {
	for runSeed := *seed; runSeed < *seed+2000; runSeed++ {
		rng := rand.New(rand.NewPCG(runSeed, 1))
		trace := randomRefs(rng, 60)
		frames := 1 + rng.IntN(6)
		for _, policy := range []Name{FIFO, LRU, OPT, LFU} {
			want, wantEvicted := simulateNaively(trace, frames, policy)
			got, err := Simulate(trace, frames, policy)
			if err != nil {
				t.Fatal(err)
			}
			var gotEvicted []int64
			for _, step := range got.Steps {
				if step.Replaced {
					gotEvicted = append(gotEvicted, step.Evicted)
				}
			}
			if got.Faults != want || !slices.Equal(gotEvicted, wantEvicted) {
				t.Fatalf("seed %d: %s with %d frames: %d faults, want %d\n%v\n%v", runSeed, policy, frames, got.Faults,
					want, gotEvicted, wantEvicted)
			}
		}

		if a, b := countFaults(t, trace, frames, Clock), countFaults(t, trace, frames, SecondChance); a != b {
			t.Fatalf("seed %d: clock %d, second chance %d", runSeed, a, b)
		}
	}
}

// fewestFaults tries every victim, and returns the least number of faults.
func fewestFaults(trace []Ref, resident []int64, frames int) int {
	for i, r := range trace {
		if slices.Contains(resident, r.Page) {
			continue
		}
		if len(resident) < frames {
			return 1 + fewestFaults(trace[i+1:], append(slices.Clone(resident), r.Page), frames)
		}
		best := math.MaxInt
		for frame := range resident {
			next := slices.Clone(resident)
			next[frame] = r.Page
			best = min(best, 1+fewestFaults(trace[i+1:], next, frames))
		}
		return best
	}
	return 0
}

func TestOPTIsOptimal(t *testing.T) {
	for runSeed := *seed; runSeed < *seed+300; runSeed++ {
		rng := rand.New(rand.NewPCG(runSeed, 2))
		trace := randomRefs(rng, 13)
		frames := 1 + rng.IntN(3)
		if got, want := countFaults(t, trace, frames, OPT), fewestFaults(trace, nil, frames); got != want {
			t.Fatalf("seed %d: %v with %d frames: %d faults, %d are possible", runSeed, trace, frames, got, want)
		}
	}
}

// LRU and OPT are stack algorithms: n+1 frames contain the pages of n frames, so more frames never cause more faults.
func TestLRUAndOPTHaveStackProperty(t *testing.T) {
	for runSeed := *seed; runSeed < *seed+500; runSeed++ {
		rng := rand.New(rand.NewPCG(runSeed, 3))
		trace := randomRefs(rng, 80)
		for _, policy := range []Name{LRU, OPT} {
			curve, err := FaultCurve(trace, 8, policy)
			if err != nil {
				t.Fatal(err)
			}
			if !slices.IsSortedFunc(curve, func(a, b int) int { return b - a }) {
				t.Fatalf("seed %d: %s %v", runSeed, policy, curve)
			}
		}

		for frames := 1; frames < 7; frames++ {
			small, err := Simulate(trace, frames, LRU)
			if err != nil {
				t.Fatal(err)
			}
			large, err := Simulate(trace, frames+1, LRU)
			if err != nil {
				t.Fatal(err)
			}
			a, occupied := small.Contents(len(trace))
			b, _ := large.Contents(len(trace))
			for frame := range a {
				if occupied[frame] && !slices.Contains(b, a[frame]) {
					t.Fatalf("seed %d: %d frames hold %d, %d do not", runSeed, frames, a[frame], frames+1)
				}
			}
		}
	}
}

func TestDirtyPagesAreWrittenBack(t *testing.T) {
	r, err := Simulate([]Ref{
		{1, true},
		{2, false},
		{3, false},
		{1, false},
		{2, true},
		{2, false},
		{4, false},
		{5, false},
	}, 2, FIFO)
	if err != nil {
		t.Fatal(err)
	}

	var writtenBack []int64
	for _, step := range r.Steps {
		if step.WriteBack {
			writtenBack = append(writtenBack, step.Evicted)
		}
	}
	if !slices.Equal(writtenBack, []int64{1, 2}) || r.WriteBacks != 2 {
		t.Errorf("written back %v, %d", writtenBack, r.WriteBacks)
	}
}

func TestWorkingSetMatchesSlidingWindowModel(t *testing.T) {
	for runSeed := *seed; runSeed < *seed+300; runSeed++ {
		rng := rand.New(rand.NewPCG(runSeed, 4))
		trace := randomRefs(rng, 40)
		window := 1 + rng.IntN(6)
		got, err := WorkingSet(trace, window)
		if err != nil {
			t.Fatal(err)
		}
		for i := range trace {
			set := map[int64]bool{}
			for k := max(0, i-window+1); k <= i; k++ {
				set[trace[k].Page] = true
			}
			before := map[int64]bool{}
			for k := max(0, i-window); k < i; k++ {
				before[trace[k].Page] = true
			}
			if got[i].Size != len(set) || got[i].Fault == before[trace[i].Page] {
				t.Fatalf("seed %d: step %d of %v with window %d: %+v", runSeed, i, trace, window, got[i])
			}
		}
	}

	if _, err := WorkingSet(nil, 0); err == nil {
		t.Error("a window of nothing")
	}
}

func TestMultiLevelTranslationMatchesMapModel(t *testing.T) {
	for runSeed := *seed; runSeed < *seed+100; runSeed++ {
		rng := rand.New(rand.NewPCG(runSeed, 5))
		space, err := NewSpace(rng.IntN(6), []int{1 + rng.IntN(4), 1 + rng.IntN(4), 1 + rng.IntN(4)}[:1+rng.IntN(3)],
			rng.IntN(4))
		if err != nil {
			t.Fatal(err)
		}

		model := map[int64]int64{}
		pages := int64(1) << space.pageBits()
		for range 300 {
			page := rng.Int64N(pages)
			switch rng.IntN(5) {
			case 0:
				model[page] = rng.Int64N(100)
				if err := space.Map(page, model[page]); err != nil {
					t.Fatal(err)
				}
			case 1:
				delete(model, page)
				space.Unmap(page)
			default:
				off := rng.Int64N(1 << space.offsetBits)
				walk, err := space.Translate(page<<space.offsetBits | off)
				frame, mapped := model[page]
				if mapped != (err == nil) || (mapped && walk.Address != frame<<space.offsetBits|off) {
					t.Fatalf("seed %d: page %d: %+v, %v, the model has %d %v", runSeed, page, walk, err, frame, mapped)
				}
				if want := len(space.levelBits) + 1; (mapped && !walk.TLBHit && walk.Accesses != want) ||
					(walk.TLBHit && walk.Accesses != 1) {
					t.Fatalf("seed %d: %d accesses", runSeed, walk.Accesses)
				}
				if !mapped && !errors.Is(err, ErrNotMapped) {
					t.Fatal(err)
				}
				if mapped && space.tlbSize > 0 {
					if again, _ := space.Translate(page << space.offsetBits); !again.TLBHit {
						t.Fatalf("seed %d: not in the TLB", runSeed)
					}
				}
			}

			if len(space.tlb) > space.tlbSize {
				t.Fatal("the TLB grows")
			}
		}

		if _, err := space.Translate(pages << space.offsetBits); !errors.Is(err, ErrAddress) {
			t.Fatal(err)
		}
	}
}

func TestSparseSpacesNeedFewTables(t *testing.T) {
	s, err := NewSpace(12, []int{10, 10}, 16)
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range []int64{0, 1, 2, 1<<20 - 1} {
		if err := s.Map(page, page); err != nil {
			t.Fatal(err)
		}
	}
	if s.Tables() != 3 {
		t.Errorf("%d tables", s.Tables())
	}
}

func ExampleSimulate() {
	r, err := Simulate(refs(7, 0, 1, 2, 0, 3, 0, 4), 3, LRU)
	fmt.Println(r.Faults, "faults", r.Hits, "hits", err)
	// Output:
	// 6 faults 2 hits <nil>
}

// Every translation leads to the frame that the replacement policy chose: tables and TLB never have an evicted page.
func TestTranslationsFollowThePolicy(t *testing.T) {
	for runSeed := *seed; runSeed < *seed+500; runSeed++ {
		rng := rand.New(rand.NewPCG(runSeed, 5))
		addresses := make([]Ref, 1+rng.IntN(60))
		for i := range addresses {
			addresses[i] = Ref{rng.Int64N(160), rng.IntN(3) == 0}
		}

		pages, err := Pages(addresses, 16)
		if err != nil {
			t.Fatal(err)
		}
		result, err := Simulate(pages, 1+rng.IntN(5), Names[rng.IntN(len(Names))])
		if err != nil {
			t.Fatal(err)
		}

		tlbSize := rng.IntN(4)
		accesses, space, err := result.Translate(addresses, 16, []int{2, 2}, tlbSize)
		if err != nil || space.Tables() > 4 {
			t.Fatal(err, space.Tables())
		}

		var want float64
		for i, access := range accesses {
			if access.Physical != int64(access.Frame)*16+access.Logical%16 ||
				(access.TLBHit && (access.Fault || tlbSize == 0 || access.Accesses != 1)) {
				t.Fatalf("seed %d: access %d: %+v", runSeed, i, access)
			}
			if !access.TLBHit && !access.Fault && access.Accesses != 3 {
				t.Fatalf("seed %d: access %d took %d", runSeed, i, access.Accesses)
			}
			want += map[bool]float64{true: 1000, false: float64(access.Accesses)}[access.Fault]
		}
		if got := MeanAccess(accesses, 1, 1000); math.Abs(got-want/float64(len(accesses))) > 1e-9 {
			t.Fatalf("seed %d: mean %v", runSeed, got)
		}
	}

	for _, size := range []int64{0, -4, 3} {
		if _, err := Pages(nil, size); err == nil {
			t.Errorf("pages of %d bytes", size)
		}
	}

	result, _ := Simulate(refs(9), 1, FIFO)
	if _, _, err := result.Translate([]Ref{{Page: 9 * 16}}, 16, []int{3}, 0); !errors.Is(err, ErrAddress) {
		t.Error(err)
	}
}
