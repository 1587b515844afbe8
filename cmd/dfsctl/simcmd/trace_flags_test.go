package simcmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/cmd/internal/cli"
)

const threeProcesses = "P1 0 24\nP2 0 3\nP3 0 3\n"

func TestTraceFlagsAreReadInAnySpelling(t *testing.T) {
	for _, comment := range []string{
		"# flags: --discipline rr --quantum 4\n",
		"\ufeff# flags: --discipline rr --quantum 4\r\n",
		"  #FLAGS :\t--Discipline=RR   --quantum = 4 # as in class\r",
		"#\u00a0Flags: --discipline \"round robin\"\n## flags: --quantum 4\n",
		"\"# flags: --discipline rr --quantum 4\",,\n",
		"# flags: --discipline rr --quantum 4;;\n",
	} {
		code, out, stderr := runSim(t, comment+threeProcesses, "sched", "--trace", "-")
		if code != 0 || !strings.HasPrefix(out, "rr, quantum 4: mean waiting 5.667") {
			t.Errorf("%q: exit code %d, %s%s", comment, code, out, stderr)
		}
	}
}

func TestCommandLineOverridesTraceFlags(t *testing.T) {
	const requests, pages = "allocate A 150\n", "1 2 3 1 2 3\n"
	for _, c := range []struct{ comment, problem, args, want string }{
		{"--discipline rr --quantum 4", threeProcesses, "sched --quantum 2", "rr, quantum 2:"},
		{"--discipline RR --quantum 4", threeProcesses, "sched --discipline rr", "rr, quantum 4:"},
		{"--discipline rr --quantum 4", threeProcesses, "sched --discipline priority", "higher number first:"},
		{"--discipline rr --switch-cost 1", threeProcesses, "sched --discipline sjf", "sjf, switch cost 1:"},
		{"--quantum 4", threeProcesses, "sched --discipline rr", "rr, quantum 4:"},
		{"--quantum 4", threeProcesses, "sched --discipline fcfs", "fcfs:"},
		{"--discipline priority --priority-quantum 4", threeProcesses, "sched --quantum 2", "priority, quantum 2,"},
		{"--discipline priority --lower-first", threeProcesses, "sched --lower-first=false", "higher number first"},
		{"--discipline lottery --seed 7", "A 0 2 1\n", "sched", "seed 7"},
		{"--compare", threeProcesses, "sched", "least mean waiting"},
		{"--compare", threeProcesses, "sched --compare=false", "fcfs:"},
		{"--holes 100, 200", requests, "mem --json", `"free":150`},
		{"--holes 100,200", requests, "mem --size 1000 --json", `"free":850`},
		{"--frames 2", pages, "paging --policy lru --json", `"faults":6`},
		{"--frames 2", pages, "paging --policy working-set --json", `"faults":3`},
		{"--object posix", "A send hello 1\n", "ipc --json", `"object":"posix"`},
		{"--prevent wait-die", "A holds R\nB wants R\n", "deadlock --json", `"rolled_back":["B"]`},
		{"--peers 4 --layout copies=3", "1d join\n", "redundancy --json", `"peers":5`},
		{"--peers 4", "1d join\n", "redundancy --peers 6 --json", `"peers":7`},
	} {
		code, out, stderr := runSim(t, "# flags: "+c.comment+"\n"+c.problem, strings.Fields(c.args+" --trace -")...)
		if code != 0 || !strings.Contains(out, c.want) {
			t.Errorf("%s with %q: exit code %d, no %q in %s%s", c.args, c.comment, code, c.want, out, stderr)
		}
	}
}

func TestTraceFlagsSetOnlySettings(t *testing.T) {
	file := filepath.Join(t.TempDir(), "picture.svg")
	for comment, want := range map[string]string{
		"--svg " + file:   "cannot set --svg",
		"--SVG=" + file:   "cannot set --svg",
		"--trace " + file: "cannot set --trace",
		"--json":          "cannot set --json",
		"--answer 17":     "cannot set --answer",
		"--frames 3":      "cannot set --frames",
		"--":              "is not a flag",
		"quantum 4":       "is not a flag",
		"--quantum":       "--quantum needs a value",
		"--quantum many":  `invalid argument "many"`,
	} {
		code, _, stderr := runSim(t, "# mine\n# flags: "+comment+"\n"+threeProcesses, "sched", "--trace", "-")
		if code != cli.Usage || !strings.Contains(stderr, "line 2: ") || !strings.Contains(stderr, want) {
			t.Errorf("%q: exit code %d, %s; want a usage error about line 2 with %q", comment, code, stderr, want)
		}
	}

	if _, err := os.Stat(file); !os.IsNotExist(err) {
		t.Errorf("a trace has written a file: %v", err)
	}
}

func TestComparisonGivesPriorityOnlyItsOwnQuantum(t *testing.T) {
	const problem = "# flags: --discipline priority --lower-first\nP1 0 10 3\nP2 0 1 1\nP3 0 2 3\nP4 0 1 4\nP5 0 5 2\n"
	for args, want := range map[string]string{
		"--trace - --quantum 2":                       "8.2",
		"--trace - --priority-quantum 2":              "7",
		"--trace - --discipline priority --quantum 2": "7",
		"--exercise sched-priority-rr":                "13.8",
		"--exercise sched-priority-rr --quantum 100":  "13.8",
		"--exercise sched-rr":                         "17",
	} {
		_, out, stderr := runSim(t, problem, strings.Fields("sched --compare "+args)...)
		_, row, _ := strings.Cut(out, "\npriority ")
		if got, _, _ := strings.Cut(strings.TrimSpace(row), " "); got != want {
			t.Errorf("%s: priority waits %q, want %s\n%s", args, got, want, stderr)
		}
	}
}

func TestBankerTakesAvailableInsteadOfTotal(t *testing.T) {
	for _, problem := range []string{
		"available 3 1\nprocess P0 max 2 2 allocated 1 0\nprocess P1 max 2 2 allocated 1 1\n",
		"Process Allocation Max Available\nP0 1 0 2 2 3 1\nP1 1 1 2 2\n",
		"op;process;allocation;max;amount\navailable;;;;3 1\nprocess;P0;1 0;2 2;\nprocess;P1;1 1;2 2;\n",
	} {
		expectJSON(t, problem, runSimJSON(t, problem, "banker")["available"], "[3, 1]")

		firstRow := runLab(t, problem, "banker", "--trace", "-").Sheet.Rows[0]
		if got, want := strings.Join(firstRow, ";"), "available;;;;3 1"; got != want {
			t.Errorf("%q: the table begins with %q, want %q", problem, got, want)
		}
	}
}
