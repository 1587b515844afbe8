//go:build !linux

package main

import "os/exec"

func startLast(cmd *exec.Cmd) error { return cmd.Start() }
