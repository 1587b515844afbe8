package planecmd

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
	"dfs/sched/control"
	"dfs/sched/plane"
	"dfs/sched/slurm"
)

// jobScript is a script with #SBATCH lines.
type jobScript struct {
	*slurm.Script
	slurm.Job        // without the options that flags overrule
	file      string // as it was typed
	word      int    // index of file in the command line; -1: the script is the task's program
}

const changeLineHint = "change the script's #SBATCH lines, or overrule them with flags"

// refuse returns err, which names a line of the script, as an error of dfsctl.
func (s *jobScript) refuse(err error, hint string) error {
	return runError(cli.Hint(fault.New(cli.Printable(s.file), fault.Invalid, "%v", err), "%s", hint))
}

// refuseOption is like refuse, for the line that has an option.
func (s *jobScript) refuseOption(name, reason string) error {
	line, _ := s.Find(name)
	return s.refuse(&slurm.Error{Line: line, Reason: reason}, changeLineHint)
}

// blameJobScript adds the line of a job script to the sidecar's refusal of the peer or task that this line names.
func (d *taskDraft) blameJobScript(err error) error {
	s := d.jobScript
	if s == nil || fault.KindOf(err) != fault.NotExist {
		return err
	}

	text := fault.Text(err)
	isMissing := func(id string) bool { return strings.HasPrefix(text, "task: "+id+":") }
	if i := slices.IndexFunc(s.AfterOK, isMissing); i >= 0 {
		return s.refuseOption("dependency", "task "+s.AfterOK[i]+" does not exist")
	}
	if s.Node != "" && strings.Contains(text, strconv.Quote(s.Node)) {
		return s.refuseOption("nodelist", "there is no such peer; dfsctl peer list shows their names")
	}
	return err
}

// reasonOf returns the text of an error without the name of its operation.
func reasonOf(err error) string {
	if e, ok := errors.AsType[*fault.Error](err); ok {
		return strings.TrimPrefix(fault.Text(e), e.Op+": ")
	}
	return err.Error()
}

// obeySlurmScript adds the options of a job script to its request. Its paths are left to setSlurmPaths.
func (b *requestBuilder) obeySlurmScript(d *taskDraft) (err error) {
	req := &d.req
	s, text := scriptOf(d)
	s.Script = slurm.Parse(text)
	if s.Script == nil && hasSlurmSuffix(s.file) { // its options were flags of sbatch, and it may still call srun
		s.Script = &slurm.Script{}
	}
	if s.Script == nil {
		return nil
	}

	// A shell would take the CR for a part of the line's last word, such as the name of a result. Python does not.
	if s.FirstCRLF.Number > 0 && !strings.EqualFold(filepath.Ext(s.file), ".py") {
		return s.refuse(&slurm.Error{Line: s.FirstCRLF, Reason: "the line ends with CR LF, as on Windows"},
			"save the script with LF line ends, or convert it: dos2unix "+cli.ShellQuote(s.file))
	}

	s.Drop(b.overruledOptions(d)...)
	s.Job, err = s.Script.Job()
	if err != nil {
		return s.refuse(err, changeLineHint)
	}

	if s.Array != "" {
		if d.isTemplate || d.line > 0 {
			return s.refuseOption("array", "an array cannot be a part of --each or task batch")
		}
		if req.Array, err = parseArray(s.Array); err != nil {
			return s.refuseOption("array", reasonOf(err))
		}
	}

	req.Slurm = true
	req.Label = cmp.Or(req.Label, s.Name)
	if s.word >= 0 { // the job is not named after its interpreter
		req.Label = cmp.Or(req.Label, filepath.Base(s.file))
	}
	s.reserveGPUs(d)
	req.Env = slices.Concat(s.Variables(s.Job), s.reserveCPUs(req), s.Export, req.Env) // the last value counts
	req.Memory = cmp.Or(req.Memory, s.Memory)
	if s.PerCPU {
		req.Memory *= int64(min(max(req.CPUs, 1), math.MaxUint16)) // no member has more, and the product fits
	}
	req.Timeout = cmp.Or(req.Timeout, s.Time)
	req.Peer = cmp.Or(req.Peer, s.Node)
	req.Once = req.Once || s.NoRequeue
	req.AfterBatch = append(req.AfterBatch, s.AfterOK...) // the id of an array stands for all its tasks
	req.AfterAny = append(req.AfterAny, s.AfterAny...)

	d.jobScript = s
	b.warnOfSlurmScript(s)
	return nil
}

// reserveCPUs gives req the CPUs of all the job's tasks, unless --cpus has set their number. It returns the variables
// that then differ from that number.
func (s *jobScript) reserveCPUs(req *control.TaskAsk) (variables []string) {
	if s.TaskCount() == 1 {
		req.CPUs = cmp.Or(req.CPUs, s.CPUs)
		return nil
	}

	perTask := max(s.CPUs, 1)
	if req.CPUs == 0 {
		req.CPUs = s.TaskCount() * perTask
		req.MustFit = true
	}
	perTask = min(perTask, req.CPUs)
	return []string{fmt.Sprint("SLURM_CPUS_PER_TASK=", perTask), fmt.Sprint("OMP_NUM_THREADS=", perTask)}
}

