//go:build !linux

package planecmd

import "os/exec"

// killWithParent does nothing: on this system a command continues when dfsctl is killed.
func killWithParent(*exec.Cmd) {}
