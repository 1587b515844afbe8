package control

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"regexp"
	"slices"

	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/slurm"
)

// LogMode says how a task treats TaskAsk.Log and TaskAsk.ErrorLog. With the zero value, it appends to them.
type LogMode struct {
	// Patterns gives both names the symbols of sbatch: %j, %A, %a, %x, %u and %N. A percent sign is written as %%.
	Patterns bool `json:"patterns,omitempty"`

	// Each attempt empties the file first, unless the tasks of an Array share it.
	EmptyLog      bool `json:"empty_log,omitempty"`
	EmptyErrorLog bool `json:"empty_error_log,omitempty"`

	// The stream goes nowhere, and does not count against TaskAsk.Output.
	DiscardOutput bool `json:"discard_output,omitempty"`
	DiscardErrors bool `json:"discard_errors,omitempty"`
}

// jobName returns the name of a task in %x and SLURM_JOB_NAME: its label, or else the name of its program.
func jobName(req TaskAsk) string {
	name := req.Name
	if name == "" && len(req.Command) > 0 {
		name = req.Command[0]
	}
	return cmp.Or(req.Label, path.Base(cmp.Or(name, "program")))
}

// indexPlaceholder stands for the index in the log of an array.
var indexPlaceholder = regexp.MustCompile(`\{#?\}`)

// setLogs sets the logs of one task of req. spec has its Index, and user is the owner's name. The symbols that remain
// are for plane.Task.LogFiles.
func setLogs(spec *plane.Spec, req TaskAsk, user string) {
	log, isLogShared := logPattern(req, req.Log, user, spec.Index)
	errorLog, isErrorLogShared := logPattern(req, req.ErrorLog, user, spec.Index)

	spec.LogMode = plane.LogMode(req.LogMode)
	spec.LogMode.EmptyLog = req.LogMode.EmptyLog && !isLogShared
	spec.LogMode.EmptyErrorLog = req.LogMode.EmptyErrorLog && !isErrorLogShared

	// Plain names need no new level.
	spec.LogMode.Patterns = log.Has() || errorLog.Has()
	if spec.LogMode.Patterns {
		spec.Log = string(log)
		spec.ErrorLog = string(errorLog)
	} else {
		spec.Log = log.Text()
		spec.ErrorLog = errorLog.Text()
	}
}

// setOutDir is like setLogs, for the directory of the task's files.
func setOutDir(spec *plane.Spec, req TaskAsk, user string) {
	if !req.OutPatterns {
		return
	}

	req.LogMode.Patterns = true
	dir, _ := logPattern(req, req.Out, user, spec.Index)
	spec.OutPattern = dir.Has()
	spec.Out = dir.Text()
	if spec.OutPattern {
		spec.Out = string(dir)
	}
}

// logPattern fills in the symbols of a log's name that req determines. It also reports whether the tasks of an array
// share the file. An array of one task does, because it may repeat a part of a larger one.
func logPattern(req TaskAsk, name, user string, index uint64) (p slurm.Pattern, isShared bool) {
	p = slurm.Pattern(name)
	if !req.LogMode.Patterns {
		p = slurm.Quote(name)
	}
	p = p.WithSymbol(slurm.StepID, slurm.JobID)

	if req.Array == nil {
		p = p.WithSymbol(slurm.ArrayID, slurm.JobID).WithNumber(slurm.Index, slurm.NoIndex)
	} else {
		p = slurm.Pattern(indexPlaceholder.ReplaceAllLiteralString(string(p), "%a"))
		isShared = !p.Has(slurm.JobID, slurm.Index)
		p = p.WithNumber(slurm.Index, index)
	}
	return p.WithText(slurm.JobName, jobName(req)).WithText(slurm.User, user), isShared
}

// checkCPUsFit refuses a request with TaskAsk.MustFit if no member has so many CPUs for tasks.
func (s *taskSubmitter) checkCPUsFit(ctx context.Context, req TaskAsk) error {
	if !req.MustFit {
		return nil
	}

	unfit := s.newUnfitTasks(ctx)
	unfit.add(&plane.Submit{Tasks: []plane.Spec{{CPUs: req.CPUs}}}, false, s.runtimes.reports(ctx))
	if unfit.count == 0 {
		return nil
	}
	return fault.Advise(fault.New("task submit", fault.Invalid,
		"the job's tasks need %d CPUs together, and no member has so many", req.CPUs),
		"run it on fewer CPUs with --cpus N")
}

// addSlurmVariables gives the tasks of req those variables of Slurm that never change. The others are set for each
// attempt, by package launch.
func addSlurmVariables(tasks []plane.Spec, req TaskAsk) {
	var shared []string
	if req.Slurm {
		shared = []string{"SLURM_JOB_NAME=" + jobName(req)}
	}
	if req.Array != nil {
		numbers, _ := req.Array.Numbers() // they have yielded the tasks
		shared = append(shared, slurm.DescribeArray(numbers, req.Array.List)...)
	}

	for i := range tasks {
		spec := &tasks[i]
		spec.Env = slices.Concat(shared, spec.Env) // of two values of a variable, the later counts
		if req.Array != nil {
			spec.Env = append(spec.Env, fmt.Sprint(slurm.IndexVariable, "=", spec.Index))
		}
	}
}
