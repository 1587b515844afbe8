package cpu

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	d "dfs/osmodel/cpu/discipline"
	"dfs/osmodel/internal/testseed"
)

var seed = flag.Uint64("seed", testseed.First(), "first seed of the random tests")

// simulateByTicks is a slow and simple scheduler: it goes through every tick and states every rule again. It knows
// fcfs, sjf, srtf, all forms of priority, rr and mlfq, with I/O and free context switches.
func simulateByTicks(processes []Process, opts d.Options) (waits []int64, chart []int) {
	type state struct {
		burst                         int
		remaining, wakeAt, readySince int64
		agingBonus                    int64
		level                         int
		used, ran, slice              int64 // ticks of the allotment and of the slice; the slice as it began
		done                          bool
	}

	states := make([]state, len(processes))
	var ready []int
	unfinished := len(processes)
	running := -1
	for i, p := range processes {
		states[i].remaining, states[i].wakeAt = p.Bursts[0], p.Arrival
	}

	quantum := max(opts.Quantum, 1)
	allotment := opts.Allotment
	if allotment == 0 {
		allotment = quantum
	}
	levels := opts.Levels
	if levels == 0 {
		levels = 3
	}

	basePriority := func(i int) int64 {
		if opts.LowerFirst {
			return -int64(processes[i].Priority)
		}
		return int64(processes[i].Priority)
	}

	runsBefore := func(now int64, a, b int) bool { // a runs before b; the search goes from the front of ready
		winsTie := processes[a].Arrival < processes[b].Arrival ||
			(processes[a].Arrival == processes[b].Arrival && a < b)
		switch opts.Name {
		case d.SJF, d.SRTF:
			return states[a].remaining < states[b].remaining || (states[a].remaining == states[b].remaining && winsTie)
		case d.Priority:
			rankA, rankB := basePriority(a), basePriority(b)
			if opts.Aging > 0 {
				rankA += (now - states[a].readySince) / opts.Aging
				rankB += (now - states[b].readySince) / opts.Aging
			}
			return rankA > rankB || (rankA == rankB && opts.Quantum == 0 && winsTie)
		case d.MLFQ:
			return states[a].level < states[b].level
		}
		return false
	}

	bestReadyIndex := func(now int64) int {
		best := 0
		for k := range ready {
			if runsBefore(now, ready[k], ready[best]) {
				best = k
			}
		}
		return best
	}

	waits = make([]int64, len(processes))
	for now := int64(0); unfinished > 0; now++ {
		if opts.Name == d.MLFQ && opts.Boost > 0 && now > 0 && now%opts.Boost == 0 {
			for i := range states {
				states[i].level, states[i].used = 0, 0
			}
		}

		for i := range processes {
			if !states[i].done && states[i].wakeAt == now && i != running {
				states[i].readySince = now
				ready = append(ready, i)
			}
		}

		if running >= 0 {
			s := &states[running]
			expired := false
			switch {
			case opts.Name == d.RR, opts.Name == d.Priority && opts.Quantum > 0:
				expired = s.ran >= quantum
			case opts.Name == d.MLFQ:
				expired = s.ran >= s.slice
			}

			preempt := expired
			if !preempt && s.remaining > 0 && len(ready) > 0 {
				b := ready[bestReadyIndex(now)]
				switch {
				case opts.Name == d.SRTF:
					preempt = states[b].remaining < s.remaining
				case opts.Name == d.Priority && opts.Preemptive:
					rank := basePriority(b)
					if opts.Aging > 0 {
						rank += (now - states[b].readySince) / opts.Aging
					}
					preempt = rank > basePriority(running)+s.agingBonus
				case opts.Name == d.MLFQ:
					preempt = states[b].level < s.level
				}
			}

			switch {
			case s.remaining == 0 && s.burst == len(processes[running].Bursts)-1:
				s.done = true
				unfinished--
				waits[running] = now - processes[running].Arrival
				for _, b := range processes[running].Bursts {
					waits[running] -= b
				}
				running = -1
			case s.remaining == 0:
				s.wakeAt = now + processes[running].Bursts[s.burst+1]
				s.burst += 2
				s.remaining = processes[running].Bursts[s.burst]
				running = -1
			case preempt:
				s.readySince = now
				ready = append(ready, running)
				running = -1
			}
		}

		if running < 0 && len(ready) > 0 {
			k := bestReadyIndex(now)
			running = ready[k]
			ready = append(ready[:k:k], ready[k+1:]...)
			s := &states[running]
			s.ran = 0
			s.slice = min(quantum, allotment-s.used)
			s.agingBonus = 0
			if opts.Aging > 0 {
				s.agingBonus = (now - s.readySince) / opts.Aging
			}
		}

		if unfinished > 0 {
			chart = append(chart, running)
		}
		if running >= 0 {
			s := &states[running]
			s.remaining--
			s.ran++
			s.used++
			if s.used >= allotment {
				s.level = min(s.level+1, levels-1)
				s.used = 0
			}
		}
	}
	return waits, chart
}

