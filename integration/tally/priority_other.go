//go:build !linux

package main

import "os/exec"

func startLowPriority(cmd *exec.Cmd) error { return cmd.Start() }
