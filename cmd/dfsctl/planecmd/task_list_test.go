package planecmd

import (
	"strings"
	"testing"

	"dfs/sched/control"
)

func TestTaskListShowsUsageOnlyOnATerminal(t *testing.T) {
	measured := &control.LiveUsage{CPU: new(1.5), Memory: new(int64(2e6))}
	unknown := &control.LiveUsage{Error: "b does not answer"}
	for name, tc := range map[string]struct {
		batch      []*control.LiveUsage
		onTerminal bool
		wantEnd    string
	}{
		"in a pipe":          {[]*control.LiveUsage{measured}, false, "\tann"},
		"waiting":            {[]*control.LiveUsage{nil}, true, "\tann\t-\t-"},
		"unknown":            {[]*control.LiveUsage{unknown}, true, "\tann\t?\t?"},
		"the sum of a batch": {[]*control.LiveUsage{nil, measured, measured}, true, "\tann\t3s\t4.0 MB"},
		"a part is unknown":  {[]*control.LiveUsage{measured, unknown}, true, "\tann\t?\t?"},
	} {
		var doc control.Tasks
		for _, live := range tc.batch {
			doc.Tasks = append(doc.Tasks, control.TaskInfo{Owner: "ann", Live: live})
		}

		var out strings.Builder
		writeTaskList(&out, doc, tc.onTerminal, false)

		if row := strings.Split(out.String(), "\n")[2]; !strings.HasSuffix(row, tc.wantEnd) {
			t.Errorf("%s: got %q, want it to end with %q", name, row, tc.wantEnd)
		}
	}
}
