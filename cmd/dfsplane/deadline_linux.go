package main

import (
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"dfs/net/fault"
)

// sigevent is the kernel's struct of that name. A notify of 0 asks for a signal.
type sigevent struct {
	value         uintptr
	signo, notify int32
	_             [56]byte
}

// newDeadline returns a worker.Options.Deadline. A timer of the kernel kills this process, which works even while the
// process is stopped, and the kernel then kills its programs. The timer does not count a suspension of the machine,
// during which no program runs either.
func newDeadline() (func(time.Duration), error) {
	event := sigevent{signo: int32(unix.SIGKILL)}
	var timer int32
	if _, _, errno := unix.Syscall(unix.SYS_TIMER_CREATE, unix.CLOCK_MONOTONIC, uintptr(unsafe.Pointer(&event)),
		uintptr(unsafe.Pointer(&timer))); errno != 0 {
		return nil, fault.WrapKind("create timer", fault.Other, errno)
	}
	return func(in time.Duration) {
		at := unix.ItimerSpec{Value: unix.NsecToTimespec(in.Nanoseconds())}
		// It fails only for an unknown timer or a negative time.
		unix.Syscall6(unix.SYS_TIMER_SETTIME, uintptr(timer), 0, uintptr(unsafe.Pointer(&at)), 0, 0, 0)
	}, nil
}
