package banker

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"dfs/osmodel/internal/testseed"
	"dfs/osmodel/trace"
)

var seed = flag.Uint64("seed", testseed.First(), "first seed of the random tests")

func randomBank(t *testing.T, rng *rand.Rand) *Bank {
	t.Helper()
	resourceCount := 1 + rng.IntN(3)
	total := make([]int64, resourceCount)
	for k := range total {
		total[k] = rng.Int64N(12)
	}
	bank, err := New(total)
	if err != nil {
		t.Fatal(err)
	}

	for i := range 1 + rng.IntN(6) {
		claim, held := make([]int64, resourceCount), make([]int64, resourceCount)
		for k := range claim {
			claim[k] = rng.Int64N(total[k] + 1)
			held[k] = min(claim[k], rng.Int64N(bank.available[k]+1), rng.Int64N(5))
		}
		if err := bank.Register(fmt.Sprintf("P%d", i), claim, held); err != nil {
			t.Fatal(err)
		}
	}
	return bank
}

// isSafeByBruteForce tries every order of processes.
func isSafeByBruteForce(work []int64, remaining []Process) bool {
	if len(remaining) == 0 {
		return true
	}
	for i, p := range remaining {
		if allAtMost(p.Need(), work) &&
			isSafeByBruteForce(plus(work, p.Allocated), slices.Delete(slices.Clone(remaining), i, i+1)) {
			return true
		}
	}
	return false
}

func TestSafeMatchesBruteForceSearch(t *testing.T) {
	safeCount := 0
	for runSeed := *seed; runSeed < *seed+3000; runSeed++ {
		bank := randomBank(t, rand.New(rand.NewPCG(runSeed, 1)))
		order, ok := bank.Safe()
		if want := isSafeByBruteForce(bank.available, bank.processes); ok != want {
			t.Fatalf("seed %d: safe %v, brute force says %v: %+v", runSeed, ok, want, bank)
		}
		if ok {
			safeCount++
			if err := bank.Verify(order); err != nil {
				t.Fatalf("seed %d: %v: %v", runSeed, order, err)
			}
		}
	}
	if safeCount < 300 || safeCount > 2700 {
		t.Errorf("%d of 3000 states are safe: the test tests one side only", safeCount)
	}
}

// A safe state stays safe after any request and release. No unit is lost, and every process can finish.
func TestSafeStateStaysSafeAfterAnyRequest(t *testing.T) {
	for runSeed := *seed; runSeed < *seed+300; runSeed++ {
		rng := rand.New(rand.NewPCG(runSeed, 2))
		bank := randomBank(t, rng)
		if _, ok := bank.Safe(); !ok {
			continue
		}

		for range 60 {
			p := bank.processes[rng.IntN(len(bank.processes))]
			amount := make([]int64, len(bank.total))
			for k := range amount {
				amount[k] = rng.Int64N(5)
			}

			var err error
			if rng.IntN(2) == 0 {
				_, err = bank.Request(p.ID, amount)
			} else {
				_, err = bank.Release(p.ID, amount)
			}
			if err != nil && !errors.Is(err, ErrNeed) && !errors.Is(err, ErrNotHeld) && !errors.Is(err, ErrWaiting) {
				t.Fatalf("seed %d: %v", runSeed, err)
			}

			held := slices.Clone(bank.available)
			for _, p := range bank.processes {
				addInto(held, p.Allocated)
				if !allAtMost(p.Allocated, p.Max) {
					t.Fatalf("seed %d: %+v", runSeed, p)
				}
			}
			if _, ok := bank.Safe(); !ok || !slices.Equal(held, bank.total) {
				t.Fatalf("seed %d: safe %v, held %v of %v", runSeed, ok, held, bank.total)
			}
		}

		for len(bank.processes) > 0 { // all processes exit: no request may wait for ever
			order, _ := bank.Safe()
			if _, err := bank.Exit(order[0]); err != nil {
				t.Fatal(err)
			}
		}
		if len(bank.waitingRequests) != 0 || !slices.Equal(bank.available, bank.total) {
			t.Fatalf("seed %d: %+v", runSeed, bank)
		}
	}
}

