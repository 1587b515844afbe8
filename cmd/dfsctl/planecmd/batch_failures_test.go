package planecmd

import (
	"fmt"
	"strconv"
	"testing"

	"dfs/net/bytetext"
	"dfs/sched/control"
)

func TestFailuresAreGroupedWithoutTheirInputsAndNumbers(t *testing.T) {
	var failures []batchFailure
	for i, f := range []struct{ input, output, signal string }{
		{input: "e", output: "KeyError: 'rate'\n"},
		{input: "a.csv", output: "Traceback\nFileNotFoundError: 'in/a.csv' after 0.25 s\n\n"},
		{input: "bb.csv", output: "50%\rFileNotFoundError: 'in/bb.csv' after 12 s\ndfs: note: something\n"},
		{input: "f", output: "KeyError: 'size'\n"},
		{input: "g", signal: "SIGSEGV"},
		{input: "h"},
	} {
		failures = append(failures, batchFailure{
			outcome:   &batchTaskOutcome{Input: bytetext.Text(f.input)},
			task:      control.TaskInfo{ID: strconv.Itoa(i), Cause: "exited", Signal: f.signal},
			lastLines: lastLines(withoutNotes([]byte(f.output))),
		})
	}

	var ids [][]string
	for _, group := range groupFailures(failures) {
		ids = append(ids, group.IDs)
	}

	if got, want := fmt.Sprint(ids), "[[1 2] [0] [3] [4] [5]]"; got != want {
		t.Errorf("the groups are %s, want %s", got, want)
	}
}
