package jail

import (
	"errors"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The spawner is a process of this binary that forks process 1 of each sandbox, as a child of the runner. A fork costs
// a tenth of a start of this binary. The spawner learns nothing about a task, so no fork of it can know of another
// task. The runner starts it on demand, and ends it when it has not been used for spawnerIdleTimeout.

const (
	requestsFD         = 3 // of the spawner
	spawnerIdleTimeout = time.Minute
)

// spawnRequest asks the spawner for a process. It comes with descriptors: the socket of process 1, the directory of its
// control group of version 2 if hasCgroup2 is set, and the files "tasks" of its control groups of version 1.
type spawnRequest struct {
	namespaces uint64
	hasCgroup2 bool
}

// init turns this binary into a spawner or a connector, if it was started as one. That happens before main, so that
// most of the binary's packages are not initialised. They would cost time, and memory that each fork must copy.
func init() {
	if len(os.Args) > 1 && os.Args[1] == Entry {
		os.Exit(serveSpawns())
	}
	if len(os.Args) > 1 && os.Args[1] == connectorEntry {
		os.Exit(serveConnects(len(os.Args) > 2 && os.Args[2] == sharedNetworkArg))
	}
}

var currentRequest spawnRequest

// serveSpawns is the main function of the spawner. It ends when the runner closes its socket.
func serveSpawns() int {
	runtime.LockOSThread()
	const linkerBase = 7 // AT_BASE
	vector, err := unix.Auxv()
	pid1.hello.dynamicBinary = err != nil
	for _, entry := range vector {
		pid1.hello.dynamicBinary = pid1.hello.dynamicBinary || (entry[0] == linkerBase && entry[1] != 0)
	}

	for {
		n, _, errno := unix.Syscall(unix.SYS_RECVMSG, requestsFD,
			prepareRecvmsg(uintptr(unsafe.Pointer(&currentRequest)), unsafe.Sizeof(currentRequest)), 0)
		if errno == unix.EINTR {
			continue
		}
		if errno != 0 || n != unsafe.Sizeof(currentRequest) || pid1.message.flags != 0 {
			return 1
		}

		fds := pid1.passedFDs.fds[:(pid1.passedFDs.Len-unix.SizeofCmsghdr)/4]
		spawn(&currentRequest, fds)
		for _, fd := range fds {
			unix.Close(int(fd))
		}
	}
}

// spawn starts process 1 of a sandbox as a child of the runner, and returns only in the spawner. fds are the
// descriptors of the request. It checks its stack only on entry, before the fork, so its frame does not count against
// the limit for nosplit functions. Apart from that, the rules of first_linux.go apply.
//
//go:noinline
//go:norace
func spawn(req *spawnRequest, fds []int32) {
	socket := uintptr(fds[0])
	blocked := ^uint64(0)
	rawSyscall(unix.SYS_RT_SIGPROCMASK, unix.SIG_SETMASK, uintptr(unsafe.Pointer(&blocked)),
		uintptr(unsafe.Pointer(&pid1.signalMask)), 8) // Go's handlers must not run in the child

	pid := uintptr(0)
	errno := unix.ENOSYS
	fds = fds[1:]
	if req.hasCgroup2 {
		pid1.cloneArgs[0] = req.namespaces | unix.CLONE_PARENT | unix.CLONE_INTO_CGROUP
		pid1.cloneArgs[10] = uint64(fds[0])
		pid, errno = rawSyscall(unix.SYS_CLONE3, uintptr(unsafe.Pointer(&pid1.cloneArgs)),
			unsafe.Sizeof(pid1.cloneArgs), 0, 0)
		fds = fds[1:]
	}

	pid1.hello.inCgroup2 = errno == 0
	if errno != 0 {
		pid, errno = rawSyscall(unix.SYS_CLONE, uintptr(req.namespaces|unix.CLONE_PARENT), 0, 0, 0)
	}

	if errno != 0 {
		sendHello(socket, errno)
	} else if pid == 0 {
		initProcess1(socket, fds)
		loadScript()
		runSteps(0)
		if supervise() {
			reportGroupEnd()
		}
		if currentRequest.namespaces == 0 {
			killChildren(uintptr(*cellValue(pid1.childListFD)))
		}
		exit(0)
	}

	rawSyscall(unix.SYS_RT_SIGPROCMASK, unix.SIG_SETMASK, uintptr(unsafe.Pointer(&pid1.signalMask)), 0, 8)
}

// spawnerClient is the runner's side of the spawner of one binary. Safe for concurrent use.
type spawnerClient struct {
	binary string

	mu        sync.Mutex
	cmd       *exec.Cmd // nil if none runs
	socket    int
	idleTimer *time.Timer
}

var spawners sync.Map // by binary

func spawnerOf(binary string) *spawnerClient {
	s, _ := spawners.LoadOrStore(binary, &spawnerClient{binary: binary})
	return s.(*spawnerClient)
}

// errNoSpawner means that the spawner ended before it answered.
var errNoSpawner = errors.New("the process that starts sandboxes has ended")

// sendRequest sends a request. The answer arrives on the socket that is the first of fds. If that socket is closed
// instead, the caller must pass the returned process to discard.
func (s *spawnerClient) sendRequest(req spawnRequest, fds []int) (*exec.Cmd, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	send := func() error {
		s.idleTimer.Reset(spawnerIdleTimeout)
		return unix.Sendmsg(s.socket, bytesOf(req), unix.UnixRights(fds...), nil, unix.MSG_NOSIGNAL|unix.MSG_DONTWAIT)
	}

	if s.cmd != nil {
		if send() == nil {
			return s.cmd, nil
		}
		s.cmd.Process.Kill()
		s.stopLocked()
	}

	if err := s.startLocked(); err != nil {
		return nil, err
	}
	return s.cmd, send()
}

func (s *spawnerClient) startLocked() error {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}

	childSocket := os.NewFile(uintptr(pair[1]), "requests")
	defer childSocket.Close()
	cmd := exec.Command(s.binary)
	cmd.Args = []string{os.Args[0], Entry}
	cmd.Env = []string{"GOMAXPROCS=1"}
	cmd.ExtraFiles = []*os.File{childSocket}
	if err := startChild(cmd); err != nil {
		unix.Close(pair[0])
		return err
	}
	s.cmd = cmd
	s.socket = pair[0]
	s.idleTimer = time.AfterFunc(spawnerIdleTimeout, func() { s.discard(cmd) })
	return nil
}