// overruledOptions returns the options of sbatch whose values the submitter has given by flags or fields.
func (b *requestBuilder) overruledOptions(d *taskDraft) (names []string) {
	req := &d.req
	hasFlag := func(name string) bool { return d.line == 0 && b.cmd.Flags().Changed(name) }
	overrule := func(isGiven bool, options ...string) {
		if isGiven {
			names = append(names, options...)
		}
	}

	overrule(req.Array != nil, "array")
	overrule(req.Memory > 0, "mem", "mem-per-cpu", "mem-per-gpu")
	overrule(d.hasGPUCount, slurm.GPUCountOptions...)
	overrule(req.Timeout > 0 || hasFlag("timeout"), "time")
	overrule(req.Label != "", "job-name")
	overrule(req.Dir != "" || d.paths.workDir != "", "chdir")
	overrule(len(req.After)+len(req.AfterBatch)+len(req.AfterAny) > 0, "dependency")
	overrule(req.Peer != "", "nodelist")
	overrule(hasFlag("at-most-once"), "no-requeue")
	overrule(req.Log != "" || d.paths.logFile != "", "output", "error")
	return names
}

// warnOfSlurmScript names the parts of a script that will not work as they do under Slurm.
func (b *requestBuilder) warnOfSlurmScript(s *jobScript) {
	file := cli.Printable(s.file)
	if len(s.Ignored) > 0 {
		note := "these options of " + file + " have no effect: " + strings.Join(s.Ignored, ", ")
		if slices.Contains(s.Ignored, "--export=ALL") {
			note += "; name the variables in --export or --env"
		}
		b.note(note)
	}

	if len(s.Misplaced) > 0 {
		b.warn(fmt.Sprintf("warning: line %d of %s is ignored, as by sbatch: "+
			"#SBATCH must begin a line before the first command", s.Misplaced[0].Number, file))
	}
	if line, ok := s.FindModule(); ok {
		b.warn(fmt.Sprintf("warning: line %d of %s uses module, which tasks usually lack; "+
			"install the programs on the peers or on the drive", line.Number, file))
	}
}

// wholeArrayVariables returns the variables about an array with this id, as NAME=VALUE. Its programs may divide their
// work by them, or name their results, so a repeated part of the array needs the same values.
func wholeArrayVariables(d *taskDraft, id string) []string {
	array := d.req.Array
	variables := append(slurm.DescribeArray(arrayNumbers(array), array.List), "SLURM_ARRAY_JOB_ID="+id)
	return slices.DeleteFunc(variables, func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return hasVariable(&d.req, name)
	})
}

// hasVariable reports whether --env has given the task a variable.
func hasVariable(req *control.TaskAsk, name string) bool {
	return slices.ContainsFunc(req.Env, func(v string) bool { return v == name || strings.HasPrefix(v, name+"=") })
}

var (
	// launcherName matches the commands that start a later word of their command line: the interpreters of scripts
	// whose comments begin with #, and wrappers.
	launcherName = regexp.MustCompile(
		`^((ba|da|k|z|t?c)?sh|python[\d.]*|Rscript|perl|julia|env|timeout|time|nice|nohup|stdbuf)$`)

	// launcherArgument matches the words between a launcher and its script: flags, variables, numbers and times.
	launcherArgument = regexp.MustCompile(`^([-+].|\w+=|[\d.]+[smhd]?$|pipefail$|errexit$|nounset$|xtrace$)`)

	// inlineCodeFlag matches the flags after which a file is a mere argument.
	inlineCodeFlag = regexp.MustCompile(`^-[a-z]*[cm]$`)
)

// scriptOf returns the program of a task, or else the beginning of the file that its command line starts, as in
// "timeout 1h bash -e job.sh". It does not parse the text.
func scriptOf(d *taskDraft) (s *jobScript, text string) {
	req := &d.req
	if req.Program != nil {
		return &jobScript{file: cmp.Or(d.file, req.Name, "the program"), word: -1}, string(req.Program)
	}

	for i, word := range req.Command {
		isSyntaxCheck := word == "-n" && i > 0 && strings.HasSuffix(req.Command[i-1], "sh")
		if inlineCodeFlag.MatchString(word) || isSyntaxCheck {
			break
		}
		if !launcherName.MatchString(filepath.Base(word)) && (i == 0 || !launcherArgument.MatchString(word)) {
			return &jobScript{file: word, word: i}, string(readHead(word, plane.ProgramMax))
		}
	}
	return &jobScript{}, ""
}
