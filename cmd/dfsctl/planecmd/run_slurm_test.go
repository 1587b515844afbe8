package planecmd

import (
	"os"
	"slices"
	"strings"
	"testing"

	"dfs/sched/control"
)

func TestSbatchLinesGetWarningWithEquivalentFlags(t *testing.T) {
	for script, want := range map[string]string{
		"#!/bin/sh\n\n#SBATCH --mem=1G -t10 # -w a\n":   "dfsctl run --memory for --mem, --timeout for -t",
		"\ufeff#SBATCH\t--array 1-4\r\n#SBATCH --array": "dfsctl run --array",
		"#SBATCH --partition=a":                         "lists the flags of a task",
		"#SBATCH --nice=5 --mem-per-cpu=1G":             "lists the flags of a task",
		"##SBATCH --mem=1G\n# SBATCH --mem=1G":          "",
		"cat >job <<END\n#SBATCH --mem=1G\nEND":         "",
	} {
		got := adaptSlurmScript(&control.TaskAsk{Name: "job.sh", Program: []byte(script)})
		if !strings.HasSuffix(got, want) || (got == "") != (want == "") {
			t.Errorf("%q: got %q, want %q", script, got, want)
		}
	}
}

func TestSlurmScriptGetsTheVariablesOfItsFlags(t *testing.T) {
	const script = "#SBATCH -c 2\n# $SLURM_NOTE\necho $SLURM_JOB_ID ${SLURM_ARRAY_TASK_ID}_$SLURM_CPUS_PER_TASK\n" +
		"cd $SLURM_SUBMIT_DIR/$SLURM_JOB_ID\n"
	t.Chdir(t.TempDir())
	if err := os.WriteFile("job", []byte(script), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, line := range []string{
		"./job", "bash job", "/bin/bash -o pipefail job", "python3 -u job", "timeout 1h ./job",
		"env A=1 nice /bin/sh job",
	} {
		req := control.TaskAsk{
			Command: strings.Fields(line),
			CPUs:    2,
			Array:   &control.Array{},
			Env:     []string{"SLURM_SUBMIT_DIR=."},
		}

		warning := adaptSlurmScript(&req)

		if !req.Array.Slurm || !slices.Contains(req.Env, "SLURM_CPUS_PER_TASK=2") ||
			!strings.HasSuffix(warning, "does not get: SLURM_JOB_ID") {
			t.Errorf("%s: %+v, %q: %s", line, req.Array, req.Env, warning)
		}
	}

	warning := adaptSlurmScript(&control.TaskAsk{Program: []byte(script)})
	if !strings.Contains(warning, "SLURM_ARRAY_TASK_ID (needs --array), SLURM_CPUS_PER_TASK (needs --cpus)") {
		t.Errorf("without flags: %s", warning)
	}
	if warning := adaptSlurmScript(&control.TaskAsk{Command: []string{"cat", "job"}}); warning != "" {
		t.Errorf("for a mere argument: %s", warning)
	}
}

// With sbatch --array on the command line, such a script has its number too.
func TestSlurmScriptWithLateLinesGetsItsVariables(t *testing.T) {
	req := control.TaskAsk{Program: []byte("set -e\n#SBATCH -a 1-2\n"), CPUs: 2, Array: &control.Array{}}

	adaptSlurmScript(&req)

	if !req.Array.Slurm || !slices.Contains(req.Env, "SLURM_CPUS_PER_TASK=2") {
		t.Errorf("%+v, %q", req.Array, req.Env)
	}
}
