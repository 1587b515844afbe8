package main

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
)

// startLowPriority starts a command that gets the processors only when no test wants them. Linux divides processor time
// among sessions first, and every daemon has its own. So the command needs a session with a low priority, too.
func startLowPriority(cmd *exec.Cmd) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) } // Ctrl-C does not reach it
	if err := cmd.Start(); err != nil {
		return err
	}
	// Where the system refuses these, the command only runs sooner.
	_ = os.WriteFile(fmt.Sprintf("/proc/%d/autogroup", cmd.Process.Pid), []byte("19"), 0)
	_ = syscall.Setpriority(syscall.PRIO_PGRP, cmd.Process.Pid, 19)
	return nil
}
