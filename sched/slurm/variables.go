package slurm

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
