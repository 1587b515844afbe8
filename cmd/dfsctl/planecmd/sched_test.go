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
	at := func(s float64) time.Time { return time.Unix(1e9, 0).Add(time.Duration(s * 1e9)) }
	ps := workloadOf([]control.TaskInfo{
		{ID: "late", Submitted: at(3600), Execution: 1, Priority: 5}, {ID: "a", Submitted: at(0), Execution: 2},
		{ID: "b", Submitted: at(1), Execution: 0.0001},
		{ID: "last", Submitted: at(3600.5), Execution: 1},
	})
	want := []cpu.Process{
		{ID: "a", Bursts: []int64{2000}},
		{ID: "b", Arrival: 1000, Bursts: []int64{1}},
		{ID: "late", Arrival: 2001, Bursts: []int64{1000}, Priority: 5},
		{ID: "last", Arrival: 2501, Bursts: []int64{1000}},
	}
	if !reflect.DeepEqual(ps, want) {
		t.Errorf("%+v, want %+v", ps, want)
	}
}

// Every discipline can run tasks of any priority, and gives those of higher priority more of the CPU.
func TestComparisonAcceptsAnyTaskPriority(t *testing.T) {
	for _, top := range []int{0, 1, 5, 19, 20, 10_000, plane.PriorityMax} {
		for _, least := range []int{0, -1, -30, -plane.PriorityMax} {
			ps := []cpu.Process{
				{ID: "a", Bursts: []int64{100}, Priority: least},
				{ID: "b", Bursts: []int64{100}, Priority: top},
			}
			if c := compareTasks(ps, cpu.Options{}); len(c.Skipped) > 0 {
				t.Errorf("%d and %d: %v", least, top, c.Skipped)
			}
			tickets, nice := withScaledPriorities(ps, discipline.Stride), withScaledPriorities(ps, discipline.CFS)
			if least < top && (tickets[0].Priority >= tickets[1].Priority || nice[0].Priority <= nice[1].Priority) {
				t.Errorf("%d and %d: %v, %v", least, top, tickets, nice)
			}
		}
	}
}

// Drawings of hundreds of tasks fit on a screen.
func TestChartsOfManyTasksFitOnScreen(t *testing.T) {
	begun := time.Unix(1e9, 0)
	var many []control.TaskInfo
	for i := range testenv.ByTier(300, 1000, 1000) {
		many = append(many, control.TaskInfo{
			ID:        fmt.Sprint(i),
			Peer:      fmt.Sprintf("host-%d", i%3),
			Name:      "a rather long name of a program",
			Attempt:   1,
			Submitted: begun.Add(time.Duration(i) * 100 * time.Millisecond),
			Execution: float64(1 + i%60),
		})
	}

	for _, n := range []int{1, 30, 61, len(many)} {
		ts := slices.Clone(many[:n])
		ps := workloadOf(ts)
		opts := withQuantum(cpu.Options{CPUs: 8}, 50, ps)
		results := compareTasks(ps, opts)
		for _, width := range []int{60, 80, 200} {
			for name, write := range map[string]func(io.Writer){
				"gantt":    func(w io.Writer) { writeGantt(w, assignLanes(ts), width) },
				"compare":  func(w io.Writer) { writeDisciplines(w, results, opts) },
				"compared": func(w io.Writer) { writeComparisonChart(w, results, opts.CPUs, width) },
			} {
				var b bytes.Buffer
				w := tabwriter.NewWriter(&b, 0, 8, 2, ' ', 0)
				write(w)
				w.Flush()
				if n == len(many) && width == 80 {
					t.Logf("%s:\n%s", name, b.String())
				}
				if strings.Count(b.String(), "\n") > 40 || strings.Contains(b.String(), "not run") {
					t.Errorf("%s of %d tasks:\n%s", name, n, b.String())
				}
				for line := range strings.Lines(b.String()) {
					if len([]rune(line)) > max(width, 80)+1 {
						t.Errorf("%s of %d tasks in %d columns: %d: %s", name, n, width, len([]rune(line)), line)
					}
				}
			}
		}
	}
}
