package slurm

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Job has the values of a script's options. A field is zero if its option is missing.
type Job struct {
	Name      string
	Array     string        // the indexes, such as "1-9:2%4"; not checked
	CPUs      uint64        // of each task
	Memory    int64         // bytes
	PerCPU    bool          // Memory is that of each CPU
	Time      time.Duration // 0: no limit
	Dir       string
	Node      string
	AfterOK   []string // ids of jobs
	AfterAny  []string
	NoRequeue bool

	Tasks, TasksPerNode uint64
	GPUOptions

	Export []string // NAME or NAME=VALUE

	ExportsOnlyList bool // it has --export without ALL

	Output, Error Pattern
	Append        bool // an attempt does not empty these files

	Ignored []string // options that have no effect, such as "--partition"
}

// TaskCount returns the number of tasks for which the job reserves CPUs.
func (j *Job) TaskCount() uint64 { return cmp.Or(j.Tasks, j.TasksPerNode, 1) }

// Job returns the job that s asks for. An error is of the type Errors.
func (s *Script) Job() (Job, error) {
	var job Job
	refusals := slices.Clone(s.malformed)
	for _, o := range s.options {
		set := rules[o.name].set
		if set == nil {
			job.ignore("--" + o.name)
		} else if err := set(&job, o.value); err != nil {
			refusals = append(refusals, &Error{o.line, err.Error()})
		}
	}

	if option, err := job.completeGPUs(); err != nil {
		line, _ := s.Find(option)
		refusals = append(refusals, &Error{line, err.Error()})
	}
	if line, _ := s.Find("ntasks"); job.TasksPerNode > 0 && job.Tasks > job.TasksPerNode {
		refusals = append(refusals, &Error{line, "with --ntasks-per-node, these tasks need more than one node"})
	}
	// The signal announces the time limit, and a job may save its results only then.
	if line, ok := s.Find("signal"); ok && job.Time > 0 {
		refusals = append(refusals, &Error{line, "dfs sends no signal before the time limit; --timeout 0 lifts it"})
	}

	if len(refusals) > 0 {
		slices.SortStableFunc(refusals, func(a, b *Error) int { return a.Line.Number - b.Line.Number })
		return Job{}, refusals
	}
	return job, nil
}

func (j *Job) ignore(option string) {
	if !slices.Contains(j.Ignored, option) {
		j.Ignored = append(j.Ignored, option)
	}
}

// rules has the options of sbatch that dfs knows. It ignores only those that choose among machines and queues, or
// report on the job. All others could change the result.
var rules = map[string]rule[Job]{
	"array":         {set: setArray},
	"chdir":         {set: setDir},
	"workdir":       {set: setDir}, // the former name
	"cpus-per-task": {set: func(j *Job, v string) error { return setCount(&j.CPUs, v, "CPUs") }},
	"dependency":    {set: setDependency},
	"error":         {set: func(j *Job, v string) error { return setFile(&j.Error, v) }},
	"export":        {set: setExport},
	"job-name":      {set: func(j *Job, v string) error { return setText(&j.Name, v) }},
	"mem":           {set: func(j *Job, v string) error { return setMemory(j, v, false) }},
	"mem-per-cpu":   {set: func(j *Job, v string) error { return setMemory(j, v, true) }},
	"no-requeue":    {isSwitch: true, set: func(j *Job, _ string) error { j.NoRequeue = true; return nil }},
	"nodelist":      {set: setNode},
	"open-mode":     {set: setOpenMode},
	"output":        {set: func(j *Job, v string) error { return setFile(&j.Output, v) }},
	"requeue":       {isSwitch: true, set: func(j *Job, _ string) error { j.NoRequeue = false; return nil }},
	"time":          {set: setTime},

	"nodes":           {set: accept(`^1(-[1-9]\d*)?$`, errOneNode)}, // a range begins with the least number
	"ntasks":          {set: func(j *Job, v string) error { return setCount(&j.Tasks, v, "tasks") }},
	"ntasks-per-node": {set: setTasksPerNode},
	"tasks-per-node":  {set: setTasksPerNode},

	"cpus-per-gpu":  {set: setCPUsPerGPU},
	"gpus":          {set: func(j *Job, v string) error { return setGPUs(&j.Total, v) }},
	"gpus-per-node": {set: func(j *Job, v string) error { return setGPUs(&j.PerNode, v) }},
	"gpus-per-task": {set: func(j *Job, v string) error { return setGPUs(&j.PerTask, v) }},
	"gres":          {set: setGres},
	"mem-per-gpu":   {set: setMemoryPerGPU},

	"gpus-per-socket": {set: accept(`^0$`, errors.New("dfs does not know sockets; use --gpus"))},
	"ntasks-per-gpu":  {set: accept(`^0$`, errors.New("give the number of tasks with --ntasks"))},

	"account":           {},
	"acctg-freq":        {},
	"clusters":          {},
	"comment":           {},
	"constraint":        {},
	"contiguous":        {isSwitch: true},
	"cores-per-socket":  {},
	"cpu-freq":          {},
	"distribution":      {},
	"exclude":           {},
	"exclusive":         {isSwitch: true},
	"get-user-env":      {isSwitch: true},
	"gpu-bind":          {},
	"gres-flags":        {},
	"hint":              {},
	"mail-type":         {},
	"mail-user":         {},
	"mem-bind":          {},
	"nice":              {isSwitch: true},
	"no-kill":           {isSwitch: true},
	"ntasks-per-core":   {},
	"ntasks-per-socket": {},
	"overcommit":        {isSwitch: true},
	"oversubscribe":     {isSwitch: true},
	"parsable":          {isSwitch: true},
	"partition":         {},
	"prefer":            {},
	"priority":          {},
	"profile":           {},
	"qos":               {},
	"quiet":             {isSwitch: true},
	"reservation":       {},
	"signal":            {},
	"sockets-per-node":  {},
	"switches":          {},
	"threads-per-core":  {},
	"time-min":          {},
	"tmp":               {},
	"verbose":           {isSwitch: true},
	"wait-all-nodes":    {},
	"wckey":             {},
}

