package simcmd

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"errors"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/osmodel/exercises"
)

// runSim runs dfsctl sim without any daemon, with input as standard input.
func runSim(t *testing.T, input string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	cmd := cli.Group(&cobra.Command{Use: "dfsctl"}, Command())
	cmd.PersistentFlags().Bool("json", false, "")
	var outBuf, errBuf bytes.Buffer
	cmd.SetIn(strings.NewReader(input))
	cmd.SetOut(&outBuf)
	cmd.SetErr(&errBuf)
	cmd.SetArgs(append([]string{"sim"}, args...))
	code = cli.Main(t.Context(), cmd, &errBuf)
	return code, outBuf.String(), errBuf.String()
}

// runSimJSON runs a simulator on a trace and returns its document.
func runSimJSON(t *testing.T, input string, args ...string) map[string]any {
	t.Helper()
	code, out, stderr := runSim(t, input, append(args, "--trace", "-", "--json")...)
	if code != 0 || stderr != "" {
		t.Fatalf("%v: %d %s", args, code, stderr)
	}
	var doc map[string]any
	if err := json.Unmarshal([]byte(out), &doc); err != nil {
		t.Fatal(err, out)
	}
	return doc
}

// expectJSON compares a part of a document with JSON written by hand.
func expectJSON(t *testing.T, what string, got any, want string) {
	t.Helper()
	var wantValue any
	if err := json.Unmarshal([]byte(want), &wantValue); err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(got, wantValue) {
		encoded, _ := json.Marshal(got)
		t.Errorf("%s: %s\nwant %s", what, encoded, want)
	}
}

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

func TestSimMemJSONHasStepsAndFragmentation(t *testing.T) {
	trace := "allocate P1 212\nallocate P2 417\nallocate P3 112\nallocate P4 426\nfree P1\nfree P1\nfree X\n"
	doc := runSimJSON(t, trace, "mem", "--fit", "first", "--holes", "100,500,200,300,600")

	var holes []any
	steps := doc["steps"].([]any)
	for _, s := range steps {
		holes = append(holes, s.(map[string]any)["hole"])
	}
	expectJSON(t, "holes", holes, "[500,600,288,null,null,null,null]")
	expectJSON(t, "first", steps[0],
		`{"op":"allocate","name":"P1","size":212,"hole":500,"address":101,"error":null,"block":212}`)
	expectJSON(t, "wait", steps[3],
		`{"op":"allocate","name":"P4","size":426,"hole":null,"address":null,"error":"no hole is large enough",
		"block":null}`)
	expectJSON(t, "free", steps[4],
		`{"op":"free","name":"P1","size":212,"hole":null,"address":101,"error":null,"block":null}`)
	expectJSON(t, "twice", steps[5],
		`{"op":"free","name":"P1","size":212,"hole":null,"address":null,"error":"freed already","block":null}`)
	expectJSON(t, "unknown", steps[6],
		`{"op":"free","name":"X","size":null,"hole":null,"address":null,"error":"nothing was allocated under this name",
		"block":null}`)

	fragmentation := doc["fragmentation"].(map[string]any)
	if fragmentation["free"] != 1171. || fragmentation["holes"] != 6. || fragmentation["largest_hole"] != 300. {
		t.Error(fragmentation)
	}

	doc = runSimJSON(t, "allocate C 21", "mem", "--fit", "buddy", "--size", "256")
	expectJSON(t, "buddy", doc["steps"].([]any)[0],
		`{"op":"allocate","name":"C","size":21,"hole":256,"address":0,"error":null,"block":32}`)

	for _, args := range [][]string{
		{"--fit", "buddy", "--holes", "1,2"},
		{"--holes", "1,2", "--size", "3"},
		{"--holes", "1,x"},
		{"--holes", "0"},
		{"--size", "0"},
		{"--fit", "loose"},
		{"--align", "3"},
		{"--fit", "tlsf", "--header", "4"},
	} {
		if code, _, stderr := runSim(t, trace, append([]string{"mem", "--trace", "-"}, args...)...); code != cli.Usage {
			t.Errorf("%v: exit code %d, %s", args, code, stderr)
		}
	}
}

