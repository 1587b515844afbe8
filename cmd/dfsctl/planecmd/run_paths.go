package planecmd

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/fault"
	"dfs/sched/control"
	"dfs/sched/slurm"
)

// localPaths are the files of a task, as they are named on this machine.
type localPaths struct {
	workDir string // "": the current directory
	outDir  string
	logFile string
	inputs  []string
}

func (p localPaths) list() []string {
	return append([]string{p.workDir, p.outDir, p.logFile}, p.inputs...)
}

// localPathsOf is the inverse of localPaths.list.
func localPathsOf(list []string) localPaths {
	return localPaths{workDir: list[0], outDir: list[1], logFile: list[2], inputs: list[3:]}
}

// expandHomes replaces a leading ~ in the task's paths. No shell has done that in --log=~/a, or in a batch file.
func expandHomes(d *taskDraft) (err error) {
	names := d.paths.list()
	for i, name := range names {
		names[i], err = peerconf.ExpandHome(name)
		if err != nil {
			return err
		}
	}
	d.paths = localPathsOf(names)
	return nil
}

// setPaths translates the task's working directory, inputs, log and output directory into paths on the drive. Paths
// with placeholders are left for the tasks of the template.
func (b *requestBuilder) setPaths(d *taskDraft) (err error) {
	req := &d.req
	paths := d.paths
	if d.hasPathTemplates {
		paths = localPaths{workDir: paths.workDir}
	}

	if paths.workDir != "" {
		req.Dir, err = b.existingPathOnDrive(req, "directory", paths.workDir)
	} else if req.Dir == "" {
		err = b.setWorkDir(b.cmd, req)
	}
	if err != nil {
		return err
	}

	for _, name := range paths.inputs {
		file, err := b.existingPathOnDrive(req, "input", name)
		if err != nil {
			return err
		}
		req.Inputs = append(slices.Clip(req.Inputs), file)
	}

	if err := b.setLogOrPattern(req, paths.logFile); err != nil {
		return err
	}
	if paths.outDir != "" {
		req.Out, err = b.outDirOnDrive(req, paths.outDir)
	}
	return err
}

// outDirOnDrive is like pathOnDrive, for the directory or pattern of --out.
func (b *requestBuilder) outDirOnDrive(req *control.TaskAsk, name string) (string, error) {
	if !req.OutPatterns {
		return b.pathOnDrive(b.cmd, req, name)
	}

	pattern := slurm.Pattern(strings.TrimRight(name, "/"))
	if !pattern.Has() {
		dir, err := b.pathOnDrive(b.cmd, req, pattern.Text())
		return string(slurm.Quote(dir)), err
	}
	pattern, err := b.patternOnDrive(req, pattern)
	return string(pattern), err
}

// setLogOrPattern sets the file of --log, unless name is empty.
func (b *requestBuilder) setLogOrPattern(req *control.TaskAsk, name string) error {
	if name == "" || !req.LogMode.Patterns {
		return b.setLog(b.cmd, req, name)
	}
	pattern, err := b.logOnDrive(req, slurm.Pattern(name))
	req.Log = string(pattern)
	return err
}

// existingPathOnDrive is like pathOnDrive, but follows a link at the end of name. role names the file in an error.
func (b *requestBuilder) existingPathOnDrive(req *control.TaskAsk, role, name string) (string, error) {
	file, err := filepath.EvalSymlinks(name)
	if err != nil {
		return "", fault.New("run", fault.NotExist, "%s %s", role, name)
	}
	return b.pathOnDrive(b.cmd, req, file)
}

// reachesDrive reports whether an absolute path of this machine lies in a mount, or leads into one through links.
func (x *SubcommandFactory) reachesDrive(name string) bool {
	mounts, _ := x.Mounts() // after an error, nothing is on the drive
	_, ok := mounttab.FirstOnPath(mounts, name)
	return ok && filepath.IsAbs(name)
}

// checkPaths refuses the paths that would name another file in the task than they do here.
func (b *requestBuilder) checkPaths(d *taskDraft) error {
	if d.paths.outDir == "" {
		if err := b.checkDrivePath("out", d.req.Out); err != nil {
			return err
		}
	}
	if d.paths.logFile == "" && (d.jobScript == nil || d.jobScript.Output == "") {
		if err := b.checkDrivePath("log", d.req.Log); err != nil {
			return err
		}
	}

	var values []string
	for _, variable := range d.req.Env {
		name, value, _ := strings.Cut(variable, "=")
		switch {
		case strings.HasPrefix(name, "DFS_TASK_"): // an option of dfs
		case strings.HasSuffix(name, "PATH") && len(filepath.SplitList(value)) > 1: // the task may need no such entry
			for _, dir := range filepath.SplitList(value) {
				b.note(b.otherNameNote(dir))
			}
		default:
			values = append(values, value)
		}
	}

	if !d.isTemplate {
		values = append(values, d.req.Command...)
	}
	return b.checkReachable(d, values)
}

