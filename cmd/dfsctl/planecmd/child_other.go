//go:build !linux

package planecmd

import "os/exec"

// dieWith does nothing: on this system a command continues when dfsctl is killed.
func dieWith(*exec.Cmd) {}
