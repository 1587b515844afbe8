package planecmd

import (
	"bytes"
	"cmp"
	"errors"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"sync"

	"github.com/spf13/cobra"

	"dfs/net/fault"
	"dfs/sched/control"
	"dfs/sched/plane"
)

// taskDraft is a task as its submitter has described it, by flags or in a batch file. requestBuilder.build completes
// its request.
type taskDraft struct {
	req   control.TaskAsk
	file  string // the program on this machine; "": req has a command line, or the text of a program
	paths localPaths

	line         int  // in the batch file; 0: flags describe the task
	isTemplate   bool // of --each: the placeholders are replaced later, for each task
	isMemoryBare bool // the memory was written without a unit
	hasGPUCount  bool // the submitter has given it, perhaps as 0

	keepsSandbox bool // --sandbox, or --no-sandbox=false

	hasPathTemplates bool // isTemplate, and paths have placeholders

	isLargeBinary bool   // file is too large for the log, and runs as a command
	largeProgram  string // for showLargeProgram

	jobScript *jobScript // nil: it has no #SBATCH lines
}

// request returns the request of a draft that has been built.
func (d *taskDraft) request() control.TaskAsk {
	req := d.req
	showLargeProgram(&req, d.largeProgram)
	return req
}

// locate adds the line of the batch file to an error about the task.
func (d *taskDraft) locate(err error) error {
	if d.line == 0 {
		return err
	}
	return fault.Wrap("line "+strconv.Itoa(d.line), err)
}

// requestBuilder builds and checks the requests of one command. Every task of run, --array, --each and "task batch"
// passes through it, so that a description means the same in all of them.
type requestBuilder struct {
	*SubcommandFactory
	cmd        *cobra.Command
	isDetached bool   // the command does not show the output of its tasks
	batchFile  string // it selects the peer if nothing else does

	// Thousands of tasks may have the same program, and each look at a file may ask the drive.
	programs   map[string][]byte
	references map[string][]byte             // to large modules
	scripts    map[[2]string]control.TaskAsk // the result of setScriptPath, by file and working directory
	printed    map[string]bool               // notes and warnings
	modes      map[control.ModeAsk]control.Mode
}

func (x *SubcommandFactory) newRequestBuilder(c *cobra.Command, isDetached bool) *requestBuilder {
	factory := *x
	factory.Mounts = sync.OnceValues(x.Mounts)
	return &requestBuilder{
		SubcommandFactory: &factory,
		cmd:               c,
		isDetached:        isDetached,
		programs:          map[string][]byte{},
		references:        map[string][]byte{},
		scripts:           map[[2]string]control.TaskAsk{},
		printed:           map[string]bool{},
		modes:             map[control.ModeAsk]control.Mode{},
	}
}

// build completes the requests of the drafts, or refuses. Several tasks become one batch.
//
// Each step is done for all tasks before the next, because the first path that lies in a mount selects the peer. The
// paths that tasks must find on their drive come before the programs, which are read here.
func (b *requestBuilder) build(drafts ...*taskDraft) error {
	err := forEachDraft(drafts, expandHomes, b.readProgram, b.obeySlurmScript, b.adaptProgram, b.checkOptions,
		b.setPaths, b.setSlurmPaths)
	if err != nil {
		return err
	}
	keepSharedLogs(drafts)

	b.choosePeerByPrograms(drafts)
	if err := forEachDraft(drafts, b.locateProgram, b.checkPaths, b.chooseMode); err != nil {
		return err
	}

	sharedEnv := append(b.homeEnv(), batchEnvOf(drafts)...)
	home := sync.OnceValue(b.homeOnDrive)
	for _, d := range drafts {
		// Job scripts find their software below ~. Outside the sandbox, that is the home of the machine's account.
		if d.req.Slurm && !d.req.NoSandbox && home() != "" && !hasVariable(&d.req, "HOME") {
			d.req.Env = append(d.req.Env, "HOME="+home())
		}
		d.req.Owner = cmp.Or(d.req.Owner, currentUserName())
		d.req.Env = append(d.req.Env, sharedEnv...)
		liftDefaultLimits(&d.req)
		b.joinStreams(d)
		b.printNotes(d)
	}
	return nil
}

// forEachDraft takes each draft through the steps, and stops at the first error.
func forEachDraft(drafts []*taskDraft, steps ...func(*taskDraft) error) error {
	for _, d := range drafts {
		for _, step := range steps {
			if err := step(d); err != nil {
				return d.locate(err)
			}
		}
	}
	return nil
}

// readProgram puts the text of the program into the request. A module at the start of a command line becomes a program,
// and a large compiled program becomes the start of a command line.
func (b *requestBuilder) readProgram(d *taskDraft) (err error) {
	req := &d.req
	isCommand := d.file == "" && req.Program == nil && len(req.Command) > 0
	if isCommand && req.Dir == "" && d.paths.workDir == "" && b.namesModule(req.Command[0]) {
		d.file = req.Command[0]
		req.Command = req.Command[1:]
	}
	if d.file == "" {
		return nil
	}

	program, isKnown := b.programs[d.file]
	if !isKnown {
		program, err = readProgram(b.cmd.Context(), d.file)
	}

	commandLine := slices.Concat([]string{d.file}, req.Command)
	switch {
	case err == nil:
		b.programs[d.file] = program
		req.Program = program
		req.Name = filepath.Base(d.file)
	case errors.Is(err, fault.TooBig) && !trustsCache(req) && b.namesLargeBinary(d.file):
		// With --cached, a command would get the result of the program's earlier version.
		d.isLargeBinary = true
		req.Command = commandLine
	case d.line == 0:
		return hintAsCommand(b.cmd, err, commandLine)
	default:
		return err
	}
	return nil
}

