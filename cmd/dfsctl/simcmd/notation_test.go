package simcmd

import (
	"strings"
	"testing"

	"dfs/cmd/internal/cli"
)

func TestPackedVectorsGetNoVerdict(t *testing.T) {
	const (
		bank   = "Process,Allocation,Max,Available\n"
		matrix = "Process,Allocation,Request,Available\n"
	)
	for _, c := range []struct{ kind, text string }{
		{"banker", "Process Allocation Max Available\n ABC ABC ABC\nP0 111 112 210\nP1 101 322"},
		{"banker", "Process Allocation Max Available\n A B C A B C A B C\nP0 111 112 210\nP1 101 322"},
		{"banker", "Allocation Max Available\nProcess A B C A B C A B C\nP0 111 112 210\nP1 101 322"},
		{"banker", bank + "P0,111,112,210\nP1,101,322"},
		{"banker", "A has 3 units\n" + bank + "P0,111,112,210 # 3 units"},
		{"banker", bank + "P0,10,753,332\nP1,2,433"},
		{"banker", bank + ",AB,AB,AB\nP0,1,2,1\nP1,1,12"},
		{"banker", bank + ",R1R2,R1R2,R1R2\nP0,1,2,1\nP1,1,12"},
		{"banker", "Process,Allocation (A B),Need,Available\nP0,1,2,1\nP1,1,12"},
		{"banker", bank + "P0,111,112,2 1 0"},
		{"banker", bank + "P0,1 1 1,112,2 1 0"},
		{"banker", bank + "P0,1 1 1,1 1 2,210"},
		{"banker", bank + "P0,1,2,010"},
		{"banker", bank + "P0,1,2,3\nrequest P0 001"},
		{"banker", bank + "P0,1 1 1,3 1 2,2 1 0\nrequest P0 (101)"},
		{"banker", "op;process;allocation;max;amount\ntotal;;;;333\nprocess;P0;111;222"},
		{"banker", "available 210\nprocess P0 max 112 allocated 111\nrequest P0 100"},
		{"banker", "total 1057\nprocess P0 max 753 allocated 010"},
		{"banker", "total 1057\nprocess P0 max 753 allocated 110"},
		{"banker", "available 932\nprocess P0 max 753 allocated 110"},
		{"banker", "total 99\nprocess P0 max 75 allocated 45"},
		{"banker", "Process,Allocation,Need,Available\nP0,15,16,11"},
		{"banker", bank + "P0,111,112,210\nP1,101,322\nP2,213,322"}, // with a misprint
		{"deadlock", matrix + "P0,15,21,11"},
		{"banker", "total 10 5 7\nprocess P0 max 753 allocated 110"},
		{"deadlock", matrix + "P0,110,101,100\nP1,101,110"},
		{"deadlock", matrix + "P0,10,1,0\nP1,1,10"},
		{"deadlock", matrix + "P0,1 0,0 1,0 0\nrequest P0 10"},
		{"deadlock", "Process,Holds,Requests\nP0,110,001\nP1,101,010"},
	} {
		code, out, stderr := runSim(t, c.text, c.kind, "--trace", "-")
		if code != cli.Usage || !strings.Contains(stderr, "put spaces between them") {
			t.Errorf("%s, %q: %s%s\nwant a request for spaces", c.kind, c.text, stderr, out)
		}
	}
}

func TestSingleResourceIsRead(t *testing.T) {
	for _, c := range []struct{ kind, text, want string }{
		{"banker", "Process Allocation Max\nP0 5 10\nP1 2 4\nP2 2 9\ntotal 12", "available 3"},
		{"banker", "Process Allocation Max\nP0 45 70\nP1 40 60\nTotal: 150 units", "available 65"},
		{"banker", "Process Allocation Max Available\nP0 45 70 65 Units\nP1 40 60", "available 65"},
		{"banker", "Process,Allocation,Max,Available\n,A,A,A\nP0,45,70,65", "available 65"},
		{"banker", "op;process;allocation;max;amount\ntotal;;;;333 units\nprocess;P0;111;222", "available 222"},
		{"banker", "total 150\nprocess P0 max 70 allocated 45", "available 105"},
		{"banker", "total 90\nprocess P0 max 70 allocated 45", "available 45"},
		{"banker", "total 50\nprocess P0 max 35 allocated 12", "available 38"},
		{"banker", "total 900\nprocess P0 max 600 allocated 200", "available 700"},
		{"banker", "total 1024\nprocess P0 max 512 allocated 256", "available 768"},
		{"banker", "Process Allocation Max\nP0 45 70\nP1 40 60\nP2 15 60\ntotal 150", "available 50"},
		{"banker", "Process Allocation Max\nP0 5 10\nP1 12 20\ntotal 25", "available 8"},
		{"banker", "Process Allocation Max Available\nP0 20 60 40\nP1 30 50", "available 40"},
		{"banker", "total 90 units\nprocess P0 max 70 allocated 45", "available 45"},
		{"deadlock", "Process,Allocation,Request,Available\nP0,10,20,15 units\nP1,10,20", "deadlocked: P0, P1"},
		{"deadlock", "Process,Holds,Requests\nP,101,102\nQ,102,101", "deadlocked: P, Q"},
	} {
		code, out, stderr := runSim(t, c.text, c.kind, "--trace", "-")
		if code != 0 || !strings.Contains(out, c.want) {
			t.Errorf("%s, %q: %s%s\nwant %s", c.kind, c.text, stderr, out, c.want)
		}
	}
}

func TestHolesMayBeSeparatedBySpaces(t *testing.T) {
	for list, want := range map[string]string{
		"100 500  200": "100|500|200", "1 2 3": "1|2|3", "100 K 500 K": "100 K|500 K", "1 000": "1 000",
		"100 500 and 200": "100|500|200",
	} {
		if got := strings.Join(holeSizes(list), "|"); got != want {
			t.Errorf("%q: got %q, want %q", list, got, want)
		}
	}
}

func TestTimesHaveOneUnitAndArePositive(t *testing.T) {
	for _, c := range []struct{ quantum, text, want string }{
		{"4 ms", "A 0 8", "quantum 4:"},
		{"0.5ms", "A 0 8 msec", "quantum 0.5:"},
		{"4 MS", "id,burst (milliseconds)\nA,8", "quantum 4:"},
		{"4 ms", "A 0 8s", "one unit"},
		{"4 ms", "id,burst (s)\nA,8", "one unit"},
		{"4 ms", "# flags: --switch-cost 1 us\nA 0 8", "one unit"},
		{"4", "A 0 0", "BURST is 0: want a time above 0"},
		{"4", "A 0 -0.5", "BURST is -0.5: want a time above 0"},
		{"4", "A -0.5 1", "ARRIVAL is -0.5, below 0"},
	} {
		_, out, stderr := runSim(t, c.text, "sched", "--discipline", "rr", "--quantum", c.quantum, "--trace", "-")
		if !strings.Contains(out+stderr, c.want) {
			t.Errorf("%s, %q: %s%s\nwant %s", c.quantum, c.text, stderr, out, c.want)
		}
	}
}