var namesByLetter = map[byte]string{
	'A': "account", 'a': "array", 'C': "constraint", 'c': "cpus-per-task", 'D': "chdir", 'd': "dependency",
	'e': "error", 'G': "gpus", 'J': "job-name", 'M': "clusters", 'N': "nodes", 'n': "ntasks", 'o': "output",
	'p': "partition", 'Q': "quiet", 'q': "qos", 's': "oversubscribe", 't': "time", 'v': "verbose", 'w': "nodelist",
	'k': "no-kill", 'm': "distribution", 'O': "overcommit", 'x': "exclude",
}

var errOneNode = errors.New("a job runs on one node")

// accept returns the setter of an option that may only ask for what every task gets.
func accept(pattern string, refusal error) func(*Job, string) error {
	harmless := regexp.MustCompile(pattern)
	return func(_ *Job, value string) error {
		if !harmless.MatchString(value) {
			return refusal
		}
		return nil
	}
}

func setText(field *string, value string) error {
	if value == "" {
		return errors.New("the value is missing")
	}
	*field = value
	return nil
}

func setDir(j *Job, value string) error { return setText(&j.Dir, value) }

// setArray drops brackets, as in "[1-9]%2".
func setArray(j *Job, value string) error {
	return setText(&j.Array, strings.NewReplacer("[", "", "]", "").Replace(value))
}

// shellDirectory matches a path with a directory that only a shell could expand.
var shellDirectory = regexp.MustCompile(`^~.*/|\$[\w{(].*/`)

func setFile(field *Pattern, value string) error {
	if shellDirectory.MatchString(value) { // the task would create a directory of that name
		return errors.New("~ and variables are not expanded in #SBATCH lines; write the path itself")
	}
	if err := Pattern(value).Check(); err != nil {
		return err
	}
	return setText((*string)(field), value)
}

func setOpenMode(j *Job, value string) error {
	j.Append = strings.EqualFold(value, "append")
	if !j.Append && !strings.EqualFold(value, "truncate") {
		return errors.New("write append or truncate")
	}
	return nil
}

func setNode(j *Job, value string) error {
	if strings.ContainsAny(value, ",[/ ") {
		return errors.New("name one node")
	}
	return setText(&j.Node, value)
}

func setCount(field *uint64, value, unit string) error {
	count, err := strconv.ParseUint(value, 10, 16)
	if err != nil || count == 0 {
		return fmt.Errorf("write a number of %s, such as 4", unit)
	}
	*field = count
	return nil
}