// adaptProgram gives a script what it needs to run as it does elsewhere.
func (b *requestBuilder) adaptProgram(d *taskDraft) error {
	b.note(unsetVariableNote(d.req.Env))
	b.note(addShebang(&d.req))
	d.req.Env = inheritEnv(d.req.Env)
	return nil
}

// choosePeerByPrograms lets the first program that lies in a mount select the peer, or else the batch file.
func (b *requestBuilder) choosePeerByPrograms(drafts []*taskDraft) {
	var files []string
	for _, d := range drafts {
		if d.file != "" {
			files = append(files, d.file)
		} else if d.req.Program == nil && len(d.req.Command) > 0 {
			files = append(files, d.req.Command[0])
		}
	}
	if b.batchFile != "" {
		files = append(files, b.batchFile)
	}

	for _, file := range slices.Compact(files) {
		b.choosePeerByFile(b.cmd, file)
	}
}

// locateProgram tells a task where its program lies on the drive. It comes after all that selects the peer.
func (b *requestBuilder) locateProgram(d *taskDraft) (err error) {
	req := &d.req
	if d.isLargeBinary {
		d.largeProgram, err = b.locateBinary(b.cmd, req)
		return err
	}
	if d.file == "" {
		return nil
	}

	if isModule(req.Program) {
		if b.references[d.file] == nil {
			b.references[d.file], err = b.referToModule(b.cmd, d.file, req.Program)
		}
		if err != nil {
			return err
		}
		req.Program = b.references[d.file]
		d.largeProgram = modulePath(req.Program)
	}

	key := [2]string{d.file, req.Dir}
	location, isKnown := b.scripts[key]
	if !isKnown {
		location.Dir = req.Dir
		b.setScriptPath(b.cmd, &location, d.file)
		b.scripts[key] = location
	}
	req.Mount = cmp.Or(req.Mount, location.Mount)
	req.Env = append(req.Env, location.Env...)
	return nil
}

// joinStreams gives a task one pipe for standard output and error if the caller has one file for both, as after 2>&1.
// Nothing else keeps the order of the lines. A task keeps both streams if its output is meant for a later command.
// But a detached task with a log is read in that one file.
func (b *requestBuilder) joinStreams(d *taskDraft) {
	isShownAgain := b.isDetached || trustsCache(&d.req) || d.req.Key != ""
	hasLog := d.req.Log != "" || d.paths.logFile != ""
	if (b.isDetached && hasLog) || (!isShownAgain && hasOneOutputFile(b.cmd)) {
		d.req.Env = append(d.req.Env, plane.RunOptions{OneStream: true}.Variables(nil)...)
	}
}

// printNotes prints the notes about a complete request.
func (b *requestBuilder) printNotes(d *taskDraft) {
	req := d.request()
	if startsPython(&req) {
		b.note(b.unusedVenvNote(&req))
	}
	b.warn(b.confidentialNote(d.file, &req))
}

// note prints a note, unless it is empty or has been printed for another task.
func (b *requestBuilder) note(text string) {
	if text != "" {
		b.warn("note: " + text)
	}
}

// warn is like note, but prints the line as it is.
func (b *requestBuilder) warn(line string) {
	if !b.printed[line] {
		b.printed[line] = true
		printWarning(b.cmd, line)
	}
}

// batchEnvOf returns the variables that make the tasks of the drafts one batch, or nil for a single task.
func batchEnvOf(drafts []*taskDraft) []string {
	size := 0
	for _, d := range drafts {
		size += max(1, len(arrayNumbers(d.req.Array)))
	}
	if size < 2 {
		return nil
	}
	return newBatchEnv(size)
}

// newBatch returns the request that submits the drafts. It has each program file once.
func newBatch(drafts []*taskDraft) control.Batch {
	batch := control.Batch{Programs: map[string][]byte{}}
	for _, d := range drafts {
		t := control.BatchTask{TaskAsk: d.request()}
		if d.file != "" && batch.Programs[d.file] == nil && t.Program != nil {
			batch.Programs[d.file] = t.Program
		}
		if d.file != "" && t.Program != nil && bytes.Equal(batch.Programs[d.file], t.Program) { // see addShebang
			t.File = d.file
			t.Program = nil
		}
		batch.Tasks = append(batch.Tasks, t)
	}
	return batch
}

// liftDefaultLimits makes wall time and CPU time unlimited, unless the user has set a limit. Without this, the task
// would get the runner's default limits, such as one minute of wall time.
func liftDefaultLimits(req *control.TaskAsk) {
	req.Timeout = cmp.Or(req.Timeout, control.Unlimited)
	req.CPU = cmp.Or(req.CPU, control.Unlimited)
}

func currentUserName() string {
	if u, err := user.Current(); err == nil {
		return u.Username
	}
	return strconv.Itoa(os.Getuid())
}
