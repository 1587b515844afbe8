package planecmd

import (
	"cmp"
	"errors"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"dfs/cmd/internal/cli"
	"dfs/sched/control"
	"dfs/sched/plane"
	"dfs/sched/slurm"
)

// setSlurmPaths sets the directories and the output files of a job script. It comes after setPaths.
func (b *requestBuilder) setSlurmPaths(d *taskDraft) error {
	s := d.jobScript
	if s == nil {
		return nil
	}

	if err := b.setSubmitDir(d); err != nil {
		return err
	}
	if s.Dir != "" {
		if err := b.changeDir(d); err != nil {
			return s.refuseOption("chdir", reasonOf(err))
		}
	}
	if s.Output == "" && s.Error == "" {
		return nil
	}

	output, err := b.outputFileOnDrive(d, s.Output)
	if err != nil {
		return s.refuseOption("output", reasonOf(err))
	}
	errorOutput, err := b.outputFileOnDrive(d, s.Error)
	if err != nil {
		return s.refuseOption("error", reasonOf(err))
	}

	req := &d.req
	req.Log = string(output)
	req.ErrorLog = string(errorOutput)
	if s.Error == "" || (output != "" && errorOutput == output) { // one file, with the lines in their order
		req.ErrorLog = ""
		req.Env = append(req.Env, plane.RunOptions{OneStream: true}.Variables(nil)...)
	}
	req.LogMode = control.LogMode{
		Patterns:      true,
		EmptyLog:      req.Log != "" && !s.Append,
		EmptyErrorLog: req.ErrorLog != "" && !s.Append,
		DiscardOutput: s.Output == slurm.Discard,
		DiscardErrors: cmp.Or(s.Error, s.Output) == slurm.Discard,
	}
	return nil
}

// setSubmitDir tells a job script the current directory.
func (b *requestBuilder) setSubmitDir(d *taskDraft) error {
	if hasVariable(&d.req, slurm.SubmitDirVariable) {
		return nil
	}

	var here control.TaskAsk
	if err := b.setWorkDir(b.cmd, &here); err != nil {
		return err
	}
	dir := pathInTask(here.Mount, here.Dir)

	if here.Dir == "" {
		b.note("the current directory is not on the drive, so the task may not find its SLURM_SUBMIT_DIR")
		dir, _ = os.Getwd() // a cd then fails, where an empty name would lead to the home
	}

	d.req.Env = append(d.req.Env, slurm.SubmitDirVariable+"="+dir)
	return nil
}

// pathInTask returns a path on the drive as a task sees it, whose submitter has the drive at mount.
func pathInTask(mount, name string) string { return path.Join(plane.SeenAs(mount), name) }

// changeDir obeys --chdir. A command line still starts the same script.
func (b *requestBuilder) changeDir(d *taskDraft) (err error) {
	s := d.jobScript
	req := &d.req
	if info, err := os.Stat(s.Dir); err == nil && !info.IsDir() {
		return errors.New("that is no directory")
	}
	req.Dir, err = b.existingPathOnDrive(req, "directory", s.Dir)
	if err != nil || s.word < 0 || filepath.IsAbs(s.file) {
		return err
	}

	script, err := b.existingPathOnDrive(req, "script", s.file)
	req.Command = slices.Clone(req.Command)
	req.Command[s.word] = pathInTask(req.Mount, script)
	return err
}

// outputFileOnDrive translates the value of --output or --error, which begins in the task's working directory. It
// returns "" if the value names no file.
func (b *requestBuilder) outputFileOnDrive(d *taskDraft, name slurm.Pattern) (slurm.Pattern, error) {
	s := d.jobScript
	req := &d.req
	switch {
	case name != "" && req.Confidential:
		return "", errors.New("with --confidential, only --log puts output on the drive")
	case name == "", name == slurm.Discard:
		return "", nil
	}

	name = name.WithText(slurm.JobName, cmp.Or(req.Label, req.Name, "program"))
	if !filepath.IsAbs(string(name)) && req.Dir != "" {
		drive, isMounted := b.chosenDrive()
		if !isMounted {
			return "", errors.New("the drive is not mounted here")
		}
		name = slurm.Quote(filepath.Join(drive.Point, req.Dir)+"/") + name
	}

	if isSameFile(name.Text(), s.file) {
		return "", errors.New("the output would replace the script")
	}
	return b.logOnDrive(req, name)
}

// logOnDrive is like setLog for a pattern, and returns the new value for req.Log. The directories before the first
// symbol are resolved on this machine, and their percent signs stay text.
func (b *requestBuilder) logOnDrive(req *control.TaskAsk, name slurm.Pattern) (slurm.Pattern, error) {
	name = name.WithText(slurm.User, currentUserName())
	if !name.Has() {
		err := b.setLog(b.cmd, req, name.Text())
		return slurm.Quote(req.Log), err
	}
	return b.patternOnDrive(req, name)
}

// patternOnDrive is like pathOnDrive, for a name that has symbols.
func (b *requestBuilder) patternOnDrive(req *control.TaskAsk, name slurm.Pattern) (slurm.Pattern, error) {
	parts := strings.Split(filepath.ToSlash(string(name)), "/")
	first := slices.IndexFunc(parts, func(part string) bool { return slurm.Pattern(part).Has() })
	if slices.Contains(parts[first:], "..") || parts[len(parts)-1] == "" {
		return "", refusal("%s has .. behind a symbol, or ends with a slash", cli.Printable(string(name)))
	}
	start, err := b.pathOnDrive(b.cmd, req, slurm.Pattern(strings.Join(parts[:first+1], "/")).Text())
	dir := slurm.Quote(path.Dir(start))
	return slurm.Pattern(path.Join(string(dir), path.Join(parts[first:]...))), err
}

func isSameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// keepSharedLogs lets the tasks of a batch append to a file that several of them name. The sidecar does the same for
// an array.
func keepSharedLogs(drafts []*taskDraft) {
	users := map[string]int{}
	for _, d := range drafts {
		users[logName(&d.req, d.req.Log).Text()]++
		users[logName(&d.req, d.req.ErrorLog).Text()]++
	}

	for _, d := range drafts {
		isShared := func(name string) bool {
			p := logName(&d.req, name)
			return !p.Has(slurm.JobID, slurm.StepID, slurm.ArrayID) && (d.isTemplate || users[p.Text()] > 1)
		}
		mode := &d.req.LogMode
		mode.EmptyLog = mode.EmptyLog && !isShared(d.req.Log)
		mode.EmptyErrorLog = mode.EmptyErrorLog && !isShared(d.req.ErrorLog)
	}
}

// logName returns req.Log or req.ErrorLog as a pattern.
func logName(req *control.TaskAsk, name string) slurm.Pattern {
	if req.LogMode.Patterns {
		return slurm.Pattern(name)
	}
	return slurm.Quote(name)
}
