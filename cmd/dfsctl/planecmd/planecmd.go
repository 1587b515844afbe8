// Package planecmd has the commands of dfsctl for the control plane: tasks, their scheduling, and shared objects such
// as keys and queues. They send requests to the sidecar of the selected peer (sched/control).
//
// The tests that run them against a peer are those of dfsctl.
package planecmd

import (
	"io"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/host/mounttab"
)

// SubcommandFactory makes the commands. Its fields are what they need to know of the drive.
type SubcommandFactory struct {
	Mounts    func() ([]mounttab.Mount, error)
	PeerNames cobra.CompletionFunc
	Progress  func(io.Writer) (show func(string), clear func()) // makes a line of progress
}

// Programs returns the commands that run tasks and control their scheduling.
func (x *SubcommandFactory) Programs() []*cobra.Command {
	return []*cobra.Command{x.runCmd(), x.taskCmd(), schedCmd(), planeCmd()}
}

// Objects returns the commands for shared objects.
func (x *SubcommandFactory) Objects() []*cobra.Command {
	return []*cobra.Command{x.kvCmd(), queueCmd(), semCmd(), bankCmd(), deadlockCmd()}
}

// Models returns the commands for the cluster's table of processes and for its memories.
func (x *SubcommandFactory) Models() []*cobra.Command { return []*cobra.Command{procCmd(), memCmd()} }