func TestSimPagingJSONHasFaultsAndEvictions(t *testing.T) {
	doc := runSimJSON(t, "7 0 1 2 0 3\n0 4w", "paging", "--policy", "lru", "--frames", "3")
	expectJSON(t, "faults", doc["faults"], "6")
	expectJSON(t, "hits", doc["hits"], "2")

	var evicted []any
	for _, s := range doc["steps"].([]any) {
		evicted = append(evicted, s.(map[string]any)["evicted"])
	}
	expectJSON(t, "evicted", evicted, "[null,null,null,7,null,1,null,2]")

	for _, policy := range []string{"fifo", "clock", "opt", "lfu", "second-chance"} {
		runSimJSON(t, "1 2 3 1 2 4", "paging", "--policy", policy, "--frames", "2", "--curve", "4")
	}
	if code, _, stderr := runSim(t, "", "paging", "--exercise", "paging-classic",
		"--policy", "working-set"); code != 0 {
		t.Error(code, stderr)
	}

	doc = runSimJSON(t, "1 2 1 3 1", "paging", "--policy", "working-set", "--window", "2")
	expectJSON(t, "working set", doc["faults"], "3")

	for _, args := range [][]string{
		{"--policy", "best"},
		{"--frames", "0"},
		{"--window", "3"},
		{"--policy", "working-set", "--frames", "3"},
		{"--fault-time", "NaN"},
	} {
		if code, _, stderr := runSim(t, "1 2",
			append([]string{"paging", "--trace", "-"}, args...)...); code != cli.Usage {
			t.Errorf("%v: exit code %d, %s", args, code, stderr)
		}
	}
}

const textbookBankerTrace = `total 10 5 7
process P0 max 7 5 3 allocated 0 1 0
process P1 max 3 2 2 allocated 2 0 0
process P2 max 9 0 2 allocated 3 0 2
process P3 max 2 2 2 allocated 2 1 1
process P4 max 4 3 3 allocated 0 0 2
`

func TestSimBankerJSONHasOutcomesAndSafeSequence(t *testing.T) {
	doc := runSimJSON(t,
		textbookBankerTrace+"request P1 1 0 2\nrequest P4 3 3 0\nrequest P0 0 2 0\nrequest P0 9 9 9\n"+
			"release P1 9 9 9\nprocess P9 max 99 0 0 allocated 0 0 0\nrelease P2 3 0 2\n", "banker")

	var outcomes []any
	steps := doc["steps"].([]any)
	for _, s := range steps {
		outcomes = append(outcomes, s.(map[string]any)["outcome"])
	}
	expectJSON(t, "outcomes", outcomes, `["granted","waits","denied","error","error","error","granted"]`)
	expectJSON(t, "granted", steps[0],
		`{"op":"request","process":"P1","outcome":"granted","safe_sequence":["P1","P3","P4","P0","P2"]}`)
	expectJSON(t, "denied", steps[2],
		`{"op":"request","process":"P0","outcome":"denied","safe_sequence":[],"reason":"the state would be unsafe"}`)
	expectJSON(t, "safe", doc["safe"], "true")

	doc = runSimJSON(t,
		"total 12\nprocess P0 max 10 allocated 5\nprocess P1 max 4 allocated 2\n"+
			"process P2 max 9 allocated 3\n", "banker")
	expectJSON(t, "safe", doc["safe"], "false")
	expectJSON(t, "sequence", doc["safe_sequence"], "[]")
	expectJSON(t, "steps", doc["steps"], "[]")
}

func TestSimDeadlockJSONListsBlockedProcesses(t *testing.T) {
	exercise, err := exercises.Find("deadlock-seven")
	if err != nil {
		t.Fatal(err)
	}

	doc := runSimJSON(t, exercise.Trace, "deadlock")
	expectJSON(t, "deadlocked", doc["deadlocked"], `["D","E","G"]`)
	expectJSON(t, "behind", doc["blocked_behind"], `["B"]`)

	doc = runSimJSON(t, "A wants R", "deadlock")
	expectJSON(t, "none", []any{doc["deadlocked"], doc["blocked_behind"]}, "[[],[]]")
	if code, out, _ := runSim(t, exercise.Trace, "deadlock", "--trace", "-", "--dot"); code != 0 ||
		!strings.HasPrefix(out, "digraph deadlock {") {
		t.Error(out)
	}
}

