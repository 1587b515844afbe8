package simcmd

import (
	"strings"
	"testing"

	"dfs/cmd/internal/cli"
	"dfs/osmodel/exercises"
)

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
