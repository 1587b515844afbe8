package main

import (
	"os"
	"syscall"
)

// dieWithParent gives a process its own process group, so that only its parent gets Ctrl-C and can end it in order. The
// kernel kills the process when its parent is killed.
func dieWithParent() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// endWithParent is dieWithParent for processes that must clean up: they are told to end.
func endWithParent() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
}

func tellToEnd(p *os.Process) error { return p.Signal(syscall.SIGTERM) }

// detached gives a process its own session, so that it continues after this process and its terminal are gone.
func detached() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }
