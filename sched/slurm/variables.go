package slurm

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"dfs/sched/gpu"
)

// Variables of Slurm that more than one package names.
const (
	IndexVariable     = "SLURM_ARRAY_TASK_ID"
	SubmitDirVariable = "SLURM_SUBMIT_DIR"
)

// exclusiveVariable tells srun that the job has asked for all CPUs of its node.
const exclusiveVariable = "DFS_SLURM_EXCLUSIVE"

var (
	firstStep         = regexp.MustCompile(`:0*(\d+)`)
	planeDistribution = regexp.MustCompile(`(?i)^plane=(\d+)`)
	memoryBindingList = regexp.MustCompile(`(map|mask)_mem[:=]((?:\d[\w*]*,?)+)`)
)

// DescribeArray returns, as NAME=VALUE, the variables that tell a task of its whole array, which has at least one
// index. list is the array as it was written. As in Slurm, the step is the first one in that text, or else 1.
func DescribeArray(indexes []uint64, list string) []string {
	step := "1"
	if match := firstStep.FindStringSubmatch(list); match != nil {
		step = match[1]
	}

	return []string{
		fmt.Sprint("SLURM_ARRAY_TASK_COUNT=", len(indexes)),
		fmt.Sprint("SLURM_ARRAY_TASK_MIN=", slices.Min(indexes)),
		fmt.Sprint("SLURM_ARRAY_TASK_MAX=", slices.Max(indexes)),
		"SLURM_ARRAY_TASK_STEP=" + step,
	}
}

// variablesByOption has the variables that repeat the value of an option.
var variablesByOption = map[string]string{
	"account":           "SLURM_JOB_ACCOUNT",
	"clusters":          "SLURM_CLUSTER_NAME",
	"cpus-per-gpu":      "SLURM_CPUS_PER_GPU",
	"dependency":        "SLURM_JOB_DEPENDENCY",
	"export":            "SLURM_EXPORT_ENV",
	"gpus":              "SLURM_GPUS",
	"gpus-per-node":     "SLURM_GPUS_PER_NODE",
	"gpus-per-task":     "SLURM_GPUS_PER_TASK",
	"ntasks-per-core":   "SLURM_NTASKS_PER_CORE",
	"ntasks-per-node":   "SLURM_NTASKS_PER_NODE",
	"ntasks-per-socket": "SLURM_NTASKS_PER_SOCKET",
	"partition":         "SLURM_JOB_PARTITION",
	"profile":           "SLURM_PROFILE",
	"qos":               "SLURM_JOB_QOS",
	"reservation":       "SLURM_JOB_RESERVATION",
	"tasks-per-node":    "SLURM_NTASKS_PER_NODE",
	"threads-per-core":  "SLURM_THREADS_PER_CORE",
}

// Variables returns, as NAME=VALUE, the variables that follow from the options of s. job is the result of s.Job.
func (s *Script) Variables(job Job) (variables []string) {
	values := map[string]string{}
	for _, o := range s.options {
		switch o.name {
		case "partition", "clusters": // of several, Slurm names the one that it has chosen
			values[variablesByOption[o.name]], _, _ = strings.Cut(o.value, ",")
		case "distribution":
			values["SLURM_DISTRIBUTION"] = o.value
			if match := planeDistribution.FindStringSubmatch(o.value); match != nil {
				values["SLURM_DISTRIBUTION"] = "plane"
				values["SLURM_DIST_PLANESIZE"] = match[1]
			}
		case "exclusive": // for srun; with a value, the job does not get all CPUs of its node
			if o.value == "" {
				values[exclusiveVariable] = "1"
			}
		case "mem-bind":
			maps.Copy(values, memoryBindingVariables(o.value))
		case "overcommit":
			values["SLURM_OVERCOMMIT"] = "1"
		default:
			if name, ok := variablesByOption[o.name]; ok {
				values[name] = o.value
			}
		}
	}

	if tasks := cmp.Or(job.Tasks, job.TasksPerNode); tasks > 0 {
		values["SLURM_NTASKS"] = fmt.Sprint(tasks)
		values["SLURM_NPROCS"] = fmt.Sprint(tasks)
		values["SLURM_TASKS_PER_NODE"] = fmt.Sprint(max(tasks, job.TasksPerNode))
	}
	if job.MemoryPerGPU > 0 {
		values["SLURM_MEM_PER_GPU"] = fmt.Sprint(job.MemoryPerGPU >> 20)
	}
	if job.PerCPU {
		values["SLURM_MEM_PER_CPU"] = fmt.Sprint(job.Memory >> 20)
	}

	for _, name := range slices.Sorted(maps.Keys(values)) {
		variables = append(variables, name+"="+values[name])
	}
	return variables
}