// Problems are read as people save them, and an error names the line of the mistake.
func TestSimReadsSavedProblems(t *testing.T) {
	inUTF16 := func(text string) string {
		b := []byte{0xff, 0xfe}
		for _, r := range text { // none needs a surrogate
			b = append(b, byte(r), byte(r>>8))
		}
		return string(b)
	}

	for _, c := range []struct{ kind, plain, saved string }{
		{"sched", "P1 0 24\nP2 1 3\n", inUTF16("Burst;Process;Arrival\r\n24,0;P1;0,0\r\n3,0;P2;1,0\r\n")},
		{"deadlock", "Юля holds принтер\n", inUTF16("Юля\tholds\tпринтер\r\n")},
		{"deadlock", "A holds R\n", "# \xde\xeb\xff, in Windows-1251\nA holds R\n"},
		{"mem", "allocate A 300\nfree A\n", "Op,Name,Size\rAllocate,A,300\rFree,A,\r"},
		{"paging", "7 0 1 7", "\ufeffReference string\n7, 0, 1, 7\n"},
		{"banker", "total 3 1\nprocess A max 2 1 allocated 1 0\nrequest A 1 1\n",
			"Two types\n\nTotal;3;1;;\nProcess;A;Max;2;1;Allocated;1;0\nREQUEST A 1,1\n"},
		{"deadlock", "A holds R\nB wants R\n", "process\trelation\tresource\nA\tHolds\tR\nB\tWants\tR\n"},
	} {
		if got, want := runSimJSON(t, c.saved, c.kind), runSimJSON(t, c.plain, c.kind); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %v\nwant %v", c.kind, got, want)
		}
	}

	for text, want := range map[string]string{
		"ID,ARRIVAL,BURST\nP1,0,1.000\n": `line 2: BURST "1.000" can be read in two ways`,
		"P1,0,24\nP2,,3\n":               "line 2: ARRIVAL is missing",
		inUTF16("Редактор 1 3\n")[2:]:    "as in UTF-16: save it as UTF-8",
		inUTF16("P1 0 3\n") + "P2 1 3\n": "save the trace as UTF-8",
		"\ufffd 0 3\n":                   "save the trace as UTF-8", // as the lab shows a name in Windows-1251
		"P1,0,1\xa0200\n":                "save the trace as UTF-8",
	} {
		if code, _, stderr := runSim(t, text, "sched", "--trace", "-"); code != cli.Usage ||
			!strings.Contains(stderr, want) {
			t.Errorf("%q: %d %s", text, code, stderr)
		}
	}

	_, out, _ := runSim(t, inUTF16("P1 0 24\r\n"), "sched", "--trace", "-", "--quiz")
	if !strings.HasPrefix(out, "P1 0 24\n") {
		t.Errorf("the problem is not readable: %q", out)
	}
}

