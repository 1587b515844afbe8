package planecmd

import (
	"os"
	"runtime"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"dfs/cmd/internal/cli"
	"dfs/sched/control"
	"dfs/sched/plane"
)

// joinStreams gives a task one pipe for standard output and error if the caller has one file for both, as after 2>&1.
// Nothing else keeps the order of the lines. A task keeps both streams if its output is meant for a later command.
// But a detached task with a log is read in that one file.
func joinStreams(c *cobra.Command, req *control.TaskAsk) {
	detached, _ := c.Flags().GetBool("detach") // false for a command without that flag
	isShownAgain := detached || trustsCache(req) || req.Key != ""
	hasLog := c.Flags().Changed("log")
	if (detached && hasLog) || (!isShownAgain && !cli.WantsJSON(c) && hasOneOutputFile(c)) {
		req.Env = append(req.Env, plane.RunOptions{OneStream: true}.Variables(nil)...)
	}
}

// hasOneOutputFile reports whether standard output and error are the same file, pipe or terminal.
func hasOneOutputFile(c *cobra.Command) bool {
	stdout, isStdoutFile := c.OutOrStdout().(*os.File)
	stderr, isStderrFile := c.ErrOrStderr().(*os.File)
	if !isStdoutFile || !isStderrFile {
		return false
	}

	stdoutInfo, stdoutErr := stdout.Stat()
	stderrInfo, stderrErr := stderr.Stat()
	if stdoutErr != nil || stderrErr != nil {
		return false
	}

	if runtime.GOOS == "windows" && !stdoutInfo.Mode().IsRegular() { // os.SameFile takes all its pipes for one
		return term.IsTerminal(int(stdout.Fd())) && term.IsTerminal(int(stderr.Fd()))
	}
	return os.SameFile(stdoutInfo, stderrInfo)
}
