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

func TestLogNameWarning(t *testing.T) {
	for _, c := range []struct {
		name    string
		isArray bool
		want    string
	}{
		{"slurm-%A_%a.out", true, "%A stays text"},
		{"%4j.out", false, "%4j stays text"},
		{"{}.log", false, "a placeholder stays text"},
		{"{.}.log", true, "a placeholder stays text"},
		{"{}-{#}.log", true, ""},
		{"100%.log", false, ""},
	} {
		if got := logNameWarning(c.name, c.isArray); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
