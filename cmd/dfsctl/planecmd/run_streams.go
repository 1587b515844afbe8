package planecmd

import (
	"os"
	"runtime"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"dfs/cmd/internal/cli"
)

// hasOneOutputFile reports whether standard output and error are the same file, pipe or terminal. With --json,
// the output of tasks does not go there as it is.
func hasOneOutputFile(c *cobra.Command) bool {
	stdout, isStdoutFile := c.OutOrStdout().(*os.File)
	stderr, isStderrFile := c.ErrOrStderr().(*os.File)
	if !isStdoutFile || !isStderrFile || cli.WantsJSON(c) {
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

// isOutputData reports whether a program will probably read the standard output of tasks: it goes to a pipe or a file,
// and not together with standard error. With --json it goes to standard error.
func isOutputData(c *cobra.Command) bool {
	if cli.WantsJSON(c) || hasOneOutputFile(c) {
		return false
	}

	stdout, isFile := c.OutOrStdout().(*os.File)
	if !isFile {
		return true
	}
	info, err := stdout.Stat()
	return err != nil || info.Mode()&os.ModeCharDevice == 0 // terminals and /dev/null are such devices
}
