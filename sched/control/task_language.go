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
// asks the daemon only once.
type languageChooser struct {
	*taskSubmitter
	onlyPeer       string        // the only peer that may run the tasks; "": any
	parentLanguage *taskLanguage // of the task that spawns a child, if the child inherits it

	abilitiesReply *plane.Reply      // the answer to plane.AskAbilities; nil until it is needed
	peerNames      map[string]string // names of members, by the spelling in the request

	records []plane.Report // like abilitiesReply, for tasks outside the sandbox; see loadRecords
	origin  plane.Origin   // of such tasks
}

func (s *taskSubmitter) newLanguageChooser() *languageChooser {
	return &languageChooser{taskSubmitter: s, peerNames: map[string]string{}}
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
	return c.chooseForScript(ctx, req)
}

// chooseByType returns the language of a task without a look at its source.
func (c *languageChooser) chooseByType(ctx context.Context, req TaskAsk) (taskLanguage, error) {
	if need := neededRuntime(req); req.NoSandbox || c.trustedRuntime(ctx, req, need) != need {
		return taskLanguage{runtime: need}, nil
	}
	runtime, err := c.runtimes.runtimeToStore(ctx, req)
	return taskLanguage{runtime: runtime}, err
}

// chooseForScript chooses between python3 and Starlark. Starlark gives other answers without an error, so the text of a
// script never selects it.
func (c *languageChooser) chooseForScript(ctx context.Context, req TaskAsk) (taskLanguage, error) {
	mayUseStarlark := req.Runtime == "auto" && req.Columns == 0 // Starlark cannot use a terminal
	fromProtocol := req.Owner == protocolUser                   // its name is a task_id, and not that of a file

	switch {
	case mayUseStarlark && !fromProtocol && strings.EqualFold(path.Ext(req.Name), ".star"):
		return taskLanguage{runtime: "starlark"}, nil
	case c.anyMemberRuns(req, c.trustedRuntime(ctx, req, plane.Python)):
		return taskLanguage{runtime: plane.Python}, nil
	case req.Runtime != plane.Python && !mayUseStarlark:
		return c.chooseByType(ctx, req)
	case mayUseStarlark && !c.anyMemberRuns(req, "starlark"): // the task has to wait in any language
		return taskLanguage{runtime: plane.Python}, nil
	case mayUseStarlark && fromProtocol:
		return taskLanguage{"starlark", plane.NoPython + "; " + c.pythonRemedy(req)}, nil
	}

	err := fault.New("task submit", fault.Unsupported, "%s; %s", plane.NoPython, c.pythonRemedy(req))
	if mayUseStarlark {
		return taskLanguage{}, fault.Advise(err, "if the script is Starlark, the same command with --runtime starlark")
	}
	return taskLanguage{}, fault.Advise(err, "submit the task again when a peer has both")
}

// pythonRemedy says what a cluster needs in which no member runs req with python3.
func (c *languageChooser) pythonRemedy(req TaskAsk) string {
	switch {
	case c.anyMemberRuns(req, plane.Python+plane.ForTrusting):
		return plane.OnlyForOwnTasks
	case c.anyMemberRuns(req, "native"), c.anyMemberRuns(req, "native"+plane.ForTrusting):
		return "install the package python3 on such a peer with Linux, and run dfsd reload there"
	}
	return "the sandbox needs Linux, and most containers lack it"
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

// loadAbilities sets c.abilitiesReply.
func (c *languageChooser) loadAbilities(ctx context.Context) error {
	if c.abilitiesReply != nil {
		return nil
	}

	r, _, err := c.log.Ask(ctx, plane.Ask{What: plane.AskAbilities}, false)
	if err != nil {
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
