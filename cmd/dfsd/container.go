package main

import (
	"os"
	"path"
	"slices"
	"strings"
)

// The kernel gives the number 0 to all callers outside the daemon's process namespace.
const (
	callersUnknownProblem = "this peer cannot see the programs outside its container: " +
		"after a crash their locks may stay, and they cannot be killed while they wait for the drive"
	shareProcessesFix = "create the container with --pid host"
)

// inOwnPIDNamespace reports whether this process namespace was made for a peer. Its first process is then dfsd, or an
// engine's init that runs dfsd. A container with a whole system does not count, because the drive's users are inside.
func inOwnPIDNamespace() bool {
	command, _ := os.ReadFile("/proc/1/cmdline") // other systems have no such namespaces
	words := strings.Split(string(command), "\x00")
	program := words[min(slices.Index(words, "--")+1, len(words)-1)]
	return path.Base(program) == "dfsd"
}
