package planecmd

import (
	"strings"
	"testing"

	"dfs/sched/control"
)

func TestSlurmWarning(t *testing.T) {
	for script, want := range map[string]string{
		"#!/bin/sh\n\n#SBATCH --mem=1G -t10 # -w a\n":   "dfsctl run --memory for --mem, --timeout for -t",
		"\ufeff#SBATCH\t--array 1-4\r\n#SBATCH --array": "dfsctl run --array",
		"#SBATCH --job-name=a":                          "lists the flags of a task",
		"##SBATCH --mem=1G\n# SBATCH --mem=1G":          "",
		"cat >job <<END\n#SBATCH --mem=1G\nEND":         "",
	} {
		got := slurmWarning(&control.TaskAsk{Name: "job.sh", Program: []byte(script)})
		if !strings.HasSuffix(got, want) || (got == "") != (want == "") {
			t.Errorf("%q: got %q, want %q", script, got, want)
		}
	}
}