// ticks returns the chart of a result, with one entry for each tick from 0 on.
func (r Result) ticks(processes []Process) (chart []int) {
	index := map[string]int{"": -1}
	for i, p := range processes {
		index[p.ID] = i
	}
	for range r.Gantt[0].Start {
		chart = append(chart, -1)
	}
	for _, span := range r.Gantt {
		for range span.End - span.Start {
			chart = append(chart, index[span.ID])
		}
	}
	return chart
}

func randomProcesses(rng *rand.Rand) []Process {
	processes := make([]Process, 1+rng.IntN(7))
	for i := range processes {
		processes[i] = Process{ID: fmt.Sprintf("P%d", i), Arrival: rng.Int64N(15), Priority: rng.IntN(5)}
		for k := range 1 + 2*rng.IntN(3) {
			_ = k
			processes[i].Bursts = append(processes[i].Bursts, 1+rng.Int64N(9))
		}
	}
	return processes
}

func randomOptions(rng *rand.Rand) d.Options {
	names := []d.Name{d.FCFS, d.SJF, d.SRTF, d.Priority, d.RR, d.MLFQ}
	return d.Options{
		Name:       names[rng.IntN(len(names))],
		Quantum:    rng.Int64N(5),
		LowerFirst: rng.IntN(2) == 0,
		Preemptive: rng.IntN(2) == 0,
		Aging:      max(0, rng.Int64N(8)-3),
		Levels:     rng.IntN(5),
		Allotment:  rng.Int64N(8),
		Boost:      max(0, rng.Int64N(40)-20),
	}
}

func TestSimulateMatchesTickByTickModel(t *testing.T) {
	for runSeed := *seed; runSeed < *seed+4000; runSeed++ {
		rng := rand.New(rand.NewPCG(runSeed, 1))
		processes := randomProcesses(rng)
		opts := randomOptions(rng)
		waits, chart := simulateByTicks(processes, opts)
		got := simulate(t, processes, opts)
		if !reflect.DeepEqual(got.waits(), waits) || !reflect.DeepEqual(got.ticks(processes), chart) {
			t.Fatalf("seed %d: %+v\n%+v\ngot  %v %v\nwant %v %v", runSeed, opts, processes, got.waits(),
				got.ticks(processes), waits, chart)
		}
	}
}

func TestRandomSchedulesKeepInvariants(t *testing.T) {
	for runSeed := *seed; runSeed < *seed+2000; runSeed++ {
		rng := rand.New(rand.NewPCG(runSeed, 2))
		processes := randomProcesses(rng)
		opts := randomOptions(rng)
		opts.Name = d.Names[rng.IntN(len(d.Names))]
		cost := max(0, rng.Int64N(4)-2)
		got, err := Simulate(processes, Options{Options: opts, SwitchCost: cost, Predict: rng.IntN(4) == 0})
		if err != nil {
			t.Fatal(err)
		}

		fail := func(what string) {
			t.Fatalf("seed %d: %s\n%+v cost %d\n%+v\n%s", runSeed, what, opts, cost, processes, got.chart())
		}

		var burstSum, busy, idle, switching int64
		ran := map[string]int64{}
		for i, span := range got.Gantt {
			switch span.Kind {
			case Run:
				busy += span.End - span.Start
				ran[span.ID] += span.End - span.Start
			case Idle:
				idle += span.End - span.Start
			case Switch:
				switching += span.End - span.Start
			}
			if i > 0 && (span.Start != got.Gantt[i-1].End || (span.Kind == Run && got.Gantt[i-1].Kind == Run &&
				span.ID == got.Gantt[i-1].ID)) {
				fail("the chart has a gap, or slices that touch")
			}
		}

		for i, p := range processes {
			var want int64
			for k, b := range p.Bursts {
				if k%2 == 0 {
					want += b
				}
			}
			burstSum += want
			measures := got.Processes[i]
			if ran[p.ID] != want || measures.Waiting < 0 || measures.Response < 0 ||
				measures.Turnaround != measures.Completion-p.Arrival {
				fail("the measures of " + p.ID)
			}
		}

		if burstSum != busy || busy != got.Busy || busy+idle+switching != got.Makespan ||
			switching != int64(got.Switches)*cost {
			fail("the sums")
		}
		if cost == 0 && !isWorkConserving(processes, got) {
			fail("the CPU idles while a process is ready")
		}
	}
}

