// Package call has the messages between a test and the agent in its guest. They are encoded with gob. The agent begins
// with an empty Result, and then answers each Command with a Result.
package call

import "time"

// Port is the name of the virtio port that carries the messages.
const Port = "dfs.agent"

// Command is lines of shell, which root runs.
type Command struct {
	Lines  string
	Within time.Duration // by the guest's clock; afterwards the command is killed
}

// Result is the outcome of a Command.
type Result struct {
	Output string // standard output and error
	Code   int    // exit code; -1 if the command was killed or did not start
}
