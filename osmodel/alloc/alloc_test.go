package alloc

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"dfs/osmodel/trace"
)

func TestAllocatorsRejectInvalidRequests(t *testing.T) {
	slabs, err := NewSlab(64, 8, 4)
	if err != nil {
		t.Fatal(err)
	}

	allocators := map[Name]Allocator{"slab": slabs}
	for _, name := range Names {
		allocators[name], err = New(name, 64)
		if err != nil {
			t.Fatal(err)
		}
	}

	for name, allocator := range allocators {
		for _, tc := range []struct {
			size int64
			want error
		}{{0, ErrZeroSize}, {-5, ErrZeroSize}, {65, ErrTooBig}, {1 << 62, ErrTooBig}} {
			if _, err := allocator.Allocate(tc.size); !errors.Is(err, tc.want) {
				t.Errorf("%s: %d: %v", name, tc.size, err)
			}
		}

		grant, err := allocator.Allocate(8)
		if err != nil {
			t.Fatal(name, err)
		}
		for _, badAddress := range []int64{-1, grant.Address + 1, 1 << 50} {
			if _, err := allocator.Free(badAddress); !errors.Is(err, ErrBadAddress) {
				t.Errorf("%s: free %d: %v", name, badAddress, err)
			}
		}

		if size, err := allocator.Free(grant.Address); err != nil || size != 8 {
			t.Errorf("%s: %d, %v", name, size, err)
		}
		if _, err := allocator.Free(grant.Address); !errors.Is(err, ErrDoubleFree) {
			t.Errorf("%s: twice: %v", name, err)
		}
	}

	for _, size := range []int64{0, -1, MaxSize + 1} {
		if _, err := New(First, size); err == nil {
			t.Errorf("a memory of %d", size)
		}
	}
}

func TestFragmentationMeasuresBeforeAndAfterCompaction(t *testing.T) {
	fit, err := NewFit(First, []int64{100}, Options{})
	if err != nil {
		t.Fatal(err)
	}
	for range 10 {
		if _, err := fit.Allocate(10); err != nil {
			t.Fatal(err)
		}
	}

	if stats := Measure(fit.Blocks()); stats.External != 0 || stats.Free != 0 || stats.Holes != 0 {
		t.Errorf("full: %+v", stats)
	}

	for _, address := range []int64{0, 20, 30, 60} {
		if _, err := fit.Free(address); err != nil {
			t.Fatal(err)
		}
	}
	if stats := Measure(fit.Blocks()); stats.Free != 40 || stats.Holes != 3 || stats.LargestHole != 20 ||
		stats.External != 0.5 {
		t.Errorf("%+v", stats)
	}
	for size, want := range map[int64]float64{5: 0, 10: 0, 11: 0.5, 21: 1} {
		if got := Unusable(fit.Blocks(), size); got != want {
			t.Errorf("unusable for %d: %v, want %v", size, got, want)
		}
	}

	moves := fit.Compact()
	if stats := Measure(fit.Blocks()); stats.Holes != 1 || stats.LargestHole != 40 || len(moves) != 6 ||
		moves[0] != (Move{10, 0, 10}) {
		t.Errorf("after compaction %+v, %v", stats, moves)
	}
}

func TestSlabsMoveBetweenFullPartialAndEmptyLists(t *testing.T) {
	slab, err := NewSlab(100, 10, 3)
	if err != nil {
		t.Fatal(err)
	}

	checkLists := func(want ...int) {
		t.Helper()
		full, partial, empty := slab.Lists()
		if got := []int{full, partial, empty}; !reflect.DeepEqual(got, want) {
			t.Errorf("full, partial, empty: %v, want %v", got, want)
		}
	}

	var addresses []int64
	for range 9 {
		grant, err := slab.Allocate(7)
		if err != nil {
			t.Fatal(err)
		}
		addresses = append(addresses, grant.Address)
	}
	checkLists(3, 0, 0)

	if _, err := slab.Allocate(7); !errors.Is(err, ErrNoSpace) {
		t.Error(err) // ten units are left, and a slab needs thirty
	}
	if stats := Measure(slab.Blocks()); stats.Free != 10 || stats.Holes != 1 || stats.Internal != 0.3 {
		t.Errorf("%+v", stats)
	}

	for _, address := range addresses[:4] {
		if _, err := slab.Free(address); err != nil {
			t.Fatal(err)
		}
	}
	checkLists(1, 1, 1)
	if grant, err := slab.Allocate(10); err != nil || grant.Address != 30 {
		t.Errorf("not from the partial slab: %+v, %v", grant, err)
	}

	if n := slab.Reap(); n != 1 {
		t.Errorf("reaped %d", n)
	}
	checkLists(2, 0, 0)
	if grant, err := slab.Allocate(10); err != nil || grant.Address != 0 {
		t.Errorf("the reaped slab is not cut again: %+v, %v", grant, err)
	}
}

