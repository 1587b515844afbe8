package discipline

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func newTestQueue(t *testing.T, opts Options) *Queue {
	t.Helper()
	q, err := New(opts)
	if err != nil {
		t.Fatal(err)
	}
	return q
}

// The example of OSTEP: after A,B,C,C,C,A,C,C all three are at 200.
func TestStridePassesMatchTextbookExample(t *testing.T) {
	q := newTestQueue(t, Options{Name: Stride})
	for i, item := range []Item{{ID: "A", Priority: 100}, {ID: "B", Priority: 50}, {ID: "C", Priority: 250}} {
		item.Seq = i
		item.Burst = 100
		q.Push(0, item)
	}

	for i, entry := range q.waiting {
		if got, want := stride(entry), []int64{100, 200, 40}[i]; got != want {
			t.Errorf("stride of %s: %d, want %d", entry.ID, got, want)
		}
	}

	var order []string
	for now := range int64(8) {
		item, slice, _ := q.Pop(now)
		order = append(order, item.ID)
		q.Charge(now+slice, item.ID, slice)
		q.Return(now+slice, item.ID)
	}
	if got := strings.Join(order, ""); got != "ABCCCACC" {
		t.Error(got)
	}

	for _, entry := range q.waiting {
		if entry.pass != 200 {
			t.Errorf("%s has pass %d", entry.ID, entry.pass)
		}
	}
}

func TestMLFQDemotesAfterAllotmentAndBoosts(t *testing.T) {
	q := newTestQueue(t, Options{Name: MLFQ, Quantum: 2, Levels: 3, Allotment: 4, Boost: 100})
	q.Push(0, Item{ID: "A", Burst: 50})
	runA := func(now, ticks int64) {
		t.Helper()
		if item, _, ok := q.Pop(now); !ok || item.ID != "A" {
			t.Fatal(item, ok)
		}
		q.Charge(now+ticks, "A", ticks)
	}

	runA(0, 2)
	q.Return(2, "A")
	if q.Level("A") != 0 {
		t.Error("half of the allotment is left")
	}

	runA(2, 1) // gives up the CPU before its slice ends: its allotment keeps counting
	q.Leave(3, "A", true)
	q.Push(10, Item{ID: "A", Burst: 40})
	runA(10, 1)
	q.Return(11, "A")
	if q.Level("A") != 1 {
		t.Error("the allotment is used up across the wait")
	}

	runA(11, 2)
	q.Push(13, Item{ID: "B", Burst: 1})
	if !q.Preempts(13, "A") {
		t.Error("a new item at the top does not preempt level 1")
	}
	q.Return(13, "A")
	if q.Level("A") != 1 || q.Next(13) != 100 {
		t.Error(q.Level("A"), q.Next(13))
	}

	q.Charge(100, "", 0)
	if q.Level("A") != 0 {
		t.Error("the boost left A below")
	}
}

func TestQueueNeitherLosesNorDuplicatesItems(t *testing.T) {
	for _, name := range Names {
		q := newTestQueue(t, Options{Name: name})
		q.Push(0, Item{ID: "A", Burst: 3})
		q.Push(0, Item{ID: "A", Burst: 3})
		q.Push(0, Item{ID: "B", Seq: 1, Burst: 3})
		if q.Len() != 2 || len(q.Waiting()) != 2 {
			t.Fatalf("%s: %v", name, q.Waiting())
		}

		a, _, _ := q.Pop(0)
		b, _, ok := q.Pop(0) // two CPUs
		if !ok || a.ID == b.ID {
			t.Fatalf("%s: %v %v", name, a, b)
		}
		if _, _, ok := q.Pop(0); ok {
			t.Fatalf("%s: something is left", name)
		}

		q.Charge(2, a.ID, 2)
		q.Return(2, a.ID)
		if waiting := q.Waiting(); len(waiting) != 1 || waiting[0].Burst != 1 {
			t.Errorf("%s: %v", name, waiting)
		}

		if !q.Remove(a.ID) || !q.Remove(b.ID) || q.Remove(b.ID) || q.Len() != 0 {
			t.Errorf("%s: Remove", name)
		}
		q.Return(3, b.ID) // it was removed meanwhile
		q.Leave(3, b.ID, true)
		if q.Len() != 0 {
			t.Errorf("%s: a removed item came back", name)
		}
	}
}

func TestNewRejectsInvalidOptions(t *testing.T) {
	for _, opts := range []Options{{Name: "?"}, {Quantum: -1}, {Name: MLFQ, Levels: 1 << 20}} {
		if _, err := New(opts); err == nil {
			t.Errorf("%+v: no error", opts)
		}
	}
}

// Virtual time does not overflow in the longest allowed run.
func TestVirtualTimeDoesNotOverflow(t *testing.T) {
	e := &queueEntry{Item: Item{Priority: maxNice}}
	if v := virtualTime(e, 1_000_000_000_000); v <= 0 || v > 1<<62 {
		t.Errorf("%d", v)
	}
	a := &queueEntry{vruntime: 1 << 62, Item: Item{Priority: minNice}}
	b := &queueEntry{Item: Item{Priority: minNice}}
	if m, ok := meanVruntime(slices.Values([]*queueEntry{a, b})); !ok || m != 1<<61 {
		t.Errorf("%d %v", m, ok)
	}
}

// For any numbers, some item is at or below the mean: EEVDF always finds an eligible item.
func TestEEVDFAlwaysHasEligibleItem(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for range 2000 {
		entries := make([]*queueEntry, 1+rng.IntN(6))
		minVruntime := int64(1 << 62)
		for i := range entries {
			entries[i] = &queueEntry{vruntime: rng.Int64N(1 << rng.IntN(60)), Item: Item{Priority: rng.IntN(40) - 20}}
			minVruntime = min(minVruntime, entries[i].vruntime)
		}
		if mean, _ := meanVruntime(slices.Values(entries)); mean < minVruntime {
			t.Fatalf("mean %d below %d", mean, minVruntime)
		}
	}
}
