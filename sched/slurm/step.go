package slurm

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"dfs/sched/gpu"
)

// Step is a call of srun that starts one task.
type Step struct {
	Job // the options that srun shares with sbatch: Name, CPUs, Time, Dir, Append, GPUs and the counts of tasks

	Command []string
	Label   bool // each line of output begins with the number of the task
	Quiet   bool

	stdin, stdout, stderr string // the values of --input, --output and --error
	export                string
	jobID                 string

	exact, exclusive, overlap, overcommit bool

	asksForGPUs    bool // an option gives their number, which may be 0
	jobGPUsPerTask gpu.Request
}

// stepRules has the options of srun that dfs knows. It ignores only those that choose resources within the job, or
// report on the step.
var stepRules = map[string]rule[Step]{
	"chdir":           asInJob("chdir"),
	"cpus-per-task":   asInJob("cpus-per-task"),
	"job-name":        asInJob("job-name"),
	"nodelist":        asInJob("nodelist"),
	"nodes":           asInJob("nodes"),
	"ntasks":          asInJob("ntasks"),
	"ntasks-per-node": asInJob("ntasks-per-node"),
	"open-mode":       asInJob("open-mode"),
	"tasks-per-node":  asInJob("tasks-per-node"),
	"time":            asInJob("time"),

	"error":  {set: func(s *Step, v string) error { return setText(&s.stderr, v) }},
	"export": {set: func(s *Step, v string) error { return setText(&s.export, v) }},
	"input":  {set: func(s *Step, v string) error { return setText(&s.stdin, v) }},
	"jobid":  {set: func(s *Step, v string) error { return setText(&s.jobID, v) }},
	"output": {set: func(s *Step, v string) error { return setText(&s.stdout, v) }},

	"exact":      {isSwitch: true, set: func(s *Step, _ string) error { s.exact = true; return nil }},
	"exclusive":  {isSwitch: true, set: func(s *Step, _ string) error { s.exclusive = true; return nil }},
	"label":      {isSwitch: true, set: func(s *Step, _ string) error { s.Label = true; return nil }},
	"overcommit": {isSwitch: true, set: func(s *Step, _ string) error { s.overcommit = true; return nil }},
	"overlap":    {isSwitch: true, set: func(s *Step, _ string) error { s.overlap = true; return nil }},
	"quiet":      {isSwitch: true, set: func(s *Step, _ string) error { s.Quiet = true; return nil }},

	"cpus-per-gpu":  asInJob("cpus-per-gpu"),
	"gpus":          gpuRule("gpus"),
	"gpus-per-node": gpuRule("gpus-per-node"),
	"gpus-per-task": gpuRule("gpus-per-task"),
	"gres":          gpuRule("gres"),

	"account":          {},
	"comment":          {},
	"constraint":       {},
	"cpu-bind":         {},
	"cpu-freq":         {},
	"cpu_bind":         {},
	"distribution":     {},
	"gpu-bind":         {},
	"gres-flags":       {},
	"hint":             {},
	"kill-on-bad-exit": {isSwitch: true, takesSuffix: true},
	"mem":              {},
	"mem-bind":         {},
	"mem-per-cpu":      {},
	"mem-per-gpu":      {},
	"mem_bind":         {},
	"mpi":              {},
	"ntasks-per-core":  {},
	"oversubscribe":    {isSwitch: true},
	"partition":        {},
	"threads-per-core": {},
	"unbuffered":       {isSwitch: true},
	"verbose":          {isSwitch: true},
	"wait":             {},
}

var stepNamesByLetter = map[byte]string{
	'A': "account", 'C': "constraint", 'c': "cpus-per-task", 'D': "chdir", 'e': "error", 'G': "gpus",
	'i': "input", 'J': "job-name", 'K': "kill-on-bad-exit", 'l': "label", 'm': "distribution", 'N': "nodes",
	'n': "ntasks", 'O': "overcommit", 'o': "output", 'p': "partition", 'Q': "quiet", 's': "oversubscribe",
	't': "time", 'u': "unbuffered", 'v': "verbose", 'W': "wait", 'w': "nodelist",
}

// stepVariables lists the variables that stand for options of srun. Later entries, and then the arguments, overrule
// earlier ones.
var stepVariables = []struct{ variable, option string }{
	{"SLURM_CPUS_PER_GPU", "cpus-per-gpu"},
	{"SLURM_EXACT", "exact"},
	{"SLURM_EXPORT_ENV", "export"},
	{"SLURM_NTASKS", "ntasks"},
	{"SLURM_OVERLAP", "overlap"},
	{"SRUN_CPUS_PER_TASK", "cpus-per-task"},
	{"SRUN_EXPORT_ENV", "export"},
}

// asInJob returns the rule for an option that srun reads as sbatch does.
func asInJob(name string) rule[Step] {
	return rule[Step]{set: func(s *Step, value string) error { return rules[name].set(&s.Job, value) }}
}

