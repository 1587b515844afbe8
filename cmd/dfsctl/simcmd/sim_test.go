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
