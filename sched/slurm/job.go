package slurm

import (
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
	Array     string // the indexes, such as "1-9:2%4"; not checked
	CPUs      uint64
	Memory    int64         // bytes
	PerCPU    bool          // Memory is that of each CPU
	Time      time.Duration // 0: no limit
	Dir       string
	Node      string
	AfterOK   []string // ids of jobs
	NoRequeue bool

	Output, Error Pattern
	Append        bool // an attempt does not empty these files

	Ignored []string // options that have no effect, such as "--partition"
}

// Job returns the job that s asks for. An error is an *Error.
func (s *Script) Job() (Job, error) {
	var job Job
	for _, o := range s.options {
		set := rules[o.name].set
		if set == nil {
			if !slices.Contains(job.Ignored, "--"+o.name) {
				job.Ignored = append(job.Ignored, "--"+o.name)
			}
		} else if err := set(&job, o.value); err != nil {
			return Job{}, &Error{o.line, err.Error()}
		}
	}

	if line, ok := s.findCode(srunCommand); ok {
		return Job{}, &Error{line, "dfs has no srun; start the program without it"}
	}
	return job, nil
}

// rule says how to read an option.
type rule struct {
	isSwitch bool                           // it takes no value, or one only after "="
	set      func(*Job, string) (err error) // nil: the option is ignored
}

// rules has the options of sbatch that dfs knows. It ignores only those that choose among machines and queues, or
// report on the job. All others could change the result.
var rules = map[string]rule{
	"array":         {set: setArray},
	"chdir":         {set: setDir},
	"workdir":       {set: setDir}, // the former name
	"cpus-per-task": {set: setCPUs},
	"dependency":    {set: setDependency},
	"error":         {set: func(j *Job, v string) error { return setFile(&j.Error, v) }},
	"job-name":      {set: func(j *Job, v string) error { return setText(&j.Name, v) }},
	"mem":           {set: func(j *Job, v string) error { return setMemory(j, v, false) }},
	"mem-per-cpu":   {set: func(j *Job, v string) error { return setMemory(j, v, true) }},
	"no-requeue":    {isSwitch: true, set: func(j *Job, _ string) error { j.NoRequeue = true; return nil }},
	"nodelist":      {set: setNode},
	"open-mode":     {set: setOpenMode},
	"output":        {set: func(j *Job, v string) error { return setFile(&j.Output, v) }},
	"requeue":       {isSwitch: true, set: func(j *Job, _ string) error { j.NoRequeue = false; return nil }},
	"time":          {set: setTime},

	"nodes":           {set: accept(`^1(-[1-9]\d*)?$`, errOneTask)}, // a range begins with the least number
	"ntasks":          {set: accept(`^1$`, errOneTask)},
	"ntasks-per-node": {set: accept(`^1$`, errOneTask)},
	"tasks-per-node":  {set: accept(`^1$`, errOneTask)},

	"cpus-per-gpu":    {set: accept(`^0$`, errNoGPUs)},
	"gpu-bind":        {set: accept(`^none$`, errNoGPUs)},
	"gpus":            {set: accept(`^0$`, errNoGPUs)},
	"gpus-per-node":   {set: accept(`^0$`, errNoGPUs)},
	"gpus-per-socket": {set: accept(`^0$`, errNoGPUs)},
	"gpus-per-task":   {set: accept(`^0$`, errNoGPUs)},
	"gres":            {set: accept(`^(none|gpu:0)$`, errors.New("tasks get no GPUs or other generic resources"))},
	"mem-per-gpu":     {set: accept(`^0$`, errNoGPUs)},
	"ntasks-per-gpu":  {set: accept(`^0$`, errNoGPUs)},

	"account":          {},
	"acctg-freq":       {},
	"clusters":         {},
	"comment":          {},
	"constraint":       {},
	"export":           {},
	"get-user-env":     {isSwitch: true},
	"hint":             {},
	"mail-type":        {},
	"mail-user":        {},
	"nice":             {isSwitch: true},
	"ntasks-per-core":  {},
	"oversubscribe":    {isSwitch: true},
	"parsable":         {isSwitch: true},
	"partition":        {},
	"prefer":           {},
	"profile":          {},
	"qos":              {},
	"quiet":            {isSwitch: true},
	"reservation":      {},
	"threads-per-core": {},
	"time-min":         {},
	"verbose":          {isSwitch: true},
	"wckey":            {},
}

var namesByLetter = map[byte]string{
	'A': "account", 'a': "array", 'C': "constraint", 'c': "cpus-per-task", 'D': "chdir", 'd': "dependency",
	'e': "error", 'G': "gpus", 'J': "job-name", 'M': "clusters", 'N': "nodes", 'n': "ntasks", 'o': "output",
	'p': "partition", 'Q': "quiet", 'q': "qos", 's': "oversubscribe", 't': "time", 'v': "verbose", 'w': "nodelist",
}

var (
	errNoGPUs  = errors.New("tasks get no GPUs")
	errOneTask = errors.New("a job is one task on one node; --cpus-per-task gives it several CPUs")
)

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

func setCPUs(j *Job, value string) (err error) {
	j.CPUs, err = strconv.ParseUint(value, 10, 16)
	if err != nil || j.CPUs == 0 {
		return errors.New("write a number of CPUs, such as 4")
	}
	return nil
}

var afterOK = regexp.MustCompile(`^afterok(:\d+)+$`)

func setDependency(j *Job, value string) error {
	j.AfterOK = nil
	for condition := range strings.SplitSeq(value, ",") {
		if !afterOK.MatchString(condition) {
			return errors.New("the only dependency is afterok with the ids of tasks, such as afterok:20:21")
		}
		j.AfterOK = append(j.AfterOK, strings.Split(condition, ":")[1:]...)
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
	case size == 0:
		return errors.New("a task cannot ask for all memory of its node; write a size, such as 4G")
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
