package program

import (
	"testing"

	"dfs/net/procstat"
)

func TestLabelNamesProcessesButNoTasks(t *testing.T) {
	table, c := newFakeProcessTable()
	table.threads[45] = procstat.Process{ID: 41, Parent: 40, Name: "a thread of ls"}
	defer c.AddSidecar(sidecar)()

	for _, tc := range []struct {
		who    string
		thread uint32
		want   Label
	}{
		{"no thread", 0, Label{}},
		{"an ended thread", 99, Label{}},
		{"a program", 41, Label{Name: "ls"}},
		{"a thread with its own name", 45, Label{Name: "ls"}},
		{"the child of a hidden first process", 40, Label{Name: "bash"}},
		{"a program whose parent cannot be seen", 43, Label{}},
		{"the sidecar", 11, Label{Name: "dfsplane"}},
		{"an interpreter", 20, Label{IsTask: true, TaskProcess: 20}},
		{"a program in a sandbox", 22, Label{IsTask: true, TaskProcess: 20}},
		{"the writer of a log", 31, Label{IsTask: true, TaskProcess: 30}},
	} {
		if got := c.Label(tc.thread); got != tc.want {
			t.Errorf("%s: got %+v, want %+v", tc.who, got, tc.want)
		}
	}
}

func TestLabelHidesTasksBeforeTheSidecarConnects(t *testing.T) {
	_, c := newFakeProcessTable()

	if got := c.Label(21); got != (Label{IsTask: true}) {
		t.Errorf("got %+v for a task's program, want a task without a name", got)
	}
	if got := c.Label(41); got.Name != "ls" {
		t.Errorf("got %+v for another program, want ls", got)
	}
}
