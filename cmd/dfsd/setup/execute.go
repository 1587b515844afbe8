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
	for i, s := range steps {
		if i == 0 || s.reason != steps[i-1].reason {
			d.printLine("\n# %s", s.reason)
		}

		d.printLine("$ %s", s)
		cmd := exec.CommandContext(ctx, findProgram(s.args[0]), s.args[1:]...)
		cmd.Stdout = d.out
		cmd.Stderr = d.errOut
		cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
		cmd.WaitDelay = interruptTimeout
		if s.secret != "" {
			cmd.Stdin = strings.NewReader(s.secret + "\n")
		} else if s.readsTerminal && d.isInteractive() {
			cmd.Stdin = d.tty
		}
		// A backup names its drive, and restic's variables may be relative.
		if s.args[0] == "dfsctl" && !s.readsTerminal {
			cmd.Dir = "/" // inside another drive, dfsctl would choose that one
		}

		switch err := cmd.Run(); {
		case err != nil && !clock.Sleep(ctx, time.Second): // Ctrl-C may have reached the command first
			return stoppedError("interrupted", exitInterrupted)
		case err != nil && !s.optional:
			return fmt.Errorf("setup: stopped at \"%s\": %v", s, err)
		}
	}
	return nil
}

// findProgram prefers the programs of this installation. It also looks into /usr/sbin, which su leaves out of PATH.
func findProgram(name string) string {
	places := []string{name, filepath.Join("/usr/sbin", name)}
	if self, err := os.Executable(); err == nil && isOwnProgram(name) {
		places = []string{filepath.Join(filepath.Dir(self), name)}
	}
	for _, place := range places {
		if path, err := exec.LookPath(place); err == nil {
			return path
		}
	}
	return name
}
