package jail

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// This file is process 1 of a sandbox after it has started the program. The rules of first_linux.go apply.

// supervise reaps processes, delivers signals to the program's process group, and starts the connector when it is
// needed. It returns true when the program has ended and its group is empty, and false if the runner has gone.
//
//go:nosplit
//go:norace
func supervise() bool {
	group := uintptr(-*cellValue(pid1.programPID))
	connector := cellValue(pid1.connectorPID)
	runnerPoll := &pid1.pollFDs[0]
	childPoll := &pid1.pollFDs[1]
	connectPoll := &pid1.pollFDs[2]
	runnerPoll.Fd = runnerFD
	childPoll.Fd = *cellValue(pid1.sigchldFD)
	runnerPoll.Events = unix.POLLIN
	childPoll.Events = unix.POLLIN
	connectPoll.Events = unix.POLLIN

	for programEnded, connectorFailed := false, false; ; {
		connectPoll.Fd = pid1.connectListenerFD
		if *connector > 0 {
			connectPoll.Fd = -1
		}
		if errno := awaitEvent(programEnded, connectorFailed); errno == unix.EINTR {
			continue
		} else if errno != 0 {
			return false
		}

		switch {
		case connectPoll.Revents == 0:
			connectorFailed = false
		case connectPoll.Revents&unix.POLLIN == 0: // no process has the filter any more
			pid1.connectListenerFD = -1
		case connectorFailed || pid1.connectorStep == 0:
			refuseConnect()
			connectorFailed = false
		case handOverCall():
			runSteps(pid1.connectorStep)
			connectorFailed = *connector <= 0
			if connectorFailed {
				abandonCalls()
			}
		}

		if runnerPoll.Revents != 0 && !forwardSignal(group, programEnded) {
			return false
		}

		if childPoll.Revents == 0 && !programEnded {
			continue
		}
		rawSyscall(unix.SYS_READ, uintptr(childPoll.Fd), uintptr(unsafe.Pointer(&pid1.signalInfo)),
			unsafe.Sizeof(pid1.signalInfo), 0)
		for pid := reap(); pid > 0; pid = reap() {
			if pid == *connector {
				*connector = -1
				connectorFailed = true
				abandonCalls()
			} else if pid == *cellValue(pid1.programPID) && !programEnded {
				pid1.report.code = int32(pid1.waitStatus >> 8 & 0xff)
				pid1.report.signal = int32(pid1.waitStatus & 0x7f)
				if pid1.report.signal != 0 {
					pid1.report.code = 128 + pid1.report.signal
				}
				programEnded = true
			}
		}

		if !programEnded {
			continue
		}
		if signalGroup(group, 0) != 0 {
			group = noGroup        // another process may get the number
			if hasUnreadSignal() { // it may have awaitAllFlag
				continue
			}
			if !pid1.awaitsAll || !hasProgramChildren() {
				return true
			}
		}
		if pid1.report.remaining != groupRemains {
			reportEnd(groupRemains)
		}
	}
}

// noGroup is a process group as kill(2) takes it, with a number that no process can have.
const noGroup = ^uintptr(1 << 30)

const groupPollNanos = 20_000_000

// awaitEvent polls pid1.pollFDs.
//
//go:nosplit
//go:norace
func awaitEvent(programEnded, connectorFailed bool) unix.Errno {
	timeout := uintptr(unsafe.Pointer(&pid1.timeout))
	switch {
	case connectorFailed:
		pid1.timeout.Nsec = 0
	case programEnded: // no signal tells that a process has left the group
		pid1.timeout.Nsec = groupPollNanos
	default:
		timeout = 0
	}

	_, errno := rawSyscall(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&pid1.pollFDs)), 3, timeout, 0)
	return errno
}

// forwardSignal reads a signal from the runner, and sends it to the program's group. It returns false if the runner has
// gone.
//
//go:nosplit
//go:norace
func forwardSignal(group uintptr, programEnded bool) bool {
	if n, _ := rawSyscall(unix.SYS_READ, runnerFD, uintptr(unsafe.Pointer(&pid1.signal)), 1, 0); n != 1 {
		return false
	}

	pid1.awaitsAll = pid1.awaitsAll || pid1.signal&awaitAllFlag != 0
	pid1.signal &^= awaitAllFlag
	if signalGroup(group, pid1.signal) != 0 && !programEnded {
		// A bare program has not made its group yet.
		rawSyscall(unix.SYS_KILL, -group, uintptr(pid1.signal), 0, 0)
	}
	return true
}

//go:nosplit
//go:norace
func signalGroup(group uintptr, signal byte) unix.Errno {
	_, errno := rawSyscall(unix.SYS_KILL, group, uintptr(signal), 0, 0)
	return errno
}

//go:nosplit
//go:norace
func hasUnreadSignal() bool {
	n, _ := rawSyscall(unix.SYS_RECVFROM, runnerFD, uintptr(unsafe.Pointer(&pid1.signal)), 1,
		unix.MSG_PEEK|unix.MSG_DONTWAIT)
	return n == 1
}

// hasProgramChildren reports whether process 1 has a child other than the connector. It adopts all orphans, so without
// such a child no process of the program is left.
//
//go:nosplit
//go:norace
func hasProgramChildren() bool {
	text := &pid1.childPIDText
	n, errno := rawSyscall(unix.SYS_PREAD64, uintptr(*cellValue(pid1.childListFD)), uintptr(unsafe.Pointer(text)),
		unsafe.Sizeof(*text), 0)

	children := 0
	for i := uintptr(0); errno == 0 && i < n && i < uintptr(len(text)); i++ {
		if text[i] == ' ' {
			children++
		}
	}
	if *cellValue(pid1.connectorPID) > 0 {
		children--
	}
	return children > 0
}