// isWorkConserving reports whether no unfinished process waited while the CPU was idle. It holds for processes without
// I/O.
func isWorkConserving(processes []Process, r Result) bool {
	for _, span := range r.Gantt {
		if span.Kind != Idle {
			continue
		}
		for i, p := range processes {
			if len(p.Bursts) == 1 && p.Arrival < span.End && r.Processes[i].Completion > span.Start {
				return false
			}
		}
	}
	return true
}

func TestSJFIsBestAtEqualArrivals(t *testing.T) {
	for runSeed := *seed; runSeed < *seed+300; runSeed++ {
		rng := rand.New(rand.NewPCG(runSeed, 3))
		bursts := make([]int64, 1+rng.IntN(6))
		for i := range bursts {
			bursts[i] = 1 + rng.Int64N(20)
		}
		processes := arrivingAtZero(1, bursts...)
		best := simulate(t, processes, d.Options{Name: d.SJF}).Mean.Waiting

		forEachPermutation(len(processes), func(order []int) {
			var start, sum int64
			for _, i := range order {
				sum += start
				start += bursts[i]
			}
			if float64(sum)/float64(len(processes)) < best-1e-9 {
				t.Fatalf("seed %d: bursts %v in order %v wait %v, SJF %v", runSeed, bursts, order,
					float64(sum)/float64(len(processes)), best)
			}
		})
	}
}

func forEachPermutation(n int, visit func([]int)) {
	order := make([]int, n)
	for i := range order {
		order[i] = i
	}

	var permuteFrom func(int)
	permuteFrom = func(k int) {
		if k == n {
			visit(order)
			return
		}
		for i := k; i < n; i++ {
			order[k], order[i] = order[i], order[k]
			permuteFrom(k + 1)
			order[k], order[i] = order[i], order[k]
		}
	}
	permuteFrom(0)
}

// In round robin no process waits longer than (n-1) quanta for its next turn.
func TestRoundRobinBoundsWaitBetweenTurns(t *testing.T) {
	for runSeed := *seed; runSeed < *seed+500; runSeed++ {
		rng := rand.New(rand.NewPCG(runSeed, 4))
		processes := randomProcesses(rng)
		for i := range processes {
			processes[i].Bursts = processes[i].Bursts[:1]
		}

		quantum := 1 + rng.Int64N(5)
		got := simulate(t, processes, d.Options{Name: d.RR, Quantum: quantum})
		readySince := map[string]int64{}
		for _, p := range processes {
			readySince[p.ID] = p.Arrival
		}
		for _, span := range got.Gantt {
			if span.Kind == Run {
				if wait := span.Start - readySince[span.ID]; wait > int64(len(processes)-1)*quantum {
					t.Fatalf("seed %d: %s waits %d with quantum %d\n%s", runSeed, span.ID, wait, quantum, got.chart())
				}
				readySince[span.ID] = span.End
			}
		}
	}
}

func TestLotteryIsRepeatableAndProportional(t *testing.T) {
	processes := []Process{{"A", 0, []int64{3000}, 3}, {"B", 0, []int64{3000}, 1}}
	first := simulate(t, processes, d.Options{Name: d.Lottery, Seed: 5})
	second := simulate(t, processes, d.Options{Name: d.Lottery, Seed: 5})
	if !reflect.DeepEqual(first, second) {
		t.Error("the same seed gives different schedules")
	}

	// A has three quarters of the tickets. When A completes, B has run about a third as long as A.
	completionOfA := first.Processes[0].Completion
	if ticksOfB := float64(completionOfA - 3000); ticksOfB < 850 || ticksOfB > 1150 {
		t.Errorf("B had %v of 1000", ticksOfB)
	}
}

