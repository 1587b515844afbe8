package simcmd

import (
	"encoding/json"
	"strings"
	"testing"

	"dfs/cmd/internal/cli"
)

const (
	fractionalTimesTrace = "Process  Arrival Time  Burst Time\nP1 0.0 8\nP2 0.4 4\nP3 1.0 1\n"
	partitionsCommand    = "mem --holes 100K,500K,200K,300K,600K"
	detectionTable       = `    Allocation  Request  Available
    A B C  A B C  A B C
P0  0 1 0  0 0 0  0 0 0
P1  2 0 0  2 0 2
P2  3 0 3  0 0 0
P3  2 1 1  1 0 0
P4  0 0 2  0 0 2
`
	overclaimedTable = "Process,Allocation,Max,Available\nP0,1,2,3\nP1,1,9\nrequest P0 1"
)

// textbookProblems has problems as books print them, and a part of the answer.
var textbookProblems = []struct {
	args, want string
	traces     []string
}{
	{"sched", "turnaround 10.53", []string{fractionalTimesTrace, "P1 0 8\nP2 .4 4\nP3 1 1.",
		"P1;0;8\nP2;0,4;4\nP3;1,0;1",
		"  Burst Arrival\nP1 8 0\nP2 4 0.40\nP3 1 1", ",AT,BT\nP1,0,8\nP2,0.4,4\nP3,1,1",
		"P1 0 8 ms\nP2 0.4ms 4 ms\nP3 1 ms 1 ms", "P1 0 8\nP2 4E-01 4\nP3 1 1"}},
	{"sched --discipline sjf", "turnaround 9.533", []string{fractionalTimesTrace}},
	{"sched --json", `"waiting":7.6,"turnaround":11.6,"response":7.6,"completion":12}`, []string{fractionalTimesTrace}},
	{"sched --answer 0,7.60,11.0", "right: 0,7.6,11", []string{fractionalTimesTrace}},
	{"sched --discipline srtf --gantt", " 0.4 ", []string{fractionalTimesTrace}},
	{"sched --discipline srtf --svg -", ">0.4<", []string{fractionalTimesTrace}},
	{"sched --json --scenes", `"4":"0.4"`, []string{fractionalTimesTrace}},
	{"sched --discipline rr --quantum 2", "quantum 2: mean waiting 4.2,", []string{fractionalTimesTrace}},
	{"sched --discipline rr --quantum 0.5 --switch-cost 0.01", "in 2.03 ticks", []string{"A 0 1\nB 0 1"}},

	{partitionsCommand, "P2 417K  at 1100K, from the hole of 600K", []string{"212K, 417K, 112K, and 426K.", "212K 417K",
		"Processes: 212 K, 417 K and 112 K", "Sizes\n212K\n417K", "P1 212K\nP2 417K", ",Size\nP1,212K\nP2,417K"}},
	{partitionsCommand + " --fit best", "212KB  at 800KB, from the hole of 300KB", []string{"212 KB"}},
	{partitionsCommand + " --fit best --json", `"size":217088,"hole":307200,"address":819203`, []string{"212K"}},
	{partitionsCommand + " --answer 100,1100KB", "right: 100K,1100K", []string{"212K 417K"}},
	{partitionsCommand + " --answer 102401 --json", `"correct":true,"expected":"102401"`, []string{"212K"}},
	{partitionsCommand + " --gantt", " 312K ", []string{"212K"}},
	{partitionsCommand + " --svg -", ">312K<", []string{"212K"}},
	{partitionsCommand + " --json --scenes", `"319489":"312K"`, []string{"212K"}},

	{"paging", "9 faults, 3 hits", []string{"A B C D A B E A B C D E", "a,b,c,w,a,b,e,a,b,c,w,e.", "ABCDABEABCDE",
		"Page replacement\nA B C D A B\nE A B C D E", "123412512345", "1, 2, 3, 4, 1, 2, 5, 1, 2, 3, 4, 5.",
		"Reference string: (1, 2, 3, 4, 1, 2,\n5, 1, 2, 3, 4, and 5).", "P1 P2 P3 P4 P1 P2 P5 P1 P2 P3 P4 P5"}},
	{"paging --frames 4", "6 faults, 4 hits", []string{"0172327103", "Reference string = 0172327103."}},
	{"paging --page-bytes 4K", "1 fault, 0 hits", []string{"19366", "0100"}},
	{"paging --frames 1 --gantt", "frame 0 B W B", []string{"B Ww B", "page,access\nB,R\nW,W\nB,R"}},
	{"paging --frames 1 --json --scenes", "page A: a fault, page B goes", []string{"B A"}},
	{"paging --policy working-set --gantt", "A B\n", []string{"B A"}},

	{"banker", "safe: P1, P0\navailable 3 3", []string{
		"  Allocation  Max  Available\n  A B  A B  A B\nP0  1 1  5 3  3 3\nP1  2 0  3 2",
		"Allocation Max Available\nProcess R1 R2 R1 R2 R1 R2\nP0 1 1 5 3 3 3\nP1 2 0 3 2",
		"\tAllocation\tMax\tAvailable\n\tA B\tA B\tA B\nP0\t1 1\t5 3\t3 3\nP1\t2 0\t3 2",
		"\tAllocation\t\tMax\t\tAvailable\t\n\tA\tB\tA\tB\tA\tB\nP0\t1\t1\t5\t3\t3\t3\nP1\t2\t0\t3\t2",
		",Allocation,,Max,,Available,\n,A,B,A,B,A,B\nP0,1,1,5,3,3,3\nP1,2,0,3,2,,",
		"| | Allocation | Max |\n|-|-|-|\n| P0 | 1 1 | 5 3 |\n| P1 | 2 0 | 3 2 |\nAvailable = (3, 3).",
	}},
	{"banker", "no verdict: correct the row of P1", []string{overclaimedTable,
		"Process,Allocation,Max,Available\nP1,3,2,3", "Process,Allocation,Max,Available\nP1,1,2,3\nP1,1,2",
		"total 3\nprocess P0 max 2 allocated 2\nprocess P1 max 2 allocated 2"}},
	{"banker --json", `"safe":null`, []string{overclaimedTable}},
	{"banker --json --scenes", `"scenes":[{"text":"no verdict`, []string{overclaimedTable}},
	{"banker --svg -", "no verdict", []string{overclaimedTable}},
	{"banker", "safe (not admitted: B): A", []string{
		"total 3\nprocess A max 2 allocated 0\nrequest A 1\nprocess B max 4 allocated 0"}},

	{"deadlock --gantt", "of 7 2 6 (A B C)\n\nno deadlock", []string{detectionTable}},
	{"deadlock", "deadlocked: P1, P2, P3, P4", []string{detectionTable + "request P2 (0, 0, 1)."}},
	{"deadlock", "deadlocked: P, Q", []string{"P holds A\nQ holds B\nP wants B\nQ wants A.",
		"Process,Holds,Requests\nP,1,2\nQ,2,1", "Process,Holds,Requests,Total\nP,1,2,3\nQ,2,1"}},
	{"ipc --object posix --json", `"hello."`, []string{"S send hello.\nR receive."}},
}