// chosenDrive returns this machine's mount of the drive on which the tasks run.
func (b *requestBuilder) chosenDrive() (drive mounttab.Mount, isMounted bool) {
	mounts, _ := b.Mounts()               // after an error, nothing is on the drive
	data, _ := peerconf.ChosenData(b.cmd) // the submission reports an error
	return mounttab.WholeDrive(mounts, data)
}

// checkDrivePath refuses a path on the drive that was probably meant for this machine: more of its directories exist
// here than there. The task would create the others on the drive, where other people may read them.
func (b *requestBuilder) checkDrivePath(field, name string) error {
	if name == "" {
		return nil
	}
	drive, isMounted := b.chosenDrive()
	for dir := path.Dir(name); isMounted && dir != "/" && dir != "."; dir = path.Dir(dir) {
		if _, err := os.Stat(filepath.Join(drive.Point, dir)); !os.IsNotExist(err) {
			return nil
		}
		if _, err := os.Stat(dir); err == nil {
			err := fault.New("run", fault.Invalid, "%q is %s, and %s exists on this machine but not on the drive",
				field, cli.Printable(name), cli.Printable(dir))
			return runError(cli.Hint(err, "write a path below %s", cli.Printable(drive.Point)))
		}
	}
	return nil
}

var embeddedPath = regexp.MustCompile(`[\s=<>'"](/[^\s;|&'"]+)`) // as in sh -c 'rm /a', or --to=/a

// checkReachable refuses words with a path that leads into the drive here, but not in the task. A command such as
// rm -f would miss its files without failing. The path is not replaced, because rm treats a link and its target
// differently. A word without a slash may be no path at all.
func (b *requestBuilder) checkReachable(d *taskDraft, words []string) error {
	for _, word := range words {
		if !strings.Contains(word, "/") {
			continue
		}

		var names []string
		for _, m := range embeddedPath.FindAllStringSubmatch(word, -1) {
			names = append(names, m[1])
		}
		if filepath.IsAbs(word) || d.req.Dir == "" { // otherwise it begins in the task's directory on the drive
			names = slices.Insert(names, 0, word)
		}

		for _, name := range names {
			if target := b.nameInTask(name); target != "" {
				err := fault.New("run", fault.Invalid, "%s", invisiblePathText(name))
				return runError(cli.Hint(err, "%sin its place, write %s", b.realDirAdvice(), cli.ShellQuote(target)))
			}
		}
	}
	return nil
}

// realDirAdvice returns the start of a hint if $PWD is a name that tasks cannot see.
func (b *requestBuilder) realDirAdvice() string {
	if pwd := os.Getenv("PWD"); !filepath.IsAbs(pwd) || b.nameInTask(pwd) == "" {
		return ""
	}
	return "if it comes from $PWD, first run cd -P .; or "
}

func invisiblePathText(name string) string {
	return "the task cannot see " + cli.ShellQuote(name) + ", because that path begins outside the drive"
}

// otherNameNote returns a note if a task knows a file of the drive by another name.
func (x *SubcommandFactory) otherNameNote(name string) string {
	target := x.nameInTask(name)
	if target == "" {
		return ""
	}
	return invisiblePathText(name) + "; write " + cli.ShellQuote(target)
}

// nameInTask returns the real path of name, if name leads into the drive from a directory or link that a task does not
// have. Otherwise it returns "".
func (x *SubcommandFactory) nameInTask(name string) string {
	abs, err := physicalAbs(name)
	if err != nil || systemPath.MatchString(abs) {
		return ""
	}

	start := abs
	if !filepath.IsAbs(name) {
		start, _ = physicalAbs(".") // it has just worked
	}
	mounts, _ := x.Mounts() // after an error, nothing is on the drive
	if _, _, startsOnDrive := mounttab.Containing(mounts, start); startsOnDrive || !x.reachesDrive(abs) {
		return ""
	}

	target, _ := filepath.EvalSymlinks(abs) // after an error, the task may be meant to create it
	return cmp.Or(target, peerconf.ResolveParent(abs))
}
