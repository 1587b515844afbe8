package setup

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"dfs/net/clock"
)

// interruptTimeout is the time that an interrupted command gets to clean up.
const interruptTimeout = 30 * time.Second

// execute runs steps until one fails.
func execute(ctx context.Context, d *dialogue, steps []planStep) error {
	for i, step := range steps {
		if i == 0 || step.reason != steps[i-1].reason {
			d.printLine("\n# %s", step.reason)
		}

		d.printLine("$ %s", step)
		cmd := exec.CommandContext(ctx, findProgram(step.args[0]), step.args[1:]...)
		cmd.Stdout = d.out
		cmd.Stderr = d.errOut
		cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
		cmd.WaitDelay = interruptTimeout
		if step.secret != "" {
			cmd.Stdin = strings.NewReader(step.secret + "\n")
		} else if step.readsTerminal && d.isInteractive() {
			cmd.Stdin = d.tty
		}
		// A backup names its drive, and restic's variables may be relative.
		if step.args[0] == "dfsctl" && !step.readsTerminal {
			cmd.Dir = "/" // inside another drive, dfsctl would choose that one
		}

		switch err := cmd.Run(); {
		case err != nil && !clock.Sleep(ctx, time.Second): // Ctrl-C may have reached the command first
			return stoppedError("interrupted", exitInterrupted)
		case err != nil && !step.optional:
			return fmt.Errorf("setup: stopped at \"%s\": %v", step, err)
		}
	}
	return nil
}

// findProgram prefers the programs of this installation. It also looks into /usr/sbin, which su leaves out of PATH.
func findProgram(name string) string {
	candidates := []string{name, filepath.Join("/usr/sbin", name)}
	if self, err := os.Executable(); err == nil && isOwnProgram(name) {
		candidates = []string{filepath.Join(filepath.Dir(self), name)}
	}
	for _, candidate := range candidates {
		if path, err := exec.LookPath(candidate); err == nil {
			return path
		}
	}
	return name
}