// memoryBindingVariables returns the variables that describe the value of --mem-bind.
func memoryBindingVariables(option string) map[string]string {
	values := map[string]string{
		"SBATCH_MEM_BIND":         option,
		"SBATCH_MEM_BIND_LIST":    "",
		"SBATCH_MEM_BIND_TYPE":    "",
		"SBATCH_MEM_BIND_VERBOSE": "quiet",
	}
	if match := memoryBindingList.FindStringSubmatch(option); match != nil {
		values["SBATCH_MEM_BIND_TYPE"] = match[1] + "_mem:"
		values["SBATCH_MEM_BIND_LIST"] = strings.TrimSuffix(match[2], ",")
	}

	for word := range strings.SplitSeq(option, ",") {
		switch word {
		case "v", "verbose":
			values["SBATCH_MEM_BIND_VERBOSE"] = "verbose"
		case "p", "prefer":
			values["SBATCH_MEM_BIND_PREFER"] = "prefer"
		case "no", "none":
			values["SBATCH_MEM_BIND_TYPE"] = "none"
		case "rank", "local":
			values["SBATCH_MEM_BIND_TYPE"] = word
		}
	}
	return values
}

// Attempt has the facts about a job that are unknown at its submission, or that a retry may change.
type Attempt struct {
	JobID      uint64
	Node       string
	SubmitHost string
	CPUs       uint64
	Memory     int64 // bytes; 0: the job has not asked for a size per node
	Restarts   uint64
	Cards      gpu.Set
}

// Variables returns the variables of a job on one node, as NAME=VALUE. Those of Script.Variables overrule them.
func (a Attempt) Variables() []string {
	variables := []string{
		fmt.Sprint("SLURM_JOB_ID=", a.JobID),
		fmt.Sprint("SLURM_JOBID=", a.JobID),
		fmt.Sprint("SLURM_CPUS_PER_TASK=", a.CPUs),
		fmt.Sprint("SLURM_CPUS_ON_NODE=", a.CPUs),
		fmt.Sprint("SLURM_JOB_CPUS_PER_NODE=", a.CPUs),
		"SLURM_SUBMIT_HOST=" + a.SubmitHost,
		"SLURM_JOB_NODELIST=" + a.Node,
		"SLURM_NODELIST=" + a.Node,
		"SLURMD_NODENAME=" + a.Node,
		"SLURM_TOPOLOGY_ADDR=" + a.Node,
		"SLURM_TOPOLOGY_ADDR_PATTERN=node",
		"SLURM_NODE_ALIASES=(null)",
		"SLURM_CLUSTER_NAME=dfs",
		"SLURM_JOB_PARTITION=dfs",
		"SLURM_JOB_NUM_NODES=1",
		"SLURM_NNODES=1",
		"SLURM_TASKS_PER_NODE=1",
		"SLURM_NODEID=0",
		"SLURM_PROCID=0",
		"SLURM_LOCALID=0",
		"SLURM_GTIDS=0",
		"SLURM_PRIO_PROCESS=0",
	}
	if a.Memory > 0 {
		variables = append(variables, fmt.Sprint("SLURM_MEM_PER_NODE=", a.Memory>>20))
	}
	if a.Restarts > 0 {
		variables = append(variables, fmt.Sprint("SLURM_RESTART_COUNT=", a.Restarts))
	}
	return append(variables, cardVariables("SLURM_JOB_GPUS", a.Cards)...)
}