// discard kills a process of the spawner, even one that hangs. Its sandboxes go on.
func (s *spawnerClient) discard(cmd *exec.Cmd) {
	s.mu.Lock()
	defer s.mu.Unlock()
	cmd.Process.Kill()
	if s.cmd == cmd {
		s.stopLocked()
	}
}

// stop lets the spawner end after the requests that it has got.
func (s *spawnerClient) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopLocked()
}

func (s *spawnerClient) stopLocked() {
	if s.cmd == nil {
		return
	}
	s.idleTimer.Stop()
	unix.Close(s.socket)
	go s.cmd.Wait() // it ends with the process
	s.cmd = nil
}

// startChild starts a process that dies with this one, and does not receive a Ctrl-C at our terminal.
func startChild(cmd *exec.Cmd) error {
	closeInheritedOnExec()
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: unix.SIGKILL, Setpgid: true}
	done := make(chan error)
	parentThread() <- func() { done <- cmd.Start() }
	return <-done
}

// parentThread runs functions on a thread that lasts as long as this process. Pdeathsig kills a child when the thread
// that started it ends, and any other thread ends when a goroutine that has locked it does.
var parentThread = sync.OnceValue(func() chan<- func() {
	calls := make(chan func())
	go func() {
		runtime.LockOSThread()
		for call := range calls {
			call()
		}
	}()
	return calls
})

// closeInheritedOnExec marks the descriptors that this process has inherited as close-on-exec, so that programs do not
// get them.
var closeInheritedOnExec = sync.OnceFunc(func() { unix.CloseRange(3, ^uint(0)>>1, unix.CLOSE_RANGE_CLOEXEC) })
