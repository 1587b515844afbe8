package simcmd

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"dfs/cmd/internal/cli"
)

func TestSimSchedJSONHasTimesAndGanttChart(t *testing.T) {
	doc := runSimJSON(t, "P1 0 8\nP2 1 4\nP3 2 9\nP4 3 5\n", "sched", "--discipline", "srtf")
	expectJSON(t, "schema", doc["schema"], "1")
	expectJSON(t, "processes", doc["processes"], `[{"id":"P1","waiting":9,"turnaround":17,"response":0,"completion":17},
		{"id":"P2","waiting":0,"turnaround":4,"response":0,"completion":5},
		{"id":"P3","waiting":15,"turnaround":24,"response":15,"completion":26},
		{"id":"P4","waiting":2,"turnaround":7,"response":2,"completion":10}]`)
	expectJSON(t, "mean", doc["mean"], `{"waiting":6.5,"turnaround":13,"response":4.25}`)
	expectJSON(t, "gantt", doc["gantt"], `[{"id":"P1","start":0,"end":1},{"id":"P2","start":1,"end":5},
		{"id":"P4","start":5,"end":10},
		{"id":"P1","start":10,"end":17},{"id":"P3","start":17,"end":26}]`)

	_, out, _ := runSim(t, "P1 0 24\nP2 0 3\nP3 0 3", "sched", "--discipline", "fcfs", "--trace", "-", "--json")
	if !strings.Contains(out, `"mean":{"waiting":17,"turnaround":27,"response":17}`) {
		t.Error("integers do not stay integers:", out)
	}
}

func TestSimSchedFlagsMustFitDiscipline(t *testing.T) {
	trace := "P1 0 4 3\nP2 0 5 2\nP3 0 8 2\nP4 0 7 1\nP5 0 3 3\n"
	doc := runSimJSON(t, trace, "sched", "--discipline", "priority", "--lower-first", "--quantum", "2")
	if got := len(doc["gantt"].([]any)); got != 11 {
		t.Errorf("G9 has %d slices", got)
	}

	for _, args := range [][]string{
		{"--discipline", "fcfs", "--quantum", "2"},
		{"--discipline", "rr", "--lower-first"},
		{"--discipline", "rr", "--levels", "2"},
		{"--discipline", "rr", "--quantum", "0"},
		{"--discipline", "rr", "--switch-cost", "-1"},
		{"--discipline", "sjf", "--preemptive"},
		{"--discipline", "best"},
		{"--discipline", "fcfs", "--frames", "3"},
		{"--discipline", "fcfs", "--seed", "3"},
		{"extra"},
	} {
		if code, _, stderr := runSim(t, trace,
			append([]string{"sched", "--trace", "-"}, args...)...); code != cli.Usage ||
			!strings.Contains(stderr, "next: ") {
			t.Errorf("%v: exit code %d, %s", args, code, stderr)
		}
	}

	if code, _, stderr := runSim(t, trace, "sched", "--discipline", "mlfq", "--levels", "2", "--allotment", "4",
		"--boost", "20", "--switch-cost", "0", "--trace", "-"); code != 0 {
		t.Error(code, stderr)
	}
	if code, _, stderr := runSim(t, trace, "sched", "--discipline", "lottery", "--seed", "3",
		"--trace", "-"); code != 0 {
		t.Error(code, stderr)
	}
}

func TestComparisonEqualsSingleRuns(t *testing.T) {
	const problem = "P1 0 4 3\nP2 0 5 2\nP3 0 8 2\nP4 0 7 1\nP5 0 3 3\n"
	for _, flags := range [][]string{nil, {"--quantum", "2"}} {
		entries := runSimJSON(t, problem, append([]string{"sched", "--compare"}, flags...)...)["disciplines"].([]any)
		for _, entry := range entries {
			name := entry.(map[string]any)["discipline"].(string)
			args := []string{"sched", "--discipline", name}
			if !slices.Contains([]string{"fcfs", "sjf", "srtf", "priority"}, name) {
				args = append(args, flags...)
			}

			if alone := runSimJSON(t, problem, args...); !reflect.DeepEqual(entry, any(alone)) {
				t.Errorf("%v: side by side %v, alone %v", args, entry, alone)
			}
		}
	}
}

func TestSimComparesDisciplines(t *testing.T) {
	code, out, stderr := runSim(t, "", "sched", "--exercise", "sched-sjf", "--compare")
	if code != 0 || !strings.HasPrefix(out, "least mean waiting: 7, by sjf, srtf\n") ||
		!strings.Contains(out, "THROUGHPUT") || !strings.Contains(out, "eevdf") {
		t.Error(code, out, stderr)
	}

	for answer, right := range map[string]bool{
		"sjf":       true,
		"SRTF, sjf": true,
		"fcfs":      false,
		"sjf fcfs":  false,
		"":          false,
	} {
		_, out, _ := runSim(t, "", "sched", "--exercise", "sched-sjf", "--compare", "--answer", answer)
		if strings.HasPrefix(out, "right") != right {
			t.Errorf("%q: %s", answer, out)
		}
	}

	if code, _, stderr := runSim(t, "", "sched", "--exercise", "sched-sjf", "--compare", "--step"); code != cli.Usage {
		t.Error(code, stderr)
	}
}
