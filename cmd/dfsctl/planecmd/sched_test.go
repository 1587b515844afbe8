package planecmd

import (
	"bytes"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"dfs/net/testenv"
	"dfs/osmodel/cpu"
	"dfs/osmodel/cpu/discipline"
	"dfs/sched/control"
	"dfs/sched/plane"
)

// The workload has all tasks, however many, and leaves out idle times.
func TestWorkloadKeepsAllTasksAndDropsIdleTime(t *testing.T) {
	atSecond := func(s float64) time.Time { return time.Unix(1e9, 0).Add(time.Duration(s * 1e9)) }
	processes := workloadOf([]control.TaskInfo{
		{ID: "late", Submitted: atSecond(3600), Execution: 1, Priority: 5},
		{ID: "a", Submitted: atSecond(0), Execution: 2},
		{ID: "b", Submitted: atSecond(1), Execution: 0.0001},
		{ID: "last", Submitted: atSecond(3600.5), Execution: 1},
	})
	want := []cpu.Process{
		{ID: "a", Bursts: []int64{2000}},
		{ID: "b", Arrival: 1000, Bursts: []int64{1}},
		{ID: "late", Arrival: 2001, Bursts: []int64{1000}, Priority: 5},
		{ID: "last", Arrival: 2501, Bursts: []int64{1000}},
	}
	if !reflect.DeepEqual(processes, want) {
		t.Errorf("%+v, want %+v", processes, want)
	}
}

// Every discipline can run tasks of any priority, and gives those of higher priority more of the CPU.
func TestComparisonAcceptsAnyTaskPriority(t *testing.T) {
	for _, highest := range []int{0, 1, 5, 19, 20, 10_000, plane.PriorityMax} {
		for _, lowest := range []int{0, -1, -30, -plane.PriorityMax} {
			processes := []cpu.Process{
				{ID: "a", Bursts: []int64{100}, Priority: lowest},
				{ID: "b", Bursts: []int64{100}, Priority: highest},
			}
			if comparison := compareTasks(processes, cpu.Options{}); len(comparison.Skipped) > 0 {
				t.Errorf("%d and %d: %v", lowest, highest, comparison.Skipped)
			}
			tickets, nice := withScaledPriorities(processes, discipline.Stride),
				withScaledPriorities(processes, discipline.CFS)
			if lowest < highest &&
				(tickets[0].Priority >= tickets[1].Priority || nice[0].Priority <= nice[1].Priority) {
				t.Errorf("%d and %d: %v, %v", lowest, highest, tickets, nice)
			}
		}
	}
}

// Drawings of hundreds of tasks fit on a screen.
func TestChartsOfManyTasksFitOnScreen(t *testing.T) {
	start := time.Unix(1e9, 0)
	var allTasks []control.TaskInfo
	for i := range testenv.ByTier(300, 1000, 1000) {
		allTasks = append(allTasks, control.TaskInfo{
			ID:        fmt.Sprint(i),
			Peer:      fmt.Sprintf("host-%d", i%3),
			Name:      "a rather long name of a program",
			Attempt:   1,
			Submitted: start.Add(time.Duration(i) * 100 * time.Millisecond),
			Execution: float64(1 + i%60),
		})
	}

	for _, n := range []int{1, 30, 61, len(allTasks)} {
		tasks := slices.Clone(allTasks[:n])
		processes := workloadOf(tasks)
		opts := withQuantum(cpu.Options{CPUs: 8}, 50, processes)
		results := compareTasks(processes, opts)
		for _, width := range []int{60, 80, 200} {
			for name, write := range map[string]func(io.Writer){
				"gantt":    func(w io.Writer) { writeGantt(w, assignLanes(tasks), width) },
				"compare":  func(w io.Writer) { writeDisciplines(w, results, opts) },
				"compared": func(w io.Writer) { writeComparisonChart(w, results, opts.CPUs, width) },
			} {
				var chart bytes.Buffer
				w := tabwriter.NewWriter(&chart, 0, 8, 2, ' ', 0)
				write(w)
				w.Flush()
				if n == len(allTasks) && width == 80 {
					t.Logf("%s:\n%s", name, chart.String())
				}
				if strings.Count(chart.String(), "\n") > 40 || strings.Contains(chart.String(), "not run") {
					t.Errorf("%s of %d tasks:\n%s", name, n, chart.String())
				}
				for line := range strings.Lines(chart.String()) {
					if len([]rune(line)) > max(width, 80)+1 {
						t.Errorf("%s of %d tasks in %d columns: %d: %s", name, n, width, len([]rune(line)), line)
					}
				}
			}
		}
	}
}
