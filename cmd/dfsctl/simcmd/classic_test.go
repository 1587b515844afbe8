package simcmd

import (
	"encoding/json"
	"strings"
	"testing"

	"dfs/cmd/internal/cli"
)

func TestSimClassicProblemsDeadlockOnlyIfWrong(t *testing.T) {
	for _, problem := range classicProblems {
		for _, args := range [][]string{{}, {"--seed", "3"}, {"--json"}, {"--step"}, {"--quiz"}} {
			code, out, stderr := runSim(t, "\n\nb\n", append([]string{"classic", problem.name}, args...)...)
			if code != 0 || out == "" || stderr != "" {
				t.Errorf("%s %v: %d %s%s", problem.name, args, code, out, stderr)
			}
		}

		_, correctOut, _ := runSim(t, "", "classic", problem.name)
		_, wrongOut, _ := runSim(t, "", "classic", problem.name, "--wrong")
		if !strings.HasPrefix(correctOut, "all are done") || !strings.HasPrefix(wrongOut, "deadlock: ") {
			t.Errorf("%s\n%s\n%s", problem.name, correctOut, wrongOut)
		}
	}

	_, out, _ := runSim(t, "", "classic", "philosophers", "--actors", "2", "--wrong", "--json")
	var doc map[string]any
	if err := json.Unmarshal([]byte(out), &doc); err != nil {
		t.Fatal(err, out)
	}
	expectJSON(t, "deadlocked", doc["deadlocked"], `["P1","P2"]`)
	expectJSON(t, "moves", doc["moves"], `[{"who":"P1","what":"takes fork 1","blocked":false},
		{"who":"P2","what":"takes fork 2","blocked":false},
		{"who":"P1","what":"wants fork 2","blocked":true},{"who":"P2","what":"wants fork 1","blocked":true}]`)

	for answer, correct := range map[string]bool{"P2,P1": true, "P1": false, "done": false} {
		_, out, _ := runSim(t, "", "classic", "philosophers", "--actors", "2", "--wrong", "--answer", answer)
		if strings.HasPrefix(out, "right") != correct {
			t.Errorf("%s: %s", answer, out)
		}
	}

	for _, bad := range [][]string{
		{},
		{"chess"},
		{"barber", "--actors", "0"},
		{"barber", "--step", "--quiz"},
		{"barber", "x"},
	} {
		if code, _, stderr := runSim(t, "", append([]string{"classic"}, bad...)...); code != cli.Usage {
			t.Errorf("%v: %d %s", bad, code, stderr)
		}
	}
}