func TestProblemsInTextbookNotationAreSolved(t *testing.T) {
	for _, c := range textbookProblems {
		for _, text := range c.traces {
			code, out, stderr := runSim(t, text, append(strings.Fields(c.args), "--trace", "-")...)
			if code != 0 || !strings.Contains(out, c.want) {
				t.Errorf("%s, %q: %s%.600s\nwant %s", c.args, text, stderr, out, c.want)
			}
		}
	}
}

func TestAmbiguousProblemsAreRefused(t *testing.T) {
	for _, c := range []struct{ kind, text, want string }{
		{"sched", "A 1.250 3", "two ways"},
		{"sched", "A 1s 3ms", "different units"},
		{"mem", "Holes: 100K, 500K\n212K, 417K, 3K", "line 1"},
		{"mem", "1,200, 300", "line 1"},
		{"mem", "Memory 1000\nP1 200", "line"},
		{"mem", "1 212\n2 417\n3", "line"},
		{"mem", "1 212K 5\n2 417K 8", "line"},
		{"paging", "R1 W1 R2 W2", "a write is 1w"},
		{"paging", "Frames: 3\n7 0 1", "line 1"},
		{"paging", "Pages: 8\n7 0 1", "line 1"},
		{"paging", "A B C\n1 2 3", "only letters or only numbers"},
		{"paging", "A B CC\nD E", "CC"},
		{"paging", "1) 7 0 1", "line 1"},
		{"paging", "Q1\nA B A", "Q1"},
		{"paging", "1 2 3...", "line 1"},
		{"banker", "Process,Allocation,Max,Available\nP0,?,?\nP1,1,2,3", "line 2"},
		{"banker", "Process,Allocation,Need,Available\nP0,1,1,3\n,,9", "line 3"},
		{"banker", detectionTable, "dfsctl sim deadlock"},
		{"deadlock", detectionTable + "P4 0 0 1 0 0 0", "line 8: process P4 is there already"},
		{"deadlock", detectionTable + "P5 0 0 1", "line 8"},
	} {
		code, out, stderr := runSim(t, c.text, c.kind, "--trace", "-")
		if code != cli.Usage || !strings.Contains(stderr, c.want) {
			t.Errorf("%s, %q: %s%s\nwant %s", c.kind, c.text, stderr, out, c.want)
		}
	}
}

// Each text is refused as a mistake, or is solved and drawn. A refused row at the start leaves no verdict.
func FuzzProblems(f *testing.F) {
	for _, c := range textbookProblems {
		for _, text := range c.traces {
			f.Add(text)
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, kind := range []string{"sched", "mem", "paging", "banker", "deadlock"} {
			code, out, stderr := runSim(t, text[:min(len(text), 400)], kind,
				"--trace", "-", "--json", "--scenes", "--step")
			if code == cli.Usage {
				continue
			}
			if code != 0 || !json.Valid([]byte(out)) {
				t.Fatalf("%s: exit code %d: %s%s", kind, code, stderr, out)
			}
			if strings.Contains(out, `"steps":[{"op":"process"`) && !strings.Contains(out, `"safe":null`) {
				t.Fatalf("a verdict without a row: %s", out)
			}
		}
	})
}
