package jail

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// This file is process 1 of a sandbox. That process is a fork of the spawner with a single thread, so the Go runtime
// does not work in it. As between fork and exec in package syscall, its functions must not allocate, grow the stack,
// store pointers in the heap, or call functions that may. The linker limits the frames of a chain of such functions to
// 800 bytes. To stay below that without optimizations too, the functions that lead to runSteps have few variables.

// Descriptors of process 1, after the three standard ones. Further descriptors from the runner follow.
const (
	talkInFD, talkOutFD = 3, 4 // the program gets them
	// socket: spawnResultMessage and exitReport go out; the script and then the numbers of signals come in
	runnerFD   = 5
	listenerFD = 6 // gets the program's calls for the connector
)

// spawnResultMessage answers a request to the spawner. Its sender is process 1 if that was started, and otherwise the
// spawner.
type spawnResultMessage struct {
	errno         int32 // why there is no process 1, or why it ends
	started       bool
	inCgroup2     bool // it began in the control group of version 2
	dynamicBinary bool // the binary needs a dynamic linker
}

// exitReport says how the program ended, or why it never started. A later report replaces one that has no errno.
type exitReport struct {
	step     uint32 // that has failed
	errno    int32  // 0: the program has run
	code     int32
	signal   int32     // that has killed the program; 0: it has exited
	fileHead [256]byte // the first bytes of a file that could not be executed; the kernel reads no more of it

	scratchFull bool // see ExitInfo
	remaining   remainder
}

// remainder says which processes the program has left behind.
type remainder uint8

const (
	nothingRemains remainder = iota
	groupRemains             // its process group is not empty yet, and another report follows when it is
	daemonsRemain            // only processes of other groups, which the runner names and then kills
	programRemains           // the program has not ended: see sendScratchDirs
)

// awaitAllFlag is added to the number of a signal. From then on all processes of the program count as its group.
const awaitAllFlag = 0x80

// fdPassingMessage is a control message with descriptors.
type fdPassingMessage struct {
	unix.Cmsghdr
	fds [253]int32 // the kernel's limit
}

// pid1 has the variables of process 1, for which its stack is too small.
var pid1 struct {
	syscallScriptHeader
	stepsAddr, dataAddr uintptr // addresses of the script's parts

	stepArgs        [6]uintptr // of the current step
	hello           spawnResultMessage
	report          exitReport
	cloneArgs       [11]uint64 // struct clone_args
	message         struct{ name, nameLen, iov, iovLen, control, controlLen, flags uintptr }
	iov             [2]uintptr
	passedFDs       fdPassingMessage
	signalMask      uint64
	defaultAction   [4]uint64 // struct sigaction with SIG_DFL
	pollFDs         [3]unix.PollFd
	timeout         unix.Timespec
	waitStatus      uint32
	signal          byte
	awaitsAll       bool // see awaitAllFlag
	signalInfo      unix.SignalfdSiginfo
	notif           seccompNotif
	refusalResponse seccompResponse
	remoteIov       [2]uintptr
	address         [len(nscdSocket)]byte // of pid1.notif, without the family
	childPIDText    [4096]byte            // the content of /proc/thread-self/children
}

//go:nosplit
//go:norace
func rawSyscall(nr, a, b, c, d uintptr) (uintptr, unix.Errno) {
	r, _, errno := syscall.RawSyscall6(nr, a, b, c, d, 0, 0)
	return r, errno
}

// pointerAt turns an address outside the heap into a pointer.
//
//go:nosplit
//go:norace
//go:nocheckptr
func pointerAt(address uintptr) unsafe.Pointer { return unsafe.Add(nil, address) }

//go:nosplit
//go:norace
//go:nocheckptr
func cellValue(c syscallResultSlot) *int32 { return (*int32)(pointerAt(pid1.dataAddr + uintptr(c))) }

//go:nosplit
//go:norace
func exit(code uintptr) {
	for {
		rawSyscall(unix.SYS_EXIT_GROUP, code, 0, 0, 0)
	}
}

