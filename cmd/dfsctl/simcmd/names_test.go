package simcmd

import (
	"strings"
	"testing"
)

func TestLookalikeNamesGetANote(t *testing.T) {
	const note = "note: Editor and EDITOR differ only in case"
	for _, c := range []struct{ kind, trace, want string }{
		{"deadlock", "Editor holds A\nB holds C\nB wants A\nEDITOR wants C", note},
		{"deadlock", "Editor has 2\nP holds EDITOR", note},
		{"deadlock", "\u00e9 holds A\ne\u0301 wants A", "encoding"},
		{"deadlock", "P holds A\nQ wants A.", ""},
		{"deadlock", "P holds A\nP. wants B", "a full stop"},
		{"deadlock", "a holds A\nb wants A", ""},
		{"sched", "Editor 0 1\nEDITOR 0 1", note},
		{"mem", "allocate Editor 1\nfree EDITOR", note},
		{"banker", "total 3\nprocess Editor max 2 allocated 1\nrequest EDITOR 1", note},
		{"ipc", "Editor enter\nEDITOR leave", note},
		{"ipc", "A enter\nA wait Editor\nB enter\nB signal EDITOR", note},
	} {
		code, _, stderr := runSim(t, c.trace, c.kind, "--trace", "-")
		if code != 0 || !strings.Contains(stderr, c.want) || (c.want == "" && stderr != "") {
			t.Errorf("%s %q: %d %s", c.kind, c.trace, code, stderr)
		}
	}
}

func TestSpreadsheetCellsAreReadLikePlainText(t *testing.T) {
	const cell = "\"first, \"\"1\"\"\r\n\r\nsecond line\""
	for _, c := range []struct{ kind, form, saved, plain string }{
		{"banker", "Process,Allocation,Max,Available,Note\nP0,1,2,3,@\nP1,1,2,,\nrequest P0 1", cell, "x"},
		{"banker", "Process,Allocation,Max,Available\n@,1,2,3", "\"P0\nsecond line\"", "P0 second line"},
		{"sched", "id;note;arrival;burst\nA;@;0;3\nB;;1;2", cell, "x"},
		{"sched", "Process #,@,arrival\nA,3,0", "\"Burst\nTime\"", "burst"},
		{"sched", "id,arrival,burst,note\nA,0,3,@\nB,1,2,@\n", `"`, "x"},
		{"sched", "A 0 3 # one,@two\nB 1 2 # three@\n", `"`, ""},
		{"mem", "op,name,size,note\nallocate,A,3,@\nfree,A", cell, "x"},
		{"paging", "page,note\n1,@\n2,", cell, "x"},
		{"deadlock", "process,holds,wants\nP,@,C\nQ,C,B", "\"A\nB\"", "A B"},
		{"ipc", "who,call,note\nA,enter,@\nA,leave,", cell, "x"},
		{"redundancy", "day,event,peer,note\n1,die,3,@", cell, "x"},
		{"redundancy", "day,event,peer\n@,die,3", "1.0", "1"},
		{"redundancy", "day;event;peer\n@;die;3", "1,5", "36h"},
		{"redundancy", "day,event,peer\n@,die,3", "1.0E+01", "10"},
	} {
		_, want, _ := runSim(t, strings.ReplaceAll(c.form, "@", c.plain), c.kind, "--trace", "-")
		code, got, stderr := runSim(t, strings.ReplaceAll(c.form, "@", c.saved), c.kind, "--trace", "-")
		if code != 0 || got != want {
			t.Errorf("%s %q: %s%s\nwant %s", c.kind, c.form, stderr, got, want)
		}
	}

	_, _, stderr := runSim(t, "id,burst,note\nA,3,"+cell+"\nB,x,", "sched", "--trace", "-")
	if !strings.Contains(stderr, "line 5:") {
		t.Errorf("the number of a later line: %s", stderr)
	}
}
