package planecmd

import (
	"bytes"
	"cmp"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/mounttab"
	"dfs/cmd/internal/peerconf"
	"dfs/sched/control"
)

// A task differs from a local program in ways that surprise people. These notes on standard error name the cure. They
// change no exit code.

// note prints a note, unless text is empty.
func note(c *cobra.Command, text string) {
	if text != "" {
		io.WriteString(c.ErrOrStderr(), "note: "+text+"\n")
	}
}

// noteLanguages prints which of the submitted scripts run as Starlark unasked.
func noteLanguages(c *cobra.Command, doc control.Submitted) {
	for _, text := range doc.Notes {
		note(c, cli.PrintableText(text))
	}
}

// ignoredCall returns a warning if the task will ignore --args or --function.
func ignoredCall(ask *control.TaskAsk, hasArgs bool) string {
	byFirstLine := slices.Contains([]string{"", "auto", "native"}, ask.Runtime)
	switch {
	case hasArgs && ask.Function == "":
		return "warning: --args is ignored without --function; name the function, as in --function main"
	case ask.Function != "" && byFirstLine && bytes.HasPrefix(ask.Program, []byte("#!")):
		return "warning: --function is ignored for a script with a #! line; if it is Python, add --runtime python3"
	}
	return ""
}

// unreadInput returns a note if in has input, or may get some. It reads nothing, because the input may be meant for the
// loop of a script.
func unreadInput(in io.Reader) string {
	f, ok := in.(*os.File)
	if !ok {
		return ""
	}
	info, err := f.Stat()
	if err != nil {
		return ""
	}
	unread := info.Mode()&fs.ModeNamedPipe != 0 && !drained(f)
	if info.Mode().IsRegular() {
		at, err := f.Seek(0, io.SeekCurrent)
		unread = err == nil && at < info.Size()
	}
	if !unread {
		return ""
	}
	return "the task does not get this standard input; dfsctl run -i sends it, and <" + os.DevNull + " ends this note"
}

// unsetVariable returns a note if --env names a variable that the caller does not have.
func unsetVariable(env []string) string {
	for _, v := range env {
		if _, ok := os.LookupEnv(v); !ok && !strings.Contains(v, "=") {
			return "--env " + cli.Quoted(v) + " passes no value; export the variable, or write --env NAME=VALUE"
		}
	}
	return ""
}

// explainFailure prints the likely reasons why a task has failed although its command works in the caller's shell.
func (x *Commands) explainFailure(c *cobra.Command, ask *control.TaskAsk, t control.TaskInfo) {
	note(c, cmp.Or(x.unseenFile(ask, t.Command), sandboxNote(ask, t)))
	note(c, x.unusedVenv(ask))
	if slices.ContainsFunc(ask.Command, isSeparator) {
		note(c, "the program got ::: as an argument; for a task for each input, use dfsctl run --each")
	}
	if os.Getuid() == 0 && strings.Contains(t.Error, "working directory") &&
		strings.Contains(t.Error, "permission denied") {
		note(c, "root's tasks cannot enter the private folders of others; "+
			"dfsd config set task-group GROUP lets people run tasks as themselves, without sudo")
	}
}

// sandboxNote returns a note if a native program may have failed because of its sandbox.
func sandboxNote(ask *control.TaskAsk, t control.TaskInfo) string {
	native := ask.Program == nil || ask.Runtime == "native" || bytes.HasPrefix(ask.Program, []byte("#!")) ||
		bytes.HasPrefix(ask.Program, []byte("\x7fELF")) || strings.Contains(t.Error, "NotFoundError") // of python3
	if !native || t.Cause != "exited" && exitCode(t) != 127 {
		return ""
	}
	cause := "hide a file"
	if ask.Network {
		cause = "refuse a unix socket because of --network, or " + cause
	}
	return "if this works in a shell, the task's sandbox may " + cause + "; on " + cli.Printable(t.Peer) +
		", dfsd config set task-paths /opt/NAME shows more, except to root's tasks"
}

// unseenFile returns a note if a word names a file of the current directory, and that is not on the drive.
func (x *Commands) unseenFile(ask *control.TaskAsk, words []string) string {
	if ask.Dir != "" || x.onDrive(".") {
		return ""
	}
	for _, word := range words {
		if _, err := os.Lstat(word); err == nil && !filepath.IsAbs(word) {
			return "the task cannot see " + cli.Quoted(word) + ", because this directory is not on the drive; " +
				"copy the files there, and start it from there"
		}
	}
	return ""
}

func (x *Commands) unusedVenv(ask *control.TaskAsk) string {
	venv := os.Getenv("VIRTUAL_ENV")
	switch {
	case venv == "":
		return ""
	case !x.onDrive(venv):
		return "tasks cannot see the venv " + cli.Quoted(venv) + "; create one on the drive with /usr/bin/python3, " +
			"and use dfsctl run -- VENV/bin/python"
	case strings.Contains(strings.Join(ask.Env, " "), venv),
		len(ask.Command) > 0 && strings.Contains(ask.Command[0], filepath.Base(venv)+"/bin/"):
		return ""
	}
	return "tasks do not inherit the active venv; use dfsctl run --env PATH -- python"
}

func (x *Commands) onDrive(name string) bool {
	mounts, _ := x.Mounts() // after an error, nothing is on the drive
	abs, _ := filepath.Abs(name)
	_, _, ok := mounttab.Containing(mounts, peerconf.Resolved(abs))
	return ok
}