// prepareRecvmsg prepares pid1.message for a recvmsg call that reads bytes to an address, and descriptors to
// pid1.passedFDs.
//
//go:nosplit
//go:norace
func prepareRecvmsg(address, size uintptr) (message uintptr) {
	m := &pid1.message
	pid1.iov[0] = address
	pid1.iov[1] = size
	pid1.passedFDs.Len = unix.SizeofCmsghdr
	m.iov = uintptr(unsafe.Pointer(&pid1.iov))
	m.iovLen = 1
	m.control = uintptr(unsafe.Pointer(&pid1.passedFDs))
	m.controlLen = unsafe.Sizeof(pid1.passedFDs)
	return uintptr(unsafe.Pointer(m))
}

//go:nosplit
//go:norace
func sendHello(socket uintptr, errno unix.Errno) {
	pid1.hello.errno = int32(errno)
	rawSyscall(unix.SYS_SENDTO, socket, uintptr(unsafe.Pointer(&pid1.hello)), unsafe.Sizeof(pid1.hello),
		unix.MSG_NOSIGNAL)
}

// initProcess1 joins the control groups of version 1, drops the descriptors and signal handlers of the spawner, and
// greets the runner. A thread that moves itself does not take the kernel's global lock, which can cost 10 ms.
//
//go:nosplit
//go:norace
func initProcess1(socket uintptr, groups []int32) {
	pid1.hello.started = true
	pid1.signal = '0'
	var errno unix.Errno
	for i := 0; i < len(groups) && errno == 0; i++ {
		_, errno = rawSyscall(unix.SYS_WRITE, uintptr(groups[i]), uintptr(unsafe.Pointer(&pid1.signal)), 1, 0)
	}

	if errno == 0 && socket != runnerFD {
		if _, errno = rawSyscall(unix.SYS_DUP3, socket, runnerFD, 0, 0); errno == 0 {
			socket = runnerFD
		}
	}
	if errno == 0 {
		rawSyscall(unix.SYS_FCNTL, runnerFD, unix.F_SETFD, unix.FD_CLOEXEC, 0)
		errno = closeOtherFDs()
	}

	sendHello(socket, errno)
	if errno != 0 {
		exit(1)
	}

	// The kernel drops signals for a process 1 without handlers. And the program must not inherit ignored signals.
	for signal := uintptr(1); signal <= 64; signal++ {
		// fails for KILL and STOP
		rawSyscall(unix.SYS_RT_SIGACTION, signal, uintptr(unsafe.Pointer(&pid1.defaultAction)), 0, 8)
	}
	pid1.signalMask = 1 << (unix.SIGCHLD - 1)
	rawSyscall(unix.SYS_RT_SIGPROCMASK, unix.SIG_SETMASK, uintptr(unsafe.Pointer(&pid1.signalMask)), 0, 8)
}

// closeOtherFDs closes all descriptors but runnerFD.
//
//go:nosplit
//go:norace
func closeOtherFDs() unix.Errno {
	_, errno := rawSyscall(unix.SYS_CLOSE_RANGE, 0, runnerFD-1, 0, 0)
	if errno == 0 {
		_, errno = rawSyscall(unix.SYS_CLOSE_RANGE, runnerFD+1, 1<<31, 0, 0)
	}
	if errno == 0 || currentRequest.namespaces != 0 {
		return errno
	}
	for fd := uintptr(0); fd < defaultOpenFiles; fd++ { // a bare sandbox also works before Linux 5.9
		if fd != runnerFD {
			rawSyscall(unix.SYS_CLOSE, fd, 0, 0, 0)
		}
	}
	return 0
}

// loadScript reads the script. Its descriptors get the lowest free numbers, in the order in which they were sent.
//
//go:nosplit
//go:norace
//go:nocheckptr
func loadScript() {
	message := prepareRecvmsg(uintptr(unsafe.Pointer(&pid1.syscallScriptHeader)),
		unsafe.Sizeof(pid1.syscallScriptHeader))
	n, errno := rawSyscall(unix.SYS_RECVMSG, runnerFD, message, unix.MSG_CMSG_CLOEXEC, 0)
	if errno != 0 || n != unsafe.Sizeof(pid1.syscallScriptHeader) || pid1.message.flags&unix.MSG_CTRUNC != 0 {
		exit(1)
	}

	pointersOffset := uintptr(pid1.stepCount) * unsafe.Sizeof(syscallStep{})
	dataOffset := pointersOffset + 4*uintptr(pid1.pointerCount)
	size := dataOffset + uintptr(pid1.dataBytes)
	pid1.stepsAddr, _, errno = syscall.RawSyscall6(unix.SYS_MMAP, 0, size, unix.PROT_READ|unix.PROT_WRITE,
		unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_POPULATE, ^uintptr(0), 0)
	for bytesRead := uintptr(0); bytesRead < size; bytesRead += n {
		if errno == 0 {
			n, errno = rawSyscall(unix.SYS_READ, runnerFD, pid1.stepsAddr+bytesRead, size-bytesRead, 0)
		}
		if errno != 0 || n == 0 {
			exit(1)
		}
	}

	pid1.dataAddr = pid1.stepsAddr + dataOffset
	for ; pointersOffset < dataOffset; pointersOffset += 4 {
		*(*uintptr)(pointerAt(pid1.dataAddr +
			uintptr(*(*syscallDataOffset)(pointerAt(pid1.stepsAddr + pointersOffset))))) += pid1.dataAddr
	}
}