// ParseStep reads the arguments of srun, in a job with these variables and this number of CPUs. An error means that dfs
// cannot run the step as Slurm would.
func ParseStep(args []string, getenv func(string) string, jobCPUs int) (*Step, error) {
	s := &Step{export: "ALL"}
	s.jobGPUsPerTask, _ = gpu.ParseRequest(getenv("SLURM_GPUS_PER_TASK")) // zero if it is not set
	for _, v := range stepVariables {
		if value := getenv(v.variable); value != "" {
			if err := stepRules[v.option].set(s, value); err != nil {
				return nil, fmt.Errorf("%s=%s: %w", v.variable, value, err)
			}
		}
	}

	for len(args) > 0 && isOption(args[0]) {
		if args[0] == "--" {
			args = args[1:]
			break
		}

		name, value, rest, err := readOption(args, stepRules, stepNamesByLetter)
		if err != nil {
			return nil, err
		}
		if set := stepRules[name].set; set != nil {
			if err := set(s, value); err != nil {
				return nil, fmt.Errorf("--%s=%s: %w", name, value, err)
			}
		}
		args = rest
	}

	s.Command = args
	if err := s.check(getenv, jobCPUs); err != nil {
		return nil, err
	}
	return s, nil
}

// check returns an error unless s is one task of the job that calls it.
func (s *Step) check(getenv func(string) string, jobCPUs int) error {
	// Without a number of tasks, Slurm starts as many as the job's CPUs allow for the step's --cpus-per-task.
	tasks := cmp.Or(s.Tasks, s.TasksPerNode)
	if tasks == 0 && s.CPUs > 0 {
		if getenv(exclusiveVariable) != "" {
			return errors.New("in a job with --exclusive, this step fills the node with tasks; " +
				"use srun -n 1 to run it once")
		}
		tasks = uint64(jobCPUs) / s.CPUs
	}

	switch {
	case tasks > 1:
		return fmt.Errorf("this step has %d tasks, and dfs runs only steps of one task; "+
			"use srun -n 1 to run it once, or mpirun for an MPI program", tasks)
	case s.Node != "" && s.Node != getenv("SLURMD_NODENAME"):
		return fmt.Errorf("a step runs on the node of its job, not on %s", s.Node)
	case s.jobID != "" && s.jobID != getenv("SLURM_JOB_ID"):
		return fmt.Errorf("a step runs in the job that calls it, not in job %s", s.jobID)
	case s.exclusive && s.overlap:
		return errors.New("--exclusive and --overlap exclude each other")
	case len(s.Command) == 0:
		return errors.New("no command given")
	}
	return nil
}

// CPUCount returns how many of the job's CPUs a step with so many cards gets. As in Slurm, the default is all of them.
// A step that asks for more gets all too, because a job may be submitted with fewer CPUs than its script names.
func (s *Step) CPUCount(jobCPUs, cards int) int {
	if !s.isExact() {
		return jobCPUs
	}
	return min(cmp.Or(int(s.CPUs), int(s.CPUsPerGPU)*cards, 1), jobCPUs)
}

func (s *Step) isExact() bool { return s.exact || s.exclusive || s.CPUs > 0 || s.CPUsPerGPU > 0 }

// SharesCPUs reports whether the step neither waits for its CPUs nor keeps other steps from them.
func (s *Step) SharesCPUs() bool { return s.overlap || (s.overcommit && s.isExact()) }

// SharesCards is like SharesCPUs, for GPUs.
func (s *Step) SharesCards() bool { return s.overlap }

// Variables returns the environment of the step with this number, which has cpus CPUs. caller is the environment of
// srun. Both have the form NAME=VALUE; of two values of a variable, the later counts.
func (s *Step) Variables(caller []string, id, cpus int) []string {
	env := append(exportedVariables(caller, s.export),
		fmt.Sprint("SLURM_STEP_ID=", id),
		fmt.Sprint("SLURM_STEPID=", id),
		fmt.Sprint("SLURM_CPUS_ON_NODE=", cpus),
		"SLURM_NTASKS=1",
		"SLURM_NPROCS=1",
		"SLURM_TASKS_PER_NODE=1",
		"SLURM_STEP_NUM_TASKS=1",
		"SLURM_STEP_TASKS_PER_NODE=1",
		"SLURM_STEP_NUM_NODES=1",
	)
	for _, v := range caller {
		if node, ok := strings.CutPrefix(v, "SLURMD_NODENAME="); ok {
			env = append(env, "SLURM_STEP_NODELIST="+node)
		}
	}

	if s.CPUs > 0 {
		env = append(env, fmt.Sprint("SLURM_CPUS_PER_TASK=", cpus))
	}
	if s.Name != "" {
		env = append(env, "SLURM_JOB_NAME="+s.Name)
	}
	return env
}