// worstShareError returns the largest distance from the ideal share, in ticks, while all processes want the CPU.
func worstShareError(processes []Process, r Result, share func(p Process) float64) (worst float64) {
	var total float64
	for _, p := range processes {
		total += share(p)
	}
	ran := map[string]float64{}
	for _, span := range r.Gantt {
		ran[span.ID] += float64(span.End - span.Start)
		if span.End > 2000 {
			break
		}
		for _, p := range processes {
			worst = max(worst, ran[p.ID]-float64(span.End)*share(p)/total, float64(span.End)*share(p)/total-ran[p.ID])
		}
	}
	return worst
}

func TestProportionalSchedulersStayNearIdealShare(t *testing.T) {
	processes := []Process{{"A", 0, []int64{5000}, 1}, {"B", 0, []int64{5000}, 2}, {"C", 0, []int64{5000}, 5}}
	stride := simulate(t, processes, d.Options{Name: d.Stride})
	if worst := worstShareError(processes, stride, func(p Process) float64 { return float64(p.Priority) }); worst > 2 {
		t.Errorf("stride strays %v ticks", worst)
	}

	nice := []Process{{"A", 0, []int64{5000}, 0}, {"B", 0, []int64{5000}, 5}, {"C", 0, []int64{5000}, -5}}
	weight := func(p Process) float64 { return float64(d.Weight(p.Priority)) }
	if worst := worstShareError(nice, simulate(t, nice, d.Options{Name: d.EEVDF, Quantum: 3}), weight); worst > 6 {
		t.Errorf("eevdf strays %v ticks", worst)
	}
	if worst := worstShareError(nice, simulate(t, nice, d.Options{Name: d.CFS}), weight); worst > 48 {
		t.Errorf("cfs strays %v ticks", worst)
	}
}

func TestAgingPreventsStarvation(t *testing.T) {
	processes := []Process{{"low", 0, []int64{5}, 0}}
	for i := range int64(200) {
		processes = append(processes, Process{fmt.Sprintf("h%d", i), i * 5, []int64{5}, 9})
	}

	waitWithoutAging := simulate(t, processes, d.Options{Name: d.Priority}).Processes[0].Waiting
	waitWithAging := simulate(t, processes, d.Options{Name: d.Priority, Aging: 10}).Processes[0].Waiting
	if waitWithoutAging != 1000 || waitWithAging > 150 {
		t.Errorf("waits %d without aging, %d with", waitWithoutAging, waitWithAging)
	}
}

func TestSwitchCostLowersUtilisation(t *testing.T) {
	r, err := Simulate(arrivingAtZero(1, 4, 3), Options{Options: d.Options{Name: d.RR, Quantum: 2}, SwitchCost: 1})
	if err != nil {
		t.Fatal(err)
	}
	checkChart(t, r, "P1 0-2, * 2-3, P2 3-5, * 5-6, P1 6-8, * 8-9, P2 9-10")
	if r.Switches != 3 || !almostEqual(r.Utilisation, 0.7) || !almostEqual(r.Throughput, 0.2) {
		t.Errorf("%+v", r)
	}
}

func TestIOOverlapsWithOthers(t *testing.T) {
	processes := []Process{{"A", 0, []int64{2, 3, 2}, 0}, {"B", 0, []int64{4}, 0}}
	r := simulate(t, processes, d.Options{})
	checkChart(t, r, "A 0-2, B 2-6, A 6-8")
	checkWaits(t, r, 1.5, 1, 2)
	if want := []Span{{ID: "A", Kind: IO, Start: 2, End: 5}}; !reflect.DeepEqual(r.Away, want) {
		t.Errorf("away %v, want %v", r.Away, want)
	}

	alone := simulate(t, processes[:1], d.Options{})
	checkChart(t, alone, "A 0-2, . 2-5, A 5-7")
}

func TestCompare(t *testing.T) {
	comparison := Compare([]Process{{"A", 0, []int64{4}, 30}, {"B", 0, []int64{2}, 1}},
		Options{Options: d.Options{Quantum: 2}})
	if len(comparison.Entries) != len(d.Names)-2 || len(comparison.Skipped) != 2 { // two disciplines cannot run nice 30
		t.Errorf("%d disciplines, skipped: %v", len(comparison.Entries), comparison.Skipped)
	}
	names, waiting := comparison.Best()
	if waiting != 1 || !reflect.DeepEqual(names, []d.Name{d.SJF, d.SRTF}) {
		t.Errorf("%v wait %v", names, waiting)
	}
	if names, _ := (Comparison{}).Best(); names != nil {
		t.Error(names)
	}
}
