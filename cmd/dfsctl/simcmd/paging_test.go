package simcmd

import (
	"strings"
	"testing"

	"dfs/cmd/internal/cli"
)

func TestSimPagingJSONHasFaultsAndEvictions(t *testing.T) {
	doc := runSimJSON(t, "7 0 1 2 0 3\n0 4w", "paging", "--policy", "lru", "--frames", "3")
	expectJSON(t, "faults", doc["faults"], "6")
	expectJSON(t, "hits", doc["hits"], "2")

	var evicted []any
	for _, s := range doc["steps"].([]any) {
		evicted = append(evicted, s.(map[string]any)["evicted"])
	}
	expectJSON(t, "evicted", evicted, "[null,null,null,7,null,1,null,2]")

	for _, policy := range []string{"fifo", "clock", "opt", "lfu", "second-chance"} {
		runSimJSON(t, "1 2 3 1 2 4", "paging", "--policy", policy, "--frames", "2", "--curve", "4")
	}
	if code, _, stderr := runSim(t, "", "paging", "--exercise", "paging-classic",
		"--policy", "working-set"); code != 0 {
		t.Error(code, stderr)
	}

	doc = runSimJSON(t, "1 2 1 3 1", "paging", "--policy", "working-set", "--window", "2")
	expectJSON(t, "working set", doc["faults"], "3")

	for _, args := range [][]string{
		{"--policy", "best"},
		{"--frames", "0"},
		{"--window", "3"},
		{"--policy", "working-set", "--frames", "3"},
		{"--fault-time", "NaN"},
	} {
		if code, _, stderr := runSim(t, "1 2",
			append([]string{"paging", "--trace", "-"}, args...)...); code != cli.Usage {
			t.Errorf("%v: exit code %d, %s", args, code, stderr)
		}
	}
}

func TestSimPagingTranslatesAddressesThroughTLB(t *testing.T) {
	args := []string{"paging", "--policy", "lru", "--frames", "2", "--page-bytes", "4", "--tlb", "1"}
	doc := runSimJSON(t, "0 3w 4 13 1", args...)

	var addresses []any
	for _, s := range doc["steps"].([]any) {
		addresses = append(addresses, s.(map[string]any)["physical"])
	}
	expectJSON(t, "physical", addresses, "[0,3,4,1,5]")
	expectJSON(t, "the rest", []any{doc["faults"], doc["tlb_hits"], doc["write_backs"], doc["page_tables"]},
		"[4,1,1,1]")

	_, out, _ := runSim(t, "0 3w 4 13 1", append(args, "--trace", "-", "--gantt")...)
	if !strings.HasPrefix(out, "ADDRESS") || !strings.Contains(out, "TLB: 1 hit of 5") {
		t.Error(out)
	}

	for _, bad := range [][]string{
		{"--tlb", "2"},
		{"--levels", "4"},
		{"--page-bytes", "3"},
		{"--page-bytes", "4", "--levels", "1"},
		{"--page-bytes", "4", "--levels", "x"},
		{"--page-bytes", "4", "--tlb",
			"-1"},
	} {
		if code, _, stderr := runSim(t, "0 3 13",
			append([]string{"paging", "--trace", "-"}, bad...)...); code != cli.Usage {
			t.Errorf("%v: %d %s", bad, code, stderr)
		}
	}
}
