package planecmd

import (
	"bytes"
	"cmp"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
	"dfs/sched/control"
)

// A task differs from a local program in ways that surprise people. These notes on standard error name the cure. They
// change no exit code.

// printNote prints a note, unless text is empty.
func printNote(c *cobra.Command, text string) {
	if text != "" {
		io.WriteString(c.ErrOrStderr(), "note: "+text+"\n")
	}
}

// printWarning prints a line, unless it is empty.
func printWarning(c *cobra.Command, line string) {
	if line != "" {
		io.WriteString(c.ErrOrStderr(), line+"\n")
	}
}

// printSubmissionNotes prints the notes of the sidecar about a request.
func printSubmissionNotes(c *cobra.Command, doc control.Submitted) {
	for _, text := range doc.Notes {
		printNote(c, cli.PrintableText(text))
	}
}

// unsetVariableNote returns a note if --env names a variable that the caller does not have.
func unsetVariableNote(env []string) string {
	for _, v := range env {
		if _, ok := os.LookupEnv(v); !ok && !strings.Contains(v, "=") {
			return "--env " + cli.ShellQuote(v) + " passes no value; export the variable, or write --env NAME=VALUE"
		}
	}
	return ""
}

// printTaskNotes prints the notes on the tasks that v has shown.
func (x *SubcommandFactory) printTaskNotes(c *cobra.Command, req *control.TaskAsk, v *outputViewer) {
	if v.reusedResult && trustsCache(req) {
		printNote(c, "--cached reused an earlier result; of the files that the program reads, "+
			"only the --input files were checked")
	}
	if v.firstFailure != nil {
		x.explainFailure(c, req, v.firstFailure)
	}
}

func trustsCache(req *control.TaskAsk) bool { return req.Cached != nil && *req.Cached }

var pythonByPath = regexp.MustCompile(`^#!.*/env\s.*python`)

// startsPython reports whether a shell would take the task's Python from PATH.
func startsPython(req *control.TaskAsk) bool {
	switch {
	case req.Program == nil:
		return len(req.Command) > 0 && strings.HasPrefix(req.Command[0], "python")
	case bytes.HasPrefix(req.Program, []byte("#!")):
		return pythonByPath.Match(req.Program)
	}
	return strings.HasSuffix(req.Name, ".py") && req.Runtime != "starlark"
}

// unusedVenvNote returns a note if the caller has activated a venv or a conda environment that the task lacks.
func (x *SubcommandFactory) unusedVenvNote(req *control.TaskAsk) string {
	venv := os.Getenv("VIRTUAL_ENV")
	dir := cmp.Or(venv, os.Getenv("CONDA_PREFIX"))
	isInTaskEnv := slices.ContainsFunc(req.Env, func(v string) bool {
		usesPath := req.Program == nil || bytes.HasPrefix(req.Program, []byte("#!"))
		return strings.Contains(v, dir) && (usesPath || strings.HasPrefix(v, "PYTHONPATH="))
	})

	const advice = "use dfsctl run --env PATH -- python"
	switch {
	case dir == "", len(req.Command) > 0 && strings.Contains(req.Command[0], filepath.Base(dir)+"/bin/"):
		return ""
	case (req.NoSandbox || x.isOnDrive(dir)) && isInTaskEnv:
		return ""
	case req.NoSandbox, x.isOnDrive(dir):
		return "tasks do not inherit the active environment " + cli.ShellQuote(dir) + "; " + advice
	case isInTaskEnv:
		return "tasks find " + cli.ShellQuote(dir) +
			" only on peers whose task-paths have it, and root's tasks never do"
	case venv != "":
		return "tasks cannot see the venv " + cli.ShellQuote(venv) +
			"; create one on the drive with /usr/bin/python3, " +
			"and use dfsctl run -- VENV/bin/python"
	}
	return "tasks do not inherit the conda environment " + cli.ShellQuote(dir) + "; create one on the drive, " +
		"or show it with dfsd config set task-paths, and " + advice
}

func (x *SubcommandFactory) isOnDrive(name string) bool {
	mounts, _ := x.Mounts() // after an error, nothing is on the drive
	abs, _ := physicalAbs(name)
	_, _, ok := mounttab.Containing(mounts, peerconf.ResolveParent(abs))
	return ok
}
