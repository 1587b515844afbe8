package cpu

import (
	"math/rand/v2"
	"slices"
	"testing"

	d "dfs/osmodel/cpu/discipline"
)

// On two CPUs with one queue, the third process runs on the CPU that is free first.
func TestWaitingProcessRunsOnFirstFreeCPU(t *testing.T) {
	processes := []Process{{"A", 0, []int64{5}, 0}, {"B", 0, []int64{2}, 0}, {"C", 1, []int64{4}, 0},
		{"D", 1, []int64{1}, 0}}
	for name, want := range map[d.Name][]int64{d.FCFS: {0, 0, 1, 4}, d.SJF: {0, 0, 2, 1}, d.SRTF: {1, 0, 1, 0}} {
		r, err := Simulate(processes, Options{Options: d.Options{Name: name}, CPUs: 2})
		if err != nil {
			t.Fatal(err)
		}
		for i, p := range r.Processes {
			if p.Waiting != want[i] {
				t.Errorf("%s: %s waits %d, want %d", name, p.ID, p.Waiting, want[i])
			}
		}
	}
}

// A better process that arrives while a CPU is idle takes that CPU, and the running process keeps its own.
func TestArrivalTakesIdleCPUInsteadOfPreempting(t *testing.T) {
	processes := []Process{{"long", 0, []int64{10}, 0}, {"short", 3, []int64{2}, 0}}

	r, err := Simulate(processes, Options{Options: d.Options{Name: d.SRTF}, CPUs: 2})
	if err != nil {
		t.Fatal(err)
	}

	got := slices.DeleteFunc(r.Gantt, func(s Span) bool { return s.Kind != Run })
	want := []Span{
		{ID: "long", Kind: Run, Start: 0, End: 10, CPU: 0},
		{ID: "short", Kind: Run, Start: 3, End: 5, CPU: 1},
	}
	if !slices.Equal(got, want) {
		t.Errorf("the processes run as %+v, want %+v", got, want)
	}
}

// Under every discipline a process is on one CPU at a time, and no CPU is idle while a process waits.
func TestMultiCPUSchedulesAreWorkConserving(t *testing.T) {
	for runSeed := *seed; runSeed < *seed+2000; runSeed++ {
		rng := rand.New(rand.NewPCG(runSeed, 3))
		processes := randomProcesses(rng)
		opts := Options{Options: randomOptions(rng), CPUs: 1 + rng.IntN(4)}
		for i := range processes {
			processes[i].Bursts = processes[i].Bursts[:1]
		}

		opts.Name = d.Names[rng.IntN(len(d.Names))]
		got, err := Simulate(processes, opts)
		if err != nil {
			t.Fatal(err)
		}

		end := got.Gantt[0].Start + got.Makespan
		runningAt := make([]map[string]bool, end)
		covered := make([]int, end)
		for i := range runningAt {
			runningAt[i] = map[string]bool{}
		}
		for _, span := range got.Gantt {
			for tick := span.Start; tick < span.End; tick++ {
				covered[tick]++
				if span.Kind == Run && runningAt[tick][span.ID] {
					t.Fatalf("seed %d: %s is on two CPUs at %d", runSeed, span.ID, tick)
				}
				runningAt[tick][span.ID] = span.Kind == Run
			}
		}

		for tick := got.Gantt[0].Start; tick < end; tick++ {
			present := 0
			running := 0
			for i, p := range processes {
				if p.Arrival <= tick && tick < got.Processes[i].Completion {
					present++
				}
				if runningAt[tick][p.ID] {
					running++
				}
			}
			if running != min(present, opts.CPUs) || covered[tick] != opts.CPUs {
				t.Fatalf("seed %d: %s runs %d of %d on %d of %d CPUs at %d\n%+v", runSeed, opts.Name, running, present,
					covered[tick], opts.CPUs, tick, got.Gantt)
			}
		}
	}
}