func TestBankRejectsInvalidCalls(t *testing.T) {
	b := newTextbookBank(t)
	for _, tc := range []struct {
		err, want error
	}{
		{b.Register("P9", digits("999"), digits("000")), ErrClaim},
		{b.Register("P0", digits("000"), digits("000")), ErrKnown},
		{b.Register("P9", digits("00"), digits("000")), ErrShape},
		{b.Register("P9", []int64{-1, 0, 0}, digits("000")), ErrShape},
		{b.Register("P9", digits("100"), digits("200")), ErrHeld},
		{b.Register("P9", digits("400"), digits("400")), ErrHeld},
		{errorOf(b.Request("P9", digits("000"))), ErrUnknown},
		{errorOf(b.Request("P1", digits("200"))), ErrNeed},
		{errorOf(b.Request("P1", digits("2"))), ErrShape},
		{errorOf(b.Release("P1", digits("300"))), ErrNotHeld},
		{errorOf(b.Release("P9", digits("000"))), ErrUnknown},
		{errorOf(b.Exit("P9")), ErrUnknown},
		{errorOf(b.Cancel("P1")), ErrUnknown},
	} {
		if !errors.Is(tc.err, tc.want) {
			t.Errorf("%v, want %v", tc.err, tc.want)
		}
	}
	for _, total := range [][]int64{nil, {-1}, make([]int64, MaxTypes+1)} {
		if _, err := New(total); !errors.Is(err, ErrShape) {
			t.Errorf("%v: %v", total, err)
		}
	}
}

func errorOf[A any](_ A, err error) error { return err }

func TestWaitingRequestsAreGrantedInOrder(t *testing.T) {
	b := newTestBank(t, []int64{4}, []string{"A", "B", "C", "D"},
		[][]int64{{4}, {3}, {1}, {1}}, [][]int64{{4}, {0}, {0}, {0}})
	checkRequest(t, b, "B", "3", Waits)
	checkRequest(t, b, "C", "1", Waits)
	checkRequest(t, b, "D", "1", Waits)
	if _, err := b.Request("B", []int64{1}); !errors.Is(err, ErrWaiting) {
		t.Error(err)
	}

	woken, err := b.Exit("A")
	if err != nil || len(woken) != 2 || woken[0].ID != "B" || woken[1].ID != "C" || len(b.Waiting()) != 1 {
		t.Errorf("%v, %v; %v", woken, err, b.Waiting())
	}
	if woken, err = b.Release("C", []int64{1}); err != nil || len(woken) != 1 || woken[0].ID != "D" {
		t.Errorf("%v, %v", woken, err)
	}
}

// A stream of small requests that come and go does not starve a large one.
func TestLargeRequestDoesNotStarve(t *testing.T) {
	b := newTestBank(t, []int64{4}, []string{"big", "s0"}, [][]int64{{4}, {1}}, [][]int64{{0}, {1}})
	checkRequest(t, b, "big", "4", Waits)
	last := "s0"

	for i := 1; i < 100; i++ {
		id := fmt.Sprintf("s%d", i)
		if err := b.Register(id, []int64{1}, []int64{0}); err != nil {
			t.Fatal(err)
		}
		if _, err := b.Request(id, []int64{1}); err != nil {
			t.Fatal(err)
		}
		woken, err := b.Exit(last)
		if err != nil {
			t.Fatal(err)
		}
		if len(woken) > 0 && woken[0].ID == "big" {
			if i <= MaxOvertakes {
				t.Errorf("after %d", i)
			}
			return
		}
		last = id
	}
	t.Error("the large request was never granted")
}

// A process that holds resources may always overtake, because the first request may wait for exactly those.
func TestHoldersMayOvertake(t *testing.T) {
	b := newTestBank(t, []int64{4}, []string{"big", "holder"}, [][]int64{{4}, {2}}, [][]int64{{0}, {1}})
	checkRequest(t, b, "big", "4", Waits)
	b.waitingRequests[0].Overtaken = MaxOvertakes
	checkRequest(t, b, "holder", "1", Granted)
	if woken, err := b.Exit("holder"); err != nil || len(woken) != 1 {
		t.Errorf("%v, %v", woken, err)
	}
}

