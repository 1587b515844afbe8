package slurm

import (
	"fmt"
	"slices"
)

// Variables of Slurm that more than one package names.
const (
	IndexVariable     = "SLURM_ARRAY_TASK_ID"
	SubmitDirVariable = "SLURM_SUBMIT_DIR"
)

// JobVariables has the variables that every job script gets.
var JobVariables = []string{
	"SLURM_JOB_ID", "SLURM_JOBID", "SLURM_JOB_NAME", SubmitDirVariable,
	"SLURM_CPUS_PER_TASK", "SLURM_CPUS_ON_NODE", "SLURM_JOB_CPUS_PER_NODE",
}

// ArrayVariables has the further variables of a job script in an array.
var ArrayVariables = []string{
	"SLURM_ARRAY_JOB_ID", IndexVariable,
	"SLURM_ARRAY_TASK_COUNT", "SLURM_ARRAY_TASK_MIN", "SLURM_ARRAY_TASK_MAX", "SLURM_ARRAY_TASK_STEP",
}

// DescribeArray returns, as NAME=VALUE, the variables that tell a job script of its whole array, which has at least one
// index. The step of an uneven list is 1.
func DescribeArray(indexes []uint64) []string {
	sorted := slices.Sorted(slices.Values(indexes))
	step := uint64(1)
	if len(sorted) > 1 {
		step = sorted[1] - sorted[0]
	}
	for i := 2; i < len(sorted); i++ {
		if sorted[i]-sorted[i-1] != step {
			step = 1
		}
	}

	return []string{
		fmt.Sprint("SLURM_ARRAY_TASK_COUNT=", len(sorted)),
		fmt.Sprint("SLURM_ARRAY_TASK_MIN=", sorted[0]),
		fmt.Sprint("SLURM_ARRAY_TASK_MAX=", sorted[len(sorted)-1]),
		fmt.Sprint("SLURM_ARRAY_TASK_STEP=", step),
	}
}
