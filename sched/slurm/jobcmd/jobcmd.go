// Package jobcmd implements the commands of Slurm that a job script calls: srun, and scontrol show hostnames. sbatch
// and salloc only abort the job. On Linux, every binary that imports this package can act as these commands.
//
// The commands run as processes of the job. They need no namespaces and no server, only the files that Job names.
package jobcmd

import (
	"fmt"
	"os"

	"dfs/net/shell"
	"dfs/sched/gpu"
)

// entry is the first argument of a binary that acts as a command. The fields of Job, the name of the command and its
// arguments follow. Keep that order: after an update, a running sidecar starts the new binary.
const entry = "@slurm"

// Job is an attempt of a job script. Its paths are those that the script sees.
type Job struct {
	CPUs      int
	Cards     *gpu.Set // nil: the machine offers no GPUs to the job, so steps leave CUDA's variables alone
	StateDir  string   // a directory on a local file system, which the first step creates
	AbortFile string   // a line in this file makes the runner kill the attempt, and report that line
}

// Script returns the executable file for the command with this name. It starts binary, which must import this package.
func (j Job) Script(binary, name string) []byte {
	const text = `#!%[1]s
[ -x %[2]s ] && exec %[2]s %[3]s %[4]d %[8]s %[5]s %[6]s %[7]s "$@"
echo "%[7]s: tasks cannot execute the file of dfsplane; was it moved, or is its mode too strict?" >>%[6]s || exit 1
while :; do command -p sleep 60; done
`
	interpreter := "/bin/sh"
	if _, err := os.Stat("/bin/bash"); err == nil {
		interpreter = "/bin/bash -p" // dash would drop exported functions; -p keeps bash from running them, or BASH_ENV
	}
	cards := "-"
	if j.Cards != nil {
		cards = fmt.Sprint(uint64(*j.Cards))
	}
	return fmt.Appendf(nil, text, interpreter, shell.Quote(binary), entry, j.CPUs, shell.Quote(j.StateDir),
		shell.Quote(j.AbortFile), name, cards)
}