// runSteps makes the calls of the script, from step i to the next stop. A call that fails ends the process.
//
//go:nosplit
//go:norace
func runSteps(i uint32) {
	for stepAt(i).nr != stopStep {
		loadStepArgs(i)
		result, errno := callStep(i)
		next, ok := nextStep(i, result, errno)
		if !ok {
			noteFailedStep(i, errno)
			sendReport()
			exit(1)
		}
		i = next
	}
}

//go:nosplit
//go:norace
//go:nocheckptr
func stepAt(i uint32) *syscallStep {
	return (*syscallStep)(pointerAt(pid1.stepsAddr + uintptr(i)*unsafe.Sizeof(syscallStep{})))
}

// loadStepArgs puts the arguments of step i into pid1.stepArgs, and resolves their addresses and cells.
//
//go:nosplit
//go:norace
func loadStepArgs(i uint32) {
	step := stepAt(i)
	for n := range len(pid1.stepArgs) {
		arg := step.args[n]
		if step.addressArgs>>n&1 != 0 {
			arg += pid1.dataAddr
		} else if step.cellArgs>>n&1 != 0 {
			arg = uintptr(*cellValue(syscallResultSlot(arg)))
		}
		pid1.stepArgs[n] = arg
	}
}

// callStep makes the call of step i with pid1.stepArgs.
//
//go:nosplit
//go:norace
func callStep(i uint32) (uintptr, unix.Errno) {
	nr, args := stepAt(i).nr, &pid1.stepArgs
	if nr == failStep {
		return 0, unix.Errno(args[0])
	}
	result, _, errno := syscall.RawSyscall6(uintptr(nr), args[0], args[1], args[2], args[3], args[4], args[5])
	return result, errno
}

// nextStep stores the result of step i, and returns the step that follows. ok is false if the step has failed.
//
//go:nosplit
//go:norace
func nextStep(i uint32, result uintptr, errno unix.Errno) (next uint32, ok bool) {
	step := stepAt(i)
	switch tolerated, code := &step.toleratedErrnos, uint8(errno); {
	case errno == 0 && (step.nr == unix.SYS_CLONE || step.nr == unix.SYS_CLONE3) && result == 0:
		return i + 1, true
	case errno == 0:
		if step.result != 0 {
			*cellValue(step.result) = int32(result)
		}
		return step.nextOnSuccess, true
	case errno == unix.EINTR: // the sandbox was frozen during the call, so repeat it
		return i, true
	case tolerated[0] == anyError || tolerated[0] == code || tolerated[1] == code || tolerated[2] == code ||
		tolerated[3] == code:
		return step.nextOnError, true
	}
	return 0, false
}

// noteFailedStep fills in the report for the failure of step i.
//
//go:nosplit
//go:norace
func noteFailedStep(i uint32, errno unix.Errno) {
	pid1.report.step = i
	pid1.report.errno = int32(errno)
	if stepAt(i).nr == unix.SYS_EXECVE {
		file, _ := rawSyscall(unix.SYS_OPENAT, ^uintptr(-unix.AT_FDCWD-1), pid1.stepArgs[0],
			unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
		rawSyscall(unix.SYS_READ, file, uintptr(unsafe.Pointer(&pid1.report.fileHead)),
			unsafe.Sizeof(pid1.report.fileHead), 0)
	}
}

//go:nosplit
//go:norace
func sendReport() {
	rawSyscall(unix.SYS_SENDTO, runnerFD, uintptr(unsafe.Pointer(&pid1.report)), unsafe.Sizeof(pid1.report),
		unix.MSG_NOSIGNAL)
}
