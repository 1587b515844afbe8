package simcmd

import (
	"encoding/json"
	"strings"
	"testing"

	"dfs/cmd/internal/cli"
)

func TestSimRedundancyRunsTracesAndRejectsBadInput(t *testing.T) {
	simulate := func(trace string, args ...string) (doc dataLossSimResult) {
		t.Helper()
		code, out, stderr := runSim(t, trace, append([]string{"redundancy", "--json"}, args...)...)
		if err := json.Unmarshal([]byte(out), &doc); code != 0 || err != nil {
			t.Fatalf("%v: exit code %d, %v: %s", args, code, err, stderr)
		}
		return doc
	}

	randomYear := simulate("", "--peers", "20", "--failures", "50", "--runs", "100", "--layout", "copies=3")
	if randomYear.Schema != 1 || randomYear.Deaths == 0 || randomYear.Repair == nil || randomYear.Loss == nil ||
		randomYear.Loss.Simulated <= 0 || randomYear.Traffic.Repaired == 0 || randomYear.Traffic.Rebalanced == 0 ||
		len(randomYear.Events) == 0 {
		t.Errorf("%+v", randomYear)
	}

	tracedRun := simulate("# shrink\n30d Join 4T\n1d drain p5\n", "--peers", "5", "--trace", "-", "--fill", "30")
	if tracedRun.Peers != 6 || tracedRun.Deaths != 0 || tracedRun.Loss != nil || tracedRun.Fill.Least != 0 ||
		tracedRun.Events[0].Seconds != 86400 {
		t.Errorf("%+v", tracedRun)
	}

	_, out, _ := runSim(t, "1h die 1\n2h die 2\n", "redundancy", "--peers", "3", "--trace", "-")
	if !strings.Contains(out, "of data are lost") || !strings.Contains(out, "p2 dies") {
		t.Errorf("%s", out)
	}

	code, _, stderr := runSim(t, "# nothing\n", "redundancy", "--trace", "-")
	if code != 0 || !strings.Contains(stderr, "has no events") {
		t.Errorf("an empty trace: exit code %d, %q", code, stderr)
	}

	for _, c := range []struct{ trace, want string }{
		{"1d", "want TIME VERB"},
		{"soon die 1", "want a time"},
		{"1d dy 1", "want one of join, die"},
		{"1d die", "die wants one peer"},
		{"1d die x1", "the number of a peer"},
		{"1d write much", "want a size"},
		{"1d die 1 2", "die wants one peer"},
	} {
		if code, _, stderr := runSim(t, c.trace+"\n", "redundancy", "--trace", "-"); code != cli.Usage ||
			!strings.Contains(stderr, c.want) || !strings.Contains(stderr, "line 1") {
			t.Errorf("%q: exit code %d, %s", c.trace, code, stderr)
		}
	}

	for _, args := range [][]string{
		{"--peers", "1001"},
		{"--layout", "ec=1"},
		{"--fill", "95"},
		{"--runs", "-1"},
		{"--capacity", "x"},
		{"--years", "101"},
		{"--rate", "0"},
		{"--failures", "-1"},
		{"--replace-after", "x"},
	} {
		if code, _, stderr := runSim(t, "", append([]string{"redundancy"}, args...)...); code != cli.Usage {
			t.Errorf("%v: exit code %d, %s", args, code, stderr)
		}
	}
}