func TestReplayReportsErrorOfEachStep(t *testing.T) {
	ops, err := ReadTrace(strings.NewReader(`
		allocate A 30
		allocate B 40
		allocate B 1   # in use
		allocate C 40
		free A
		free A
		free Z
		allocate D 50
		compact
		allocate D 50
		free B
	`))
	if err != nil {
		t.Fatal(err)
	}

	fit, err := NewFit(First, []int64{100}, Options{})
	if err != nil {
		t.Fatal(err)
	}
	replay := NewReplay(fit)
	want := []error{nil, nil, ErrNameInUse, ErrNoSpace, nil, ErrDoubleFree, ErrUnknownName, ErrNoSpace, nil, nil, nil}
	for i, op := range ops {
		if step := replay.Do(op); !errors.Is(step.Err, want[i]) {
			t.Errorf("%v: %v, want %v", op, step.Err, want[i])
		}
	}

	if failed, fragmented := replay.Failed(); failed != 2 || fragmented != 1 {
		t.Errorf("failed %d, %d", failed, fragmented)
	}

	var b bytes.Buffer
	if err := replay.WriteMap(&b, 60); err != nil {
		t.Fatal(err)
	}
	if got := b.String(); !strings.Contains(got, "D") || !strings.HasPrefix(got, "| ...") {
		t.Error(got)
	}
}

func TestReadTraceRejectsMalformedInput(t *testing.T) {
	for _, text := range []string{"", "allocate A", "allocate A x", "allocate A -1", "free", "free A B", "grow A 1",
		"compact now"} {
		_, err := ReadTrace(strings.NewReader(text))
		var traceErr *trace.Error
		if !errors.As(err, &traceErr) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func FuzzReadTrace(f *testing.F) {
	f.Add("allocate A 30\nfree A\ncompact\n", uint8(0), int64(100))
	f.Add("allocate A 3 # c\nallocate B 999999999999\nfree B", uint8(4), int64(7))
	f.Fuzz(func(t *testing.T, text string, nameIndex uint8, size int64) {
		ops, err := ReadTrace(strings.NewReader(text))
		if err != nil || len(ops) > 1000 {
			return
		}
		allocator, err := New(Names[int(nameIndex)%len(Names)], size)
		if err != nil {
			return
		}

		replay := NewReplay(allocator)
		for _, op := range ops {
			replay.Do(op)
		}

		var sum int64
		for _, b := range replay.Blocks() {
			sum += b.Size
		}
		if sum != size {
			t.Fatalf("%d of %d units", sum, size)
		}
		if _, err := SVG(NewReplay(allocator), ops, "fuzz").WriteTo(&bytes.Buffer{}); err != nil {
			t.Fatal(err)
		}
	})
}

func ExampleNewFit() {
	f, err := NewFit(Best, []int64{100, 500, 200, 300, 600}, Options{})
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, size := range []int64{212, 417, 112, 426} {
		g, err := f.Allocate(size)
		fmt.Println(size, "goes into the hole of", g.Hole, "at", g.Address, err)
	}
	// Output:
	// 212 goes into the hole of 300 at 803 <nil>
	// 417 goes into the hole of 500 at 101 <nil>
	// 112 goes into the hole of 200 at 602 <nil>
	// 426 goes into the hole of 600 at 1104 <nil>
}

func BenchmarkAllocateFree(b *testing.B) {
	for _, name := range Names {
		b.Run(string(name), func(b *testing.B) {
			a, err := New(name, 1<<20)
			if err != nil {
				b.Fatal(err)
			}
			var held [64]int64
			for i := range held {
				held[i] = -1
			}
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				slot := i % len(held)
				if held[slot] >= 0 {
					if _, err := a.Free(held[slot]); err != nil {
						b.Fatal(err)
					}
				}
				grant, err := a.Allocate(int64(i*7919%4000 + 1))
				if err != nil {
					b.Fatal(err)
				}
				held[slot] = grant.Address
			}
			b.ReportMetric(2*float64(b.N)/b.Elapsed().Seconds(), "steps/s")
		})
	}
}
