package simcmd

import (
	"strings"
	"testing"
)

func TestSimQuizHidesSolutionAndGradesAnswers(t *testing.T) {
	roundRobin := []string{"sched", "--exercise", "sched-rr"}
	_, out, _ := runSim(t, "", append(roundRobin, "--quiz")...)
	if !strings.Contains(out, "P1 0 24") || !strings.Contains(out, "--answer") || strings.Contains(out, "6,4,7") {
		t.Error(out)
	}

	for _, c := range []struct {
		args  []string
		right bool
	}{
		{append(roundRobin, "--answer", "6,4,7"), true},
		{append(roundRobin, "--answer", "6 4 7"), true},
		{append(roundRobin, "--answer", "5.67"), true},
		{append(roundRobin, "--answer", "6,4,8"), false},
		{append(roundRobin, "--answer", "5.7"), true},
		{append(roundRobin, "--answer", "5,7"), true},
		{append(roundRobin, "--answer", "17/3"), true},
		{append(roundRobin, "--answer", "5 2/3"), true},
		{append(roundRobin, "--answer", "5.66667"), true},
		{append(roundRobin, "--answer", "5.66"), false},
		{append(roundRobin, "--answer", "5.70"), false},
		{append(roundRobin, "--answer", "6"), false},
		{append(roundRobin, "--answer", "16/3"), false},
		{append(roundRobin, "--answer", "0/0"), false},
		{append(roundRobin, "--answer", ""), false},
		{[]string{"mem", "--exercise", "mem-holes", "--answer", "101,1104,313,-"}, true},
		{[]string{"mem", "--exercise", "mem-holes", "--answer", "101,1104,313,0"}, false},
		{[]string{"paging", "--exercise", "paging-classic", "--answer", "15"}, true},
		{[]string{"paging", "--exercise", "paging-classic", "--policy", "lru", "--answer", "12"}, true},
		{[]string{"banker", "--exercise", "banker-classic", "--answer", "granted, waits, DENIED"}, true},
		{[]string{"deadlock", "--exercise", "deadlock-seven", "--answer", "G,E,D"}, true},
		{[]string{"deadlock", "--exercise", "deadlock-seven", "--answer", "G,E,D,B"}, false},
		{[]string{"deadlock", "--exercise", "deadlock-seven", "--answer", "none"}, false},
	} {
		code, out, stderr := runSim(t, "", c.args...)
		if code != 0 || strings.HasPrefix(out, "right") != c.right || strings.HasPrefix(out, "wrong") == c.right {
			t.Errorf("%v: %d %s %s", c.args, code, out, stderr)
		}

		_, out, _ = runSim(t, "", append(append([]string{}, c.args...), "--json")...)
		if strings.Contains(out, `"correct":true`) != c.right {
			t.Errorf("%v: %s", c.args, out)
		}
	}

	// Any safe sequence is right, since they are not unique.
	for answer, right := range map[string]string{
		"P1,P3,P4,P2,P0": "true",
		"P1,P3,P4,P0,P2": "true",
		"P0,P1,P2,P3,P4": "false",
		"unsafe":         "false",
	} {
		if _, out, _ := runSim(t, textbookBankerTrace, "banker", "--trace", "-",
			"--answer", answer, "--json"); !strings.Contains(out, `"correct":`+right) {
			t.Errorf("%s: %s", answer, out)
		}
	}
}

// The question names every setting that the answer depends on.
func TestSimQuizNamesAllSettings(t *testing.T) {
	for args, want := range map[string]string{
		"--discipline rr":       "rr, quantum 1.",
		"--discipline fcfs":     "fcfs.",
		"--discipline priority": "priority, higher number first.",
		"--discipline priority --lower-first --preemptive --aging 5": "priority, lower number first, " +
			"preemptive, aging every 5.",
		"--discipline mlfq --quantum 2 --boost 20 --switch-cost 1": "mlfq, quantum 2, levels 3, " +
			"allotment 2, boost every 20, switch cost 1.",
		"--discipline cfs":           "cfs, latency 48, granularity 6.",
		"--discipline sjf --predict": "sjf, bursts predicted.",
	} {
		_, out, stderr := runSim(t, "P1 0 3\n", append([]string{"sched", "--trace", "-", "--quiz"},
			strings.Fields(args)...)...)
		if !strings.Contains(out, "Discipline "+want) {
			t.Errorf("%s: %s%s", args, out, stderr)
		}
	}
}