func TestRecoverPicksVictimsAndEndsDeadlock(t *testing.T) {
	holders := textbookHolders("001")
	for i := range holders {
		holders[i].Priority, holders[i].Started = 5, int64(i)
	}
	holders[2].Priority = 1
	if got := Recover(digits("000"), holders); !slices.Equal(got, []string{"P2"}) {
		t.Errorf("the least important: %v", got)
	}
	holders[2].Priority = 5
	if got := Recover(digits("000"), holders); got[0] != "P4" {
		t.Errorf("the youngest: %v", got)
	}

	for runSeed := *seed; runSeed < *seed+200; runSeed++ {
		rng := rand.New(rand.NewPCG(runSeed, 3))
		holders := make([]Holder, 1+rng.IntN(6))
		for i := range holders {
			holders[i] = Holder{fmt.Sprint(i), []int64{rng.Int64N(3), rng.Int64N(3)},
				[]int64{rng.Int64N(4), rng.Int64N(4)}, rng.IntN(3), rng.Int64N(9)}
		}

		free := []int64{rng.Int64N(2), rng.Int64N(2)}
		victims := Recover(free, holders)
		for _, victim := range victims {
			i := slices.IndexFunc(holders, func(h Holder) bool { return h.ID == victim })
			free = plus(free, holders[i].Allocated)
			holders = slices.Delete(holders, i, i+1)
		}
		if deadlocked, _ := Detect(free, holders); len(deadlocked) != 0 {
			t.Fatalf("seed %d: %v are still deadlocked", runSeed, deadlocked)
		}
	}
}

func TestReadTrace(t *testing.T) {
	problem, err := ReadTrace(strings.NewReader("total 10 5 7\n" +
		"process P0 max 7 5 3 allocated 0 1 0\nrequest P0 0 2 0\nrelease P0 0 1 0\nexit P0"))
	if err != nil || len(problem.Ops) != 4 || !slices.Equal(problem.Total, []int64{10, 5, 7}) ||
		!slices.Equal(problem.Ops[0].Allocated, digits("010")) {
		t.Errorf("%+v, %v", problem, err)
	}

	for _, text := range []string{"", "process P max 1 allocated 1", "total", "total 1\ntotal 1", "total x",
		"total 1\nprocess P max 1 allocated", "total 1\nprocess P 1 1", "total 1\nrequest P", "total 1\nrequest P 1 1",
		"total 1\nrequest", "total 1\nexit P 1", "total 1\njump P 1", "total 1\nrequest P -1"} {
		_, err := ReadTrace(strings.NewReader(text))
		var traceErr *trace.Error
		if !errors.As(err, &traceErr) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func FuzzReadTrace(f *testing.F) {
	f.Add("Process,Allocation,,Max,,Available,\n,A,B,A,B,A,B\nP0,1,1,5,3,3,3\nrequest P0 1 0")
	f.Add("total 10 5 7\n" +
		"process P0 max 7 5 3 allocated 0 1 0\nrequest P0 0 2 0\nrelease P0 0 1 0\nexit P0")
	f.Fuzz(func(t *testing.T, text string) {
		problem, err := ReadTrace(strings.NewReader(text))
		if err != nil || len(problem.Ops) > 200 {
			return
		}
		bank, err := New(problem.Total)
		if err != nil {
			return
		}
		for _, op := range problem.Ops {
			bank.Do(op)
		}
		if !allSatisfy(bank.available, func(n int64) bool { return n >= 0 }) {
			t.Fatal(bank.available)
		}
	})
}

func ExampleBank_Request() {
	b, err := New([]int64{12})
	if err != nil {
		fmt.Println(err)
		return
	}
	_ = b.Register("P0", []int64{10}, []int64{5})
	_ = b.Register("P1", []int64{4}, []int64{2})
	_ = b.Register("P2", []int64{9}, []int64{2})
	fmt.Println(b.Safe())
	fmt.Println(b.Request("P2", []int64{1}))
	// Output:
	// [P1 P0 P2] true
	// denied <nil>
}
