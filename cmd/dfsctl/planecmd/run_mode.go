package planecmd

import (
	"os"
	"slices"
	"strings"

	"dfs/cmd/internal/cli"
	"dfs/sched/control"
)

// chooseMode decides whether a task runs outside the sandbox. It comes after all that selects the peer.
func (b *requestBuilder) chooseMode(d *taskDraft) error {
	req := &d.req
	req.NoSandbox = req.NoSandbox || req.GPUs > 0
	switch {
	case req.NoSandbox && d.keepsSandbox:
		return runError(cli.Hint(refusal("a task with --sandbox can have neither --no-sandbox nor GPUs"),
			"leave out one of them"))
	case req.NoSandbox && trustsCache(req):
		return runError(cli.Hint(refusal("a task outside the sandbox may read anything, so its result is never reused"),
			"the same command without --cached"))
	case !req.NoSandbox && b.leavesSandboxByDefault(d):
		req.NoSandbox = true
		b.note(cli.Printable(d.jobScript.file) + " runs outside the sandbox, as under Slurm; --sandbox keeps it inside")
	}
	if !req.NoSandbox {
		return nil
	}

	req.MayWait = b.isDetached
	if d.jobScript != nil && !d.jobScript.ExportsOnlyList {
		req.Env = slices.Concat(softwareVariables(os.Environ()), req.Env) // the last value counts
	}
	return nil
}

// leavesSandboxByDefault reports whether d is a Slurm script that every machine admits which could run it otherwise.
func (b *requestBuilder) leavesSandboxByDefault(d *taskDraft) bool {
	req := &d.req
	isInterpreted := slices.Contains([]string{"starlark", "wasm"}, strings.ToLower(req.Runtime)) ||
		strings.HasSuffix(strings.ToLower(req.Name), ".star")
	if d.jobScript == nil || d.keepsSandbox || trustsCache(req) || isInterpreted {
		return false
	}

	ask := control.ModeAsk{
		Mount:        req.Mount,
		Peer:         req.Peer,
		CPUs:         req.CPUs,
		Network:      req.Network,
		Confidential: req.Confidential,
		OnDrive:      req.Dir+req.Out+req.Log+req.ErrorLog != "" || len(req.Inputs) > 0,
	}
	mode, isKnown := b.modes[ask]
	if !isKnown {
		mode, _ = callPlane[control.Mode](b.cmd, "task/mode", ask) // the submission reports an error that matters
		b.modes[ask] = mode
	}
	return mode.NoSandbox
}

// softwareVariableNames are the variables that select software. Others may hold secrets, and every machine can read a
// task's variables.
var softwareVariableNames = []string{"PATH", "LD_LIBRARY_PATH", "PYTHONPATH", "VIRTUAL_ENV", "CONDA_PREFIX",
	"CONDA_DEFAULT_ENV", "R_LIBS_USER", "JAVA_HOME", "LANG", "TZ"}

// softwareVariables returns the part of an environment that a Slurm script outside the sandbox inherits.
func softwareVariables(environment []string) (variables []string) {
	for _, variable := range environment {
		name, _, _ := strings.Cut(variable, "=")
		if slices.Contains(softwareVariableNames, name) || strings.HasPrefix(name, "LC_") {
			variables = append(variables, variable)
		}
	}
	return variables
}