//go:nosplit
//go:norace
func reportEnd(remaining remainder) {
	runSteps(pid1.measureStep)
	pid1.report.scratchFull = *cellValue(pid1.freeBlocks) == 0
	pid1.report.remaining = remaining
	sendReport()
}

// reportGroupEnd sends the last report. If daemons remain, it returns only when the runner has seen them.
//
//go:nosplit
//go:norace
func reportGroupEnd() {
	if connector := *cellValue(pid1.connectorPID); connector > 0 {
		rawSyscall(unix.SYS_KILL, uintptr(connector), uintptr(unix.SIGKILL), 0, 0)
		rawSyscall(unix.SYS_WAIT4, uintptr(connector), 0, 0, 0)
	}

	child := reap()
	for child > 0 {
		child = reap()
	}
	if child < 0 {
		reportEnd(nothingRemains)
		return
	}

	reportEnd(daemonsRemain)
	for n := uintptr(1); n == 1; {
		n, _ = rawSyscall(unix.SYS_READ, runnerFD, uintptr(unsafe.Pointer(&pid1.signal)), 1, 0)
	}
}

// reap returns a process that has ended, with its status in pid1.waitStatus. The result is 0 if none has, and negative
// if there is no child at all.
//
//go:nosplit
//go:norace
func reap() int32 {
	pid, _ := rawSyscall(unix.SYS_WAIT4, ^uintptr(0), uintptr(unsafe.Pointer(&pid1.waitStatus)), unix.WNOHANG, 0)
	return int32(pid)
}

// refuseConnect fails a connect call for which no connector could be started, as at the task's limit of processes.
//
//go:nosplit
//go:norace
func refuseConnect() {
	if receiveCall() {
		refuseCall(unix.EAGAIN)
	}
}

// receiveCall reads a call into pid1.notif. It returns false if the caller has gone.
//
//go:nosplit
//go:norace
func receiveCall() bool {
	pid1.notif = seccompNotif{}
	_, errno := rawSyscall(unix.SYS_IOCTL, listenerFD, unix.SECCOMP_IOCTL_NOTIF_RECV,
		uintptr(unsafe.Pointer(&pid1.notif)), 0)
	return errno == 0
}

// handOverCall takes a call while no connector runs, and reports whether the call needs one. The connector then finds
// it at the start of its callsFD.
//
//go:nosplit
//go:norace
func handOverCall() bool {
	calls := *cellValue(pid1.pendingCallsFD)
	if calls < 0 {
		return true
	}
	if !receiveCall() {
		return false
	}
	if isCallForNSCD() {
		refuseCall(unix.ENOENT)
		return false
	}

	_, errno := rawSyscall(unix.SYS_PWRITE64, uintptr(calls), uintptr(unsafe.Pointer(&pid1.notif)),
		unsafe.Sizeof(pid1.notif), 0)
	if errno != 0 {
		refuseCall(unix.EAGAIN)
	}
	return errno == 0
}

// nscdSocket exists in no sandbox. The C library tries it before it looks up a user, as bash does at its start. A
// connector for that call would take longer to start than the sandbox.
const nscdSocket = "/var/run/nscd/socket\x00"

// isCallForNSCD reports whether the address of the call in pid1.notif is nscdSocket.
//
//go:nosplit
//go:norace
func isCallForNSCD() bool {
	pid1.iov[0] = uintptr(unsafe.Pointer(&pid1.address))
	pid1.iov[1] = uintptr(len(nscdSocket))
	pid1.remoteIov[0] = uintptr(pid1.notif.arguments[1]) + familyBytes
	pid1.remoteIov[1] = uintptr(len(nscdSocket))
	n, _, _ := syscall.RawSyscall6(unix.SYS_PROCESS_VM_READV, uintptr(pid1.notif.pid),
		uintptr(unsafe.Pointer(&pid1.iov)), 1, uintptr(unsafe.Pointer(&pid1.remoteIov)), 1, 0)

	for i := range len(nscdSocket) {
		if pid1.address[i] != nscdSocket[i] {
			return false
		}
	}
	return n == uintptr(len(nscdSocket))
}

// abandonCalls fails the calls of a connector that has ended: see mapPendingCalls. The kernel rejects the id of a call
// that was answered.
//
//go:nosplit
//go:norace
func abandonCalls() {
	for offset := uintptr(0); ; offset += unsafe.Sizeof(pid1.notif) {
		if n, _ := rawSyscall(unix.SYS_PREAD64, uintptr(*cellValue(pid1.pendingCallsFD)),
			uintptr(unsafe.Pointer(&pid1.notif)), unsafe.Sizeof(pid1.notif), offset); n != unsafe.Sizeof(pid1.notif) {
			return
		}
		refuseCall(unix.EAGAIN)
	}
}

// refuseCall fails the call in pid1.notif.
//
//go:nosplit
//go:norace
func refuseCall(errno unix.Errno) {
	pid1.refusalResponse.id = pid1.notif.id
	pid1.refusalResponse.errno = -int32(errno)
	rawSyscall(unix.SYS_IOCTL, listenerFD, unix.SECCOMP_IOCTL_NOTIF_SEND,
		uintptr(unsafe.Pointer(&pid1.refusalResponse)), 0)
}