func TestSimChecksProblemSourceAndFlagCombinations(t *testing.T) {
	file := filepath.Join(t.TempDir(), "trace")
	if err := os.WriteFile(file, []byte("P1 0 1\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		args []string
		want int
	}{
		{[]string{"sched", "--trace", file}, cli.OK},
		{[]string{"sched", "--trace", file + "no"}, cli.NotFound},
		{[]string{"sched"}, cli.Usage},
		{[]string{"sched", "--trace", "-"}, cli.Usage}, // empty
		{[]string{"sched", "--seed", "1"}, cli.OK},
		{[]string{"sched", "--exercise", "sched-rr"}, cli.OK},
		{[]string{"sched", "--exercise", "paging-ostep"}, cli.NotFound},
		{[]string{"sched", "--exercise", "sched-rr", "--trace", file}, cli.Usage},
		{[]string{"paging", "--exercise", "paging-ostep", "--seed", "1"}, cli.Usage},
		{[]string{"sched", "--trace", file, "--step", "--json"}, cli.OK},
		{[]string{"sched", "--trace", file, "--step", "--quiz"}, cli.Usage},
		{[]string{"sched", "--trace", file, "--svg", "-", "--json"}, cli.Usage},
		{[]string{"sched", "--trace", "-", "--step"}, cli.Usage},
		{[]string{"list"}, cli.OK},
		{[]string{"list", "--json"}, cli.OK},
		{[]string{}, cli.Usage},
		{[]string{"nothing"}, cli.Usage},
	} {
		if code, _, stderr := runSim(t, "", c.args...); code != c.want {
			t.Errorf("%v: exit code %d, want %d: %s", c.args, code, c.want, stderr)
		}
	}
}

// Every exercise, and one generated problem of each kind, can be shown in every form.
func TestSimShowsEveryExerciseInEveryForm(t *testing.T) {
	allExercises, err := exercises.All()
	if err != nil {
		t.Fatal(err)
	}

	problems := [][]string{}
	for _, exercise := range allExercises {
		problems = append(problems, []string{exercise.Kind, "--exercise", exercise.Name})
	}
	for _, kind := range []string{"sched", "mem", "paging", "banker", "deadlock", "ipc"} {
		problems = append(problems, []string{kind, "--seed", "7"})
	}

	svg := filepath.Join(t.TempDir(), "picture.svg")
	for _, problem := range problems {
		for _, form := range [][]string{{}, {"--gantt"}, {"--json"}, {"--svg", svg}, {"--quiz"}, {"--step"}} {
			args := append(append([]string{}, problem...), form...)
			code, out, stderr := runSim(t, strings.Repeat("\n", 5)+"b\n1\nq\n", args...)
			if code != 0 || out == "" || stderr != "" {
				t.Errorf("%v: %d %q %q", args, code, out, stderr)
			}
		}

		file, err := os.Open(svg)
		if err != nil {
			t.Fatal(problem, err)
		}
		for decoder := xml.NewDecoder(file); ; {
			if _, err := decoder.Token(); errors.Is(err, io.EOF) {
				break
			} else if err != nil {
				t.Fatal(problem, err)
			}
		}
		_ = file.Close()
		_ = os.Remove(svg)
	}
}

// A generated problem has the same solution when it is read from a trace.
func TestSimGeneratedProblemsRoundTrip(t *testing.T) {
	for _, kind := range []string{"sched", "mem", "paging", "banker", "deadlock", "ipc"} {
		_, out, stderr := runSim(t, "", kind, "--seed", "11", "--json")
		var doc map[string]any
		if err := json.Unmarshal([]byte(out), &doc); err != nil {
			t.Fatal(kind, err, stderr)
		}
		problem, _ := doc["problem"].(string)
		delete(doc, "problem")
		if fromTrace := runSimJSON(t, problem, kind); !reflect.DeepEqual(fromTrace, doc) {
			t.Errorf("%s: %v\n%v", kind, fromTrace, doc)
		}
	}
}

func TestSimQuizHidesSolutionAndGradesAnswers(t *testing.T) {
	roundRobin := []string{"sched", "--exercise", "sched-rr"}
	_, out, _ := runSim(t, "", append(roundRobin, "--quiz")...)
	if !strings.Contains(out, "P1 0 24") || !strings.Contains(out, "--answer") || strings.Contains(out, "6,4,7") {
		t.Error(out)
	}

	for _, c := range []struct {
		args  []string
		right bool
	}{
		{append(roundRobin, "--answer", "6,4,7"), true},
		{append(roundRobin, "--answer", "6 4 7"), true},
		{append(roundRobin, "--answer", "5.67"), true},
		{append(roundRobin, "--answer", "6,4,8"), false},
		{append(roundRobin, "--answer", "5.7"), true},
		{append(roundRobin, "--answer", "5,7"), true},
		{append(roundRobin, "--answer", "17/3"), true},
		{append(roundRobin, "--answer", "5 2/3"), true},
		{append(roundRobin, "--answer", "5.66667"), true},
		{append(roundRobin, "--answer", "5.66"), false},
		{append(roundRobin, "--answer", "5.70"), false},
		{append(roundRobin, "--answer", "6"), false},
		{append(roundRobin, "--answer", "16/3"), false},
		{append(roundRobin, "--answer", "0/0"), false},
		{append(roundRobin, "--answer", ""), false},
		{[]string{"mem", "--exercise", "mem-holes", "--answer", "101,1104,313,-"}, true},
		{[]string{"mem", "--exercise", "mem-holes", "--answer", "101,1104,313,0"}, false},
		{[]string{"paging", "--exercise", "paging-classic", "--answer", "15"}, true},
		{[]string{"paging", "--exercise", "paging-classic", "--policy", "lru", "--answer", "12"}, true},
		{[]string{"banker", "--exercise", "banker-classic", "--answer", "granted, waits, DENIED"}, true},
		{[]string{"deadlock", "--exercise", "deadlock-seven", "--answer", "G,E,D"}, true},
		{[]string{"deadlock", "--exercise", "deadlock-seven", "--answer", "G,E,D,B"}, false},
		{[]string{"deadlock", "--exercise", "deadlock-seven", "--answer", "none"}, false},
	} {
		code, out, stderr := runSim(t, "", c.args...)
		if code != 0 || strings.HasPrefix(out, "right") != c.right || strings.HasPrefix(out, "wrong") == c.right {
			t.Errorf("%v: %d %s %s", c.args, code, out, stderr)
		}

		_, out, _ = runSim(t, "", append(append([]string{}, c.args...), "--json")...)
		if strings.Contains(out, `"correct":true`) != c.right {
			t.Errorf("%v: %s", c.args, out)
		}
	}

	// Any safe sequence is right, since they are not unique.
	for answer, right := range map[string]string{
		"P1,P3,P4,P2,P0": "true",
		"P1,P3,P4,P0,P2": "true",
		"P0,P1,P2,P3,P4": "false",
		"unsafe":         "false",
	} {
		if _, out, _ := runSim(t, textbookBankerTrace, "banker", "--trace", "-",
			"--answer", answer, "--json"); !strings.Contains(out, `"correct":`+right) {
			t.Errorf("%s: %s", answer, out)
		}
	}
}

func TestSimStepsForwardAndBack(t *testing.T) {
	file := filepath.Join(t.TempDir(), "trace")
	if err := os.WriteFile(file, []byte("allocate A 10\nallocate B 10\nfree A\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	code, out, stderr := runSim(t, "\nb\nb\n3\n\n9\nq\n", "mem", "--trace", file, "--size", "64", "--step")
	var seen []string
	for line := range strings.Lines(out) {
		if i := strings.Index(line, "--- step "); i >= 0 {
			seen = append(seen, line[i+9:i+10])
		}
	}

	if code != 0 || strings.Join(seen, "") != "1213" || stderr != "" {
		t.Errorf("%d: steps %v %s\n%s", code, seen, stderr, out)
	}
	for _, want := range []string{"this is the first step", "this is the last step", "there are steps 1 to 3",
		"free A"} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is missing in\n%s", want, out)
		}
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

// The question names every setting that the answer depends on.
func TestSimQuizNamesAllSettings(t *testing.T) {
	for args, want := range map[string]string{
		"--discipline rr":       "rr, quantum 1.",
		"--discipline fcfs":     "fcfs.",
		"--discipline priority": "priority, higher number first.",
		"--discipline priority --lower-first --preemptive --aging 5": "priority, lower number first, " +
			"preemptive, aging every 5.",
		"--discipline mlfq --quantum 2 --boost 20 --switch-cost 1": "mlfq, quantum 2, levels 3, " +
			"allotment 2, boost every 20, switch cost 1.",
		"--discipline cfs":           "cfs, latency 48, granularity 6.",
		"--discipline sjf --predict": "sjf, bursts predicted.",
	} {
		_, out, stderr := runSim(t, "P1 0 3\n", append([]string{"sched", "--trace", "-", "--quiz"},
			strings.Fields(args)...)...)
		if !strings.Contains(out, "Discipline "+want) {
			t.Errorf("%s: %s%s", args, out, stderr)
		}
	}
}

func TestSimSlabAllocatorPlacesObjects(t *testing.T) {
	doc := runSimJSON(t, "allocate A 7\nallocate B 10\nallocate C 11\nallocate D 1\n",
		"mem", "--fit", "slab", "--object", "10", "--per-slab", "2", "--size", "45")

	var addresses []any
	for _, s := range doc["steps"].([]any) {
		addresses = append(addresses, s.(map[string]any)["address"])
	}
	expectJSON(t, "addresses", addresses, "[0,10,null,20]")
	expectJSON(t, "slabs", doc["slabs"], `{"full":1,"partial":1,"empty":0}`)

	for _, args := range [][]string{
		{"--fit", "slab", "--holes", "3"},
		{"--fit", "first", "--object", "3"},
		{"--fit", "slab", "--object", "0"},
	} {
		if code, _, stderr := runSim(t, "allocate A 1", append([]string{"mem", "--trace", "-"},
			args...)...); code != cli.Usage {
			t.Errorf("%v: %d %s", args, code, stderr)
		}
	}
}

func TestSimPagingTranslatesAddressesThroughTLB(t *testing.T) {
	args := []string{"paging", "--policy", "lru", "--frames", "2", "--page-bytes", "4", "--tlb", "1"}
	doc := runSimJSON(t, "0 3w 4 13 1", args...)

	var addresses []any
	for _, s := range doc["steps"].([]any) {
		addresses = append(addresses, s.(map[string]any)["physical"])
	}
	expectJSON(t, "physical", addresses, "[0,3,4,1,5]")
	expectJSON(t, "the rest", []any{doc["faults"], doc["tlb_hits"], doc["write_backs"], doc["page_tables"]},
		"[4,1,1,1]")

	_, out, _ := runSim(t, "0 3w 4 13 1", append(args, "--trace", "-", "--gantt")...)
	if !strings.HasPrefix(out, "ADDRESS") || !strings.Contains(out, "TLB: 1 hit of 5") {
		t.Error(out)
	}

	for _, bad := range [][]string{
		{"--tlb", "2"},
		{"--levels", "4"},
		{"--page-bytes", "3"},
		{"--page-bytes", "4", "--levels", "1"},
		{"--page-bytes", "4", "--levels", "x"},
		{"--page-bytes", "4", "--tlb",
			"-1"},
	} {
		if code, _, stderr := runSim(t, "0 3 13",
			append([]string{"paging", "--trace", "-"}, bad...)...); code != cli.Usage {
			t.Errorf("%v: %d %s", bad, code, stderr)
		}
	}
}

func TestSimDeadlockReportsVictimsProbesAndPrevention(t *testing.T) {
	exercise, err := exercises.Find("deadlock-matrix")
	if err != nil {
		t.Fatal(err)
	}

	doc := runSimJSON(t, exercise.Trace, "deadlock")
	expectJSON(t, "G22", []any{doc["deadlocked"], doc["blocked_behind"], doc["victims"]},
		`[["P1","P2","P3","P4"],[],["P4"]]`)

	doc = runSimJSON(t, "1 holds A\n2 holds B\n3 holds C\n1 wants B\n2 wants C\n3 wants A\n",
		"deadlock", "--chase", "1")
	expectJSON(t, "G32", doc["chase"],
		`{"initiator":"1","declared":true,"probes":[{"initiator":"1","from":"1","to":"2"},
		{"initiator":"1","from":"2","to":"3"},{"initiator":"1","from":"3","to":"1"}]}`)
	expectJSON(t, "victim", doc["victims"], `["3"]`)

	doc = runSimJSON(t, "A holds R\nB holds S\nA wants S\nB wants R\n", "deadlock", "--prevent", "wait-die")
	expectJSON(t, "wait-die", doc["prevention"], `{"rule":"wait-die","rolled_back":["B"],"meetings":[{"process":"A",
		"resource":"S","holder":"B","outcome":"wait"},
		{"process":"B","resource":"R","holder":"A","outcome":"die"},
		{"process":"A","resource":"S","holder":null,"outcome":"takes"}]}`)

	for trace, args := range map[string][]string{
		"A wants R":          {"--chase", "B"},
		"A wants S":          {"--prevent", "luck"},
		"R has 2\nA wants R": {"--dot"},
		"A holds R 2":        nil,
		"R has 1":            nil,
	} {
		if code, _, stderr := runSim(t, trace,
			append([]string{"deadlock", "--trace", "-"}, args...)...); code != cli.Usage {
			t.Errorf("%s: %d %s", trace, code, stderr)
		}
	}

	_, out, _ := runSim(t, "", "deadlock", "--seed", "5", "--dot", "--gantt")
	if !strings.HasPrefix(out, "digraph") || !strings.HasSuffix(out, "}\n") {
		t.Errorf("not only the graph:\n%s", out)
	}
}

func TestSimBankerWithoutProcessesIsSafe(t *testing.T) {
	_, out, _ := runSim(t, "total 1\nprocess A max 1 allocated 1\nexit A\n", "banker", "--trace", "-")
	if !strings.HasPrefix(out, "safe: nobody is registered\nexit A") || strings.Contains(out, "unsafe") {
		t.Error(out)
	}
}

func TestSimClassicProblemsDeadlockOnlyIfWrong(t *testing.T) {
	for _, problem := range classicProblems {
		for _, args := range [][]string{{}, {"--seed", "3"}, {"--json"}, {"--step"}, {"--quiz"}} {
			code, out, stderr := runSim(t, "\n\nb\n", append([]string{"classic", problem.name}, args...)...)
			if code != 0 || out == "" || stderr != "" {
				t.Errorf("%s %v: %d %s%s", problem.name, args, code, out, stderr)
			}
		}

		_, correctOut, _ := runSim(t, "", "classic", problem.name)
		_, wrongOut, _ := runSim(t, "", "classic", problem.name, "--wrong")
		if !strings.HasPrefix(correctOut, "all are done") || !strings.HasPrefix(wrongOut, "deadlock: ") {
			t.Errorf("%s\n%s\n%s", problem.name, correctOut, wrongOut)
		}
	}

	_, out, _ := runSim(t, "", "classic", "philosophers", "--actors", "2", "--wrong", "--json")
	var doc map[string]any
	if err := json.Unmarshal([]byte(out), &doc); err != nil {
		t.Fatal(err, out)
	}
	expectJSON(t, "deadlocked", doc["deadlocked"], `["P1","P2"]`)
	expectJSON(t, "moves", doc["moves"], `[{"who":"P1","what":"takes fork 1","blocked":false},
		{"who":"P2","what":"takes fork 2","blocked":false},
		{"who":"P1","what":"wants fork 2","blocked":true},{"who":"P2","what":"wants fork 1","blocked":true}]`)

	for answer, correct := range map[string]bool{"P2,P1": true, "P1": false, "done": false} {
		_, out, _ := runSim(t, "", "classic", "philosophers", "--actors", "2", "--wrong", "--answer", answer)
		if strings.HasPrefix(out, "right") != correct {
			t.Errorf("%s: %s", answer, out)
		}
	}

	for _, bad := range [][]string{
		{},
		{"chess"},
		{"barber", "--actors", "0"},
		{"barber", "--step", "--quiz"},
		{"barber", "x"},
	} {
		if code, _, stderr := runSim(t, "", append([]string{"classic"}, bad...)...); code != cli.Usage {
			t.Errorf("%v: %d %s", bad, code, stderr)
		}
	}
}

// A page or a script gets a text for each step, and the picture without a file.
func TestSimWritesStepTextsAndSVGToStdout(t *testing.T) {
	code, out, stderr := runSim(t, "A 0 2\nB 0 1\n", "sched", "--trace", "-", "--step", "--json")
	var doc struct {
		Processes []struct{ ID string }
		Texts     []string `json:"step_texts"`
	}
	if err := json.Unmarshal([]byte(out), &doc); err != nil || code != 0 {
		t.Fatal(code, err, out, stderr)
	}
	if len(doc.Processes) != 2 || len(doc.Texts) < 3 || !strings.HasPrefix(doc.Texts[0], "t = 0: A arrives\n") {
		t.Errorf("%+v", doc)
	}

	if code, out, stderr := runSim(t, "1 2 3", "paging", "--trace", "-", "--svg", "-"); code != 0 ||
		!strings.HasPrefix(out, "<svg ") || !strings.HasSuffix(out, "</svg>\n") {
		t.Errorf("%d %.100s %s", code, out, stderr)
	}
}
