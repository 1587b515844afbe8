package main

import (
	"os"
	"runtime"

	"github.com/spf13/cobra"

	"dfs/fs/mount/echo"
	"dfs/fs/mount/guard"
)

// The hidden commands of the processes that a daemon starts for its mount.
const guardName, echoName = "guard", "echo"

// companionArgs returns the command line of such a process; empty on systems without them.
func companionArgs(name string) []string {
	if runtime.GOOS != "linux" {
		return nil
	}
	return []string{"/proc/self/exe", name}
}

func guardCommand() *cobra.Command {
	return &cobra.Command{
		Use:                guardName,
		Short:              "the guard of a mount; the daemon starts it",
		Hidden:             true,
		DisableFlagParsing: true,
		RunE:               func(*cobra.Command, []string) error { return guard.Main(os.Args[1:]) },
	}
}

func echoCommand() *cobra.Command {
	return &cobra.Command{
		Use:    echoName,
		Short:  "repeats changes for inotify; the daemon starts it",
		Hidden: true,
		RunE:   func(*cobra.Command, []string) error { return echo.Main() },
	}
}
