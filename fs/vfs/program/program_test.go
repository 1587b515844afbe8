package program

import (
	"testing"
	"time"

	"dfs/net/procname"
	"dfs/net/procstat"
)

const sidecar = 10

// fakeProcessTable has processes by the numbers of their threads.
type fakeProcessTable struct {
	threads map[uint32]procstat.Process
	now     time.Time
	reads   int
}

func newFakeProcessTable() (*fakeProcessTable, *Classifier) {
	table := &fakeProcessTable{threads: map[uint32]procstat.Process{
		2:       {ID: 2, Name: "kthreadd"},
		3:       {ID: 3, Parent: 2, Name: "kworker/u4:0"},
		sidecar: {ID: sidecar, Parent: 1, Name: "dfsplane"},
		11:      {ID: sidecar, Parent: 1, Name: "dfsplane"},
		20:      {ID: 20, Parent: sidecar, Name: "dfsplane"},
		21:      {ID: 21, Parent: 20, Name: "sh"},
		22:      {ID: 22, Parent: 21, Name: procname.LogWriter},
		30:      {ID: 30, Parent: sidecar, Name: procname.LogWriter},
		31:      {ID: 30, Parent: sidecar, Name: "dfsplane"},
		40:      {ID: 40, Parent: 1, Name: "bash"},
		41:      {ID: 41, Parent: 40, Name: "ls"},
		42:      {ID: 42, Name: "bash"},
		43:      {ID: 43, Parent: 99, Name: "ls"},
		44:      {ID: 44, Parent: 44, Name: "loop"},
	}}

	c := NewClassifier(func() time.Time { return table.now }, func(thread uint32) procstat.Process {
		table.reads++
		return table.threads[thread]
	})
	return table, c
}

func TestKindFollowsTheAncestors(t *testing.T) {
	_, c := newFakeProcessTable()
	defer c.AddSidecar(sidecar)()

	for _, tc := range []struct {
		who    string
		thread uint32
		want   Kind
	}{
		{"no thread", 0, Unknown},
		{"an ended thread", 99, Unknown},
		{"the kernel", 3, Unknown},
		{"the sidecar", 11, Unknown},
		{"an interpreter", 20, Task},
		{"a program in a sandbox", 21, Task},
		{"a program with the name of the log's writer", 22, Task},
		{"a thread of the log's writer", 31, LogWriter},
		{"a person's program", 41, Other},
		{"a program that has entered a container", 42, Other},
		{"the child of an invisible process", 43, Unknown},
		{"a cycle of reused numbers", 44, Unknown},
	} {
		if got := c.Kind(tc.thread); got != tc.want {
			t.Errorf("%s has the kind %d, want %d", tc.who, got, tc.want)
		}
	}
}

func TestKindIsUnknownWithoutASidecar(t *testing.T) {
	_, c := newFakeProcessTable()
	before := c.Kind(21)

	removeFirst := c.AddSidecar(sidecar)
	removeSecond := c.AddSidecar(sidecar)
	removeFirst()
	during := c.Kind(21)
	removeSecond()

	if after := c.Kind(21); before != Unknown || during != Task || after != Unknown {
		t.Errorf("the kinds are %d, %d and %d", before, during, after)
	}
}

func TestKindReadsEachProcessOnceUntilItsNumberMayBeReused(t *testing.T) {
	table, c := newFakeProcessTable()
	defer c.AddSidecar(sidecar)()

	c.Describe(41)
	c.Kind(41)
	c.Kind(41)
	if table.reads != 2 {
		t.Errorf("%d reads for a process and its parent", table.reads)
	}

	table.threads[41] = procstat.Process{ID: 41, Parent: 21}
	table.now = table.now.Add(2 * cacheTime)
	if got := c.Kind(41); got != Task {
		t.Errorf("the new process has the kind %d", got)
	}
}
