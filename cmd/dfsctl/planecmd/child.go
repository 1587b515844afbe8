package planecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

// argsThenCommand wants n arguments, and allows a command after --.
func argsThenCommand(n int) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if dash := c.ArgsLenAtDash(); dash >= 0 {
			if dash != n || len(args) == n {
				return fmt.Errorf("want %d arguments, then -- and a command", n)
			}
			return nil
		}
		return cobra.ExactArgs(n)(c, args)
	}
}

// runCommand runs a command with additional variables. It returns the exit code as an error. As in a
// shell, the code is 128 + N if signal N has killed the command.
func runCommand(c *cobra.Command, command []string, stdin io.Reader, env ...string) error {
	cmd := exec.CommandContext(c.Context(), command[0], command[1:]...)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = 5 * time.Second
	if stdin == nil {
		stdin = c.InOrStdin()
	}
	cmd.Stdin = stdin
	cmd.Stdout = c.OutOrStdout()
	cmd.Stderr = c.ErrOrStderr()
	cmd.Env = append(os.Environ(), env...)
	killWithParent(cmd)

	err := cmd.Run()
	var exit *exec.ExitError
	switch {
	case errors.As(err, &exit):
		if status, ok := exit.Sys().(syscall.WaitStatus); ok && status.Signaled() {
			return cli.SilentExitCode(128 + int(status.Signal()))
		}
		return cli.SilentExitCode(exit.ExitCode())
	case errors.Is(err, exec.ErrNotFound) || errors.Is(err, os.ErrNotExist):
		return fault.New("run", fault.NotExist, "%s", command[0])
	}
	return fault.WrapKind("run "+command[0], fault.Other, err)
}

// callPlaneUncancelled is like callPlane, but sends the request even after Ctrl-C.
func callPlaneUncancelled[D any](c *cobra.Command, verb string, req any) (doc D, err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.Context()), 10*time.Second)
	defer cancel()
	before := c.Context()
	c.SetContext(ctx)
	defer c.SetContext(before)
	return callPlane[D](c, verb, req)
}
