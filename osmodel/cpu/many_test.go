package cpu

import (
	"math/rand/v2"
	"testing"

	d "dfs/osmodel/cpu/discipline"
)

// On two CPUs with one queue, the third process runs on the CPU that is free first.
func TestWaitingProcessRunsOnFirstFreeCPU(t *testing.T) {
	ps := []Process{{"A", 0, []int64{5}, 0}, {"B", 0, []int64{2}, 0}, {"C", 1, []int64{4}, 0}, {"D", 1, []int64{1}, 0}}
	for name, want := range map[d.Name][]int64{d.FCFS: {0, 0, 1, 4}, d.SJF: {0, 0, 2, 1}, d.SRTF: {1, 0, 1, 0}} {
		r, err := Simulate(ps, Options{Options: d.Options{Name: name}, CPUs: 2})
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

// Under every discipline a process is on one CPU at a time, and no CPU is idle while a process waits.
func TestMultiCPUSchedulesAreWorkConserving(t *testing.T) {
	for s := *seed; s < *seed+2000; s++ {
		r := rand.New(rand.NewPCG(s, 3))
		ps := randomProcesses(r)
		opts := Options{Options: randomOptions(r), CPUs: 1 + r.IntN(4)}
		for i := range ps {
			ps[i].Bursts = ps[i].Bursts[:1]
		}

		opts.Name = d.Names[r.IntN(len(d.Names))]
		got, err := Simulate(ps, opts)
		if err != nil {
			t.Fatal(err)
		}

		end := got.Gantt[0].Start + got.Makespan
		runs := make([]map[string]bool, end)
		covered := make([]int, end)
		for i := range runs {
			runs[i] = map[string]bool{}
		}
		for _, g := range got.Gantt {
			for tick := g.Start; tick < g.End; tick++ {
				covered[tick]++
				if g.Kind == Run && runs[tick][g.ID] {
					t.Fatalf("seed %d: %s is on two CPUs at %d", s, g.ID, tick)
				}
				runs[tick][g.ID] = g.Kind == Run
			}
		}

		for tick := got.Gantt[0].Start; tick < end; tick++ {
			there := 0
			running := 0
			for i, p := range ps {
				if p.Arrival <= tick && tick < got.Processes[i].Completion {
					there++
				}
				if runs[tick][p.ID] {
					running++
				}
			}
			if running != min(there, opts.CPUs) || covered[tick] != opts.CPUs {
				t.Fatalf("seed %d: %s runs %d of %d on %d of %d CPUs at %d\n%+v", s, opts.Name, running, there,
					covered[tick], opts.CPUs, tick, got.Gantt)
			}
		}
	}
}
