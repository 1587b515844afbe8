package jail

import (
	"errors"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	connectorEntry = "@connect" // first argument of this binary as the connector
	connectorFD    = 3          // its listener, or a socket on which the listener will arrive
	callsFD        = 4          // its memory for the calls that it has taken: see mapPendingCalls
)

// sharedNetworkArg is the connector's second argument in the machine's network.
const sharedNetworkArg = "shared-network"

// connectProxyLauncher says how process 1 starts the connector.
//
// Most short programs never connect, so the connector is usually started by the first call. That is only safe for a
// static binary. A dynamic linker would read the sandbox's files, which a task can replace by the place of its binds.
// So a dynamic binary is started early, before the root changes.
type connectProxyLauncher struct {
	sharedNetwork     bool // see Spec.Network
	startEarly        bool
	parentFD, childFD int // process 1's descriptors of a pair of sockets, if startEarly is set
	binaryFD          syscallResultSlot
}

// addSetupSteps adds the steps before the root changes.
func (c *connectProxyLauncher) addSetupSteps(s *syscallScript) {
	s.describe("start the connector")
	c.binaryFD = s.call(unix.SYS_OPENAT, cwd, "/proc/self/exe", unix.O_PATH|unix.O_CLOEXEC).result()
	s.pendingCallsFD = s.call(unix.SYS_MEMFD_CREATE, "calls", unix.MFD_CLOEXEC).tolerate().result()
	if c.startEarly {
		s.call(unix.SYS_CHDIR, "/")
		c.addStartSteps(s, c.childFD)
		s.call(unix.SYS_CLOSE, c.childFD)
		s.call(unix.SYS_READ, c.parentFD, s.putBytes([]byte{0}), 1) // returns when it runs, or has ended
	}
}

// addProbeSteps adds steps that fail if the connector could not work: a container may leave /proc empty, the user may
// lack the right to run the binary, and Yama may forbid all access to other processes.
func (c *connectProxyLauncher) addProbeSteps(s *syscallScript) []syscallStepHandle {
	if isTracingForbidden() {
		return []syscallStepHandle{s.call(failStep, int(unix.EPERM)).tolerate()}
	}
	return []syscallStepHandle{
		s.call(unix.SYS_FACCESSAT, cwd, "/proc/self", unix.F_OK).tolerate(),
		s.call(unix.SYS_FACCESSAT2, c.binaryFD, "", unix.X_OK, unix.AT_EMPTY_PATH).tolerate(),
	}
}

func isTracingForbidden() bool {
	scope, _ := os.ReadFile("/proc/sys/kernel/yama/ptrace_scope") // the kernel may lack Yama
	return string(scope) == "3\n"
}

// addServingSteps adds the steps after the start of the program.
func (c *connectProxyLauncher) addServingSteps(s *syscallScript) {
	if c.startEarly {
		c.sendListener(s)
	} else {
		s.call(stopStep)
		s.connectorStep = uint32(len(s.stepList))
		c.addStartSteps(s, listenerFD)
	}
}

func (c *connectProxyLauncher) sendListener(s *syscallScript) {
	fds := unix.UnixRights(listenerFD)
	s.sendMessage(c.parentFD, []byte{0}, s.putBytes(fds), len(fds)).tolerate() // the program may not have started
}

// addStartSteps adds steps that start the connector with the descriptor fd. No failure of them is reported.
func (c *connectProxyLauncher) addStartSteps(s *syscallScript, fd int) {
	args := []string{os.Args[0], connectorEntry}
	if c.sharedNetwork {
		args = append(args, sharedNetworkArg)
	}

	fork := s.call(unix.SYS_CLONE, int(unix.SIGCHLD)).tolerate()
	fork.storeResultIn(s.connectorPID)
	s.call(unix.SYS_CLOSE_RANGE, 0, talkOutFD).tolerate()
	s.call(unix.SYS_DUP3, fd, connectorFD).tolerate()
	s.call(unix.SYS_DUP3, s.pendingCallsFD, callsFD).tolerate()
	s.call(unix.SYS_EXECVEAT, c.binaryFD, "", s.putStrings(args...), s.putStrings("GOMAXPROCS=1"),
		unix.AT_EMPTY_PATH).tolerate()
	s.call(unix.SYS_EXIT_GROUP, 1)
	fork.onSuccessJumpHere()
	fork.onFailureJumpHere()
}

// mapPendingCalls returns the connector's memory for the calls in progress. Process 1 can read it, and fails these
// calls if the connector dies, as at the task's limit of processes. Otherwise their callers would wait for ever.
func mapPendingCalls() *[pendingCallsMax]seccompNotif {
	const size = pendingCallsMax * int(unsafe.Sizeof(seccompNotif{}))
	if unix.Ftruncate(callsFD, int64(size)) == nil {
		if m, err := unix.Mmap(callsFD, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED); err == nil {
			return (*[pendingCallsMax]seccompNotif)(unsafe.Pointer(&m[0]))
		}
	}
	return new([pendingCallsMax]seccompNotif) // the machine may forbid memfd_create
}

// readFirstCall returns the call for which process 1 has started the connector, or the zero value: see handOverCall.
func readFirstCall() seccompNotif {
	call := make([]seccompNotif, 1)
	_, _ = unix.Pread(callsFD, bytesOf(call...), 0) // without that file, process 1 takes no call
	return call[0]
}

// awaitListener returns the connector's descriptor for the connect calls.
func awaitListener() (int, error) {
	if err := unix.Sendto(connectorFD, []byte{0}, 0, nil); err != nil {
		return connectorFD, nil // it is no socket, so the connector was started late
	}
	control := make([]byte, unix.CmsgSpace(4))
	for {
		_, n, _, _, err := unix.Recvmsg(connectorFD, []byte{0}, control, 0)
		if err == unix.EINTR {
			continue
		}
		if messages, _ := unix.ParseSocketControlMessage(control[:n]); err == nil && len(messages) == 1 {
			if fds, _ := unix.ParseUnixRights(&messages[0]); len(fds) == 1 {
				return fds[0], nil
			}
		}
		return -1, errors.New("no listener has arrived")
	}
}
