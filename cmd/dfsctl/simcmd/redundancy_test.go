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
		code, out, errs := runSim(t, trace, append([]string{"redundancy", "--json"}, args...)...)
		if err := json.Unmarshal([]byte(out), &doc); code != 0 || err != nil {
			t.Fatalf("%v: exit code %d, %v: %s", args, code, err, errs)
		}
		return doc
	}

	year := simulate("", "--peers", "20", "--failures", "50", "--runs", "100", "--layout", "copies=3")
	if year.Schema != 1 || year.Deaths == 0 || year.Repair == nil || year.Loss == nil || year.Loss.Simulated <= 0 ||
		year.Traffic.Repaired == 0 || year.Traffic.Rebalanced == 0 || len(year.Events) == 0 {
		t.Errorf("%+v", year)
	}

	shrink := simulate("# shrink\n30d Join 4T\n1d drain p5\n", "--peers", "5", "--trace", "-", "--fill", "30")
	if shrink.Peers != 6 || shrink.Deaths != 0 || shrink.Loss != nil || shrink.Fill.Least != 0 ||
		shrink.Events[0].Seconds != 86400 {
		t.Errorf("%+v", shrink)
	}

	_, out, _ := runSim(t, "1h die 1\n2h die 2\n", "redundancy", "--peers", "3", "--trace", "-")
	if !strings.Contains(out, "of data are lost") || !strings.Contains(out, "p2 dies") {
		t.Errorf("%s", out)
	}

	code, _, errs := runSim(t, "# nothing\n", "redundancy", "--trace", "-")
	if code != 0 || !strings.Contains(errs, "has no events") {
		t.Errorf("an empty trace: exit code %d, %q", code, errs)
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
		if code, _, errs := runSim(t, c.trace+"\n", "redundancy", "--trace", "-"); code != cli.Usage ||
			!strings.Contains(errs, c.want) || !strings.Contains(errs, "line 1") {
			t.Errorf("%q: exit code %d, %s", c.trace, code, errs)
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
		if code, _, errs := runSim(t, "", append([]string{"redundancy"}, args...)...); code != cli.Usage {
			t.Errorf("%v: exit code %d, %s", args, code, errs)
		}
	}
}