func setTasksPerNode(j *Job, value string) error { return setCount(&j.TasksPerNode, value, "tasks") }

var exportedVariable = regexp.MustCompile(`^[A-Za-z_]\w*($|=)`)

// setExport reads a list of variables. ALL passes none, because the caller's variables may hold secrets.
func setExport(j *Job, value string) error {
	j.Export = nil
	j.ExportsOnlyList = true
	for item := range strings.SplitSeq(value, ",") {
		switch {
		case strings.EqualFold(item, "ALL"):
			j.ignore("--export=ALL")
			j.ExportsOnlyList = false
		case item == "", strings.EqualFold(item, "NONE"), strings.EqualFold(item, "NIL"):
		case exportedVariable.MatchString(item):
			j.Export = append(j.Export, item)
		default:
			return fmt.Errorf("%q is no variable; write NAME or NAME=VALUE", item)
		}
	}
	return nil
}

var dependency = regexp.MustCompile(`^(afterok|afterany)(:\d+)+$`)

func setDependency(j *Job, value string) error {
	j.AfterOK = nil
	j.AfterAny = nil
	for condition := range strings.SplitSeq(value, ",") {
		if !dependency.MatchString(condition) {
			return errors.New("the only dependencies are afterok and afterany with task ids, such as afterok:20:21")
		}

		words := strings.Split(condition, ":")
		if words[0] == "afterok" {
			j.AfterOK = append(j.AfterOK, words[1:]...)
		} else {
			j.AfterAny = append(j.AfterAny, words[1:]...)
		}
	}
	return nil
}

var memorySize = regexp.MustCompile(`^(\d{1,12})(?:([KMGT])(?:I?B)?)?$`)

// setMemory reads a size, which is rounded up to mebibytes. They are also the default unit.
func setMemory(j *Job, value string, perCPU bool) error {
	const mebibytesMax = 1 << 26 // times the CPUs, the bytes still fit an int64

	match := memorySize.FindStringSubmatch(strings.ToUpper(value))
	if match == nil {
		return errors.New("write a whole number with K, M, G or T, such as 4G")
	}

	size, _ := strconv.ParseInt(match[1], 10, 64) // the pattern has checked it
	switch match[2] {
	case "K":
		size = (size + 1023) >> 10
	case "G":
		size <<= 10
	case "T":
		size <<= 20
	}

	switch {
	case size == 0: // all memory of the node; the task fails if it needs more than the default
		j.ignore("--mem=0")
		perCPU = false
	case size > mebibytesMax:
		return errors.New("no node has so much memory")
	case j.Memory > 0 && j.PerCPU != perCPU:
		return errors.New("--mem and --mem-per-cpu exclude each other")
	}
	j.Memory = size << 20
	j.PerCPU = perCPU
	return nil
}

var timeLimit = regexp.MustCompile(`^(\d{1,9}-)?\d{1,9}(:\d{1,9}){0,2}$`)

// setTime reads a limit, which is rounded up to minutes.
func setTime(j *Job, value string) error {
	const (
		minute = 60
		hour   = 60 * minute
		day    = 24 * hour
	)

	j.Time = 0
	if slices.Contains([]string{"-1", "INFINITE", "UNLIMITED"}, strings.ToUpper(value)) {
		return nil
	}
	if !timeLimit.MatchString(value) {
		return errors.New("write MINUTES, MINUTES:SECONDS, HOURS:MINUTES:SECONDS or DAYS-HOURS[:MINUTES[:SECONDS]]")
	}

	numbers := strings.Split(strings.Replace(value, "-", ":", 1), ":")
	units := []int64{minute, 1}
	if strings.Contains(value, "-") {
		units = []int64{day, hour, minute, 1}
	} else if len(numbers) == 3 {
		units = []int64{hour, minute, 1}
	}

	var seconds int64
	for i, text := range numbers {
		n, _ := strconv.ParseInt(text, 10, 64) // the pattern has checked it
		seconds += n * units[i]
	}

	const daysMax = 36500
	if seconds > daysMax*day {
		return fmt.Errorf("a limit has at most %d days; 0 means none", daysMax)
	}
	j.Time = time.Duration((seconds+minute-1)/minute) * time.Minute
	return nil
}
