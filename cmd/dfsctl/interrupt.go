package main

import (
	"os"
	"os/signal"
	"runtime"
	"slices"
	"time"

	"github.com/spf13/cobra"
)

const (
	exitInterrupted  = 130 // as a shell reports a death by SIGINT
	ownSignalWaitMax = 5 * time.Second
)

// endlessCommands go on until Ctrl-C. So do some others with a flag; see endsWithInterrupt.
var endlessCommands = []string{
	"dfsctl dashboard", "dfsctl kv watch", "dfsctl lab", "dfsctl serve webdav", "dfsctl top", "dfsctl watch",
}

// endsWithInterrupt reports whether Ctrl-C is the normal end of c, with the flags that it was given.
func endsWithInterrupt(c *cobra.Command) bool {
	has := func(flag string) bool {
		on, _ := c.Flags().GetBool(flag) // each case asks for a flag of its command
		return on
	}

	switch c.CommandPath() {
	case "dfsctl events":
		return has("follow")
	case "dfsctl queue receive":
		return has("subscribe")
	case "dfsctl status":
		return has("watch")
	case "dfsctl sync run":
		return !has("once")
	}
	return slices.Contains(endlessCommands, c.CommandPath())
}

// recordInterrupt begins to look for SIGINT. The result ends that, and reports whether one has come.
func recordInterrupt() (interrupted func() bool) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt)
	return func() bool {
		signal.Stop(signals) // waits for a signal that is on its way to the channel
		return len(signals) > 0
	}
}

// interruptWasIgnored is true in the background jobs of a script, for example. signal.Notify erases that fact.
var interruptWasIgnored = signal.Ignored(os.Interrupt)

// dieOfInterrupt ends this process by SIGINT. After any exit code, even 130, a shell assumes that the program has used
// Ctrl-C for a purpose of its own, and goes on with its script. Windows has no such death, and there it returns.
func dieOfInterrupt() {
	if runtime.GOOS == "windows" {
		return
	}

	// The kernel does not let the first process of a container die of its own signal.
	if self, err := os.FindProcess(os.Getpid()); err == nil && self.Pid != 1 && !interruptWasIgnored {
		signal.Reset(os.Interrupt)
		if self.Signal(os.Interrupt) == nil {
			time.Sleep(ownSignalWaitMax) // another thread may get the signal
		}
	}
	os.Exit(exitInterrupted)
}
