package control

import (
	"bytes"
	"cmp"
	"context"
	"path"
	"slices"
	"strings"

	"dfs/net/fault"
	"dfs/sched/plane"
)

// taskLanguage is the runtime that is stored in a task.
type taskLanguage struct {
	runtime     string
	whyStarlark string // see plane.RunOptions
}

// languageChooser chooses the languages for the tasks of one request. A batch has thousands of them, so the chooser
// asks the daemon only once, and parses each program only once.
type languageChooser struct {
	*taskSubmitter
	onlyPeer       string        // the only peer that may run the tasks; "": any
	parentLanguage *taskLanguage // of the task that spawns its own program

	abilitiesReply *plane.Reply      // the answer to plane.AskAbilities; nil until it is needed
	starlarkNames  map[string]string // results of findStarlarkName, by program
	peerNames      map[string]string // names of members, by the spelling in the request
}

func (s *taskSubmitter) newLanguageChooser() *languageChooser {
	return &languageChooser{taskSubmitter: s, starlarkNames: map[string]string{}, peerNames: map[string]string{}}
}

// choose returns the language of a task.
func (c *languageChooser) choose(ctx context.Context, req TaskAsk) (taskLanguage, error) {
	if c.parentLanguage != nil {
		return *c.parentLanguage, nil
	}

	req.Runtime = runtimeName(req.Runtime)
	if strings.HasSuffix(req.Runtime, plane.ForTrusting) {
		return taskLanguage{}, fault.New("task submit", fault.Invalid, "the runtime must be one of %v", plane.Runtimes)
	}
	if req.Runtime == plane.Python && len(req.Program) == 0 {
		return taskLanguage{}, fault.New("task submit", fault.Invalid, "python3 runs a program, no command line")
	}

	if !mayBePython(req) {
		return c.chooseByType(ctx, req)
	}

	if err := c.loadAbilities(ctx); err != nil {
		return taskLanguage{}, err
	}
	if c.abilitiesReply.Ready {
		return c.chooseForScript(ctx, req)
	}
	if req.Runtime == plane.Python { // some members know only the older name
		req.Runtime = "native"
	}
	return c.chooseByType(ctx, req)
}

// chooseByType returns the language of a task without a look at its source.
func (c *languageChooser) chooseByType(ctx context.Context, req TaskAsk) (taskLanguage, error) {
	if need := neededRuntime(req); c.trustedRuntime(ctx, need) != need {
		return taskLanguage{runtime: need}, nil
	}
	runtime, err := c.runtimes.runtimeToStore(ctx, req)
	return taskLanguage{runtime: runtime}, err
}

// chooseForScript chooses between python3 and Starlark.
func (c *languageChooser) chooseForScript(ctx context.Context, req TaskAsk) (taskLanguage, error) {
	mayUseStarlark := req.Runtime == "auto" && req.Columns == 0 // Starlark cannot use a terminal
	if mayUseStarlark {
		// In the JSON protocol, the name is a task_id and not that of a file.
		if req.Owner != protocolUser && strings.EqualFold(path.Ext(req.Name), ".star") {
			return taskLanguage{runtime: "starlark"}, nil
		}
		if name := c.starlarkNameIn(req.Program); name != "" {
			return taskLanguage{"starlark", "it uses " + name + ", which Python lacks"}, nil
		}
	}

	switch {
	case c.anyMemberRuns(req, c.trustedRuntime(ctx, plane.Python)):
		return taskLanguage{runtime: plane.Python}, nil
	case req.Runtime == plane.Python:
		return taskLanguage{}, c.noPythonError(req)
	case !mayUseStarlark:
		return c.chooseByType(ctx, req)
	case !c.anyMemberRuns(req, "starlark"): // the task has to wait in either language
		return taskLanguage{runtime: plane.Python}, nil
	}
	return taskLanguage{"starlark", plane.NoPython}, nil
}

// noPythonError returns the error for a task that demands python3 in vain.
func (c *languageChooser) noPythonError(req TaskAsk) error {
	if c.anyMemberRuns(req, plane.Python+plane.ForTrusting) {
		return fault.New("task submit", fault.Unsupported, "%s; %s", plane.NoPython, plane.OnlyForOwnTasks)
	}
	return fault.New("task submit", fault.Unsupported, plane.NoPython)
}

// runtimeName returns a name of plane.Runtimes for its usual spellings.
func runtimeName(text string) string {
	name := strings.ToLower(cmp.Or(text, "auto"))
	if name == "python" {
		return plane.Python
	}
	return name
}

// mayBePython reports whether the program of a task is a script for which python3 is not ruled out.
func mayBePython(req TaskAsk) bool {
	if req.Runtime != "auto" && req.Runtime != "native" {
		return req.Runtime == plane.Python
	}
	forWindows := bytes.HasPrefix(req.Program, []byte("MZ")) && bytes.IndexByte(req.Program, 0) >= 0
	return !forWindows && neededRuntime(TaskAsk{Program: req.Program}) == "auto"
}

// starlarkNameIn returns a name that makes program Starlark, or "".
func (c *languageChooser) starlarkNameIn(program []byte) string {
	name, known := c.starlarkNames[string(program)]
	if !known && c.findStarlarkName != nil {
		name = c.findStarlarkName(program)
		c.starlarkNames[string(program)] = name
	}
	return name
}

// loadAbilities sets c.abilitiesReply.
func (c *languageChooser) loadAbilities(ctx context.Context) error {
	if c.abilitiesReply != nil {
		return nil
	}

	ask := plane.Ask{What: plane.AskAbilities}
	r, _, err := c.log.Ask(ctx, ask, false)
	if err != nil || !r.Ready { // this peer's state may be from before the level has risen
		r, err = c.log.askFresh(ctx, ask)
	}
	if err != nil && fault.KindOf(err) != fault.Invalid { // a daemon of an earlier version does not know the question
		return err
	}

	self := c.log.Self()
	for i, report := range r.Reports {
		if report.Peer == self && c.abilities != nil { // a sidecar that has just started is not in the state yet
			r.Reports[i].Runtimes = c.abilities()
		}
	}
	c.abilitiesReply = &r
	return nil
}

// anyMemberRuns reports whether some member, awake or not, could run a task with this runtime.
func (c *languageChooser) anyMemberRuns(req TaskAsk, runtime string) bool {
	onlyPeer := cmp.Or(c.onlyPeer, req.Peer)
	if req.Confidential {
		onlyPeer = c.log.Self()
	}
	t := plane.Task{
		Owner: req.Owner,
		Spec:  plane.Spec{Runtime: runtime, Network: req.Network, Dir: req.Dir, Out: req.Out, Reads: req.Inputs},
	}
	return slices.ContainsFunc(c.abilitiesReply.Reports, func(report plane.Report) bool {
		switch {
		case report.Lacks(t.Ready()) != "":
			return false
		case onlyPeer != "":
			return report.Peer == onlyPeer
		}
		return !t.OnDrive() || report.Runtimes&plane.Unmounted == 0
	})
}

// withLanguageNotes adds a note for each script of op that runs as Starlark although nobody has asked for that.
func withLanguageNotes(notes []string, op *plane.Submit) []string {
	for i := range op.Tasks {
		options, _ := op.Tasks[i].RunOptions()
		if options.WhyStarlark == "" || len(notes) == languageNotesMax {
			continue
		}
		note := op.Tasks[i].Name + " runs as Starlark, not with python3: " + options.WhyStarlark
		if !slices.Contains(notes, note) {
			notes = append(notes, note)
		}
	}
	return notes
}

const languageNotesMax = 20 // of one request
