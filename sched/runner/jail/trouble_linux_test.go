package jail

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"dfs/net/testenv"
)

// A connect call fails if the connector dies while it carries out the call.
func TestConnectFailsIfConnectorDies(t *testing.T) {
	testenv.Need(t, testenv.OtherUsers) // only root sees the system calls of the connector
	if _, err := os.Stat("/usr/bin/python3"); err != nil {
		t.Skip("needs /usr/bin/python3")
	}
	defer func() { forceEarlyConnector = false }()
	for _, forceEarlyConnector = range []bool{false, true} {
		shell := startShell(t)
		// The first connection fills the queue, so the second one waits.
		shell.requireOutput(`/usr/bin/python3 -I -S -u -c 'from _socket import *
l, a, b = (socket(AF_UNIX) for _ in "lab")
l.bind("/tmp/s"); l.listen(0); a.connect("/tmp/s")
print("full\nEND"); print("errno", b.connect_ex("/tmp/s"))'`, "full")

		for began := time.Now(); ; time.Sleep(time.Millisecond) {
			pids := processTree(shell.pid1.Pid)
			if i := slices.IndexFunc(pids, isConnectorInConnect); i >= 0 {
				unix.Kill(pids[i], unix.SIGKILL)
				break
			}
			if time.Since(began) > 2*time.Minute {
				t.Fatal("the connector has not taken the call")
			}
		}
		shell.requireOutput("true", fmt.Sprint("errno ", int(unix.EAGAIN)))
	}
}

// isConnectorInConnect reports whether a process is a connector that waits in a connect call.
func isConnectorInConnect(pid int) bool {
	command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/syscall", pid))
	return strings.Contains(string(command), connectorEntry) && slices.ContainsFunc(threads, func(file string) bool {
		call, _ := os.ReadFile(file)
		return strings.HasPrefix(string(call), fmt.Sprint(unix.SYS_CONNECT, " "))
	})
}

// With a tiny limit of memory, the sandbox starts and is killed. The machine and the spawner are not to blame.
func TestTinyMemoryLimitFailsProgramButNotStart(t *testing.T) {
	if missing := SandboxMissing("/proc/self/exe", false); missing.Problem != "" {
		testenv.Lacks(t, testenv.WholeSandbox, missing)
	}
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()

	sandbox, err := Start("/proc/self/exe", Spec{
		Argv:               []string{"/bin/true"},
		ProgramEnvironment: ProgramEnvironment{Dir: "/tmp"},
		Memory:             512,
		Scratch:            256,
		Processes:          8,
	}, Pipes{Stdin: null, Stdout: null, Stderr: null})
	if err != nil {
		t.Fatal(err)
	}
	if exit := sandbox.Wait(); exit.Code == 0 {
		t.Errorf("%+v", exit)
	}
}

// A freeze interrupts some calls, such as fallocate on older kernels. Here a pending signal does that.
func TestInterruptedSetupStepIsRepeated(t *testing.T) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	script := newScript()
	urgentMask, emptyMask := script.putBytes(bytesOf(uint64(1)<<(unix.SIGURG-1))), script.putBytes(bytesOf(uint64(0)))
	script.call(unix.SYS_RT_SIGPROCMASK, unix.SIG_BLOCK, urgentMask, 0, 8)
	script.call(unix.SYS_TGKILL, os.Getpid(), unix.Gettid(), int(unix.SIGURG))
	ready := script.call(unix.SYS_PPOLL, 0, 0, script.putBytes(bytesOf(unix.Timespec{})), emptyMask, 8).
		tolerate().result()
	script.call(unix.SYS_RT_SIGPROCMASK, unix.SIG_UNBLOCK, urgentMask, 0, 8)
	script.call(stopStep)
	steps := bytesOf(script.stepList...)

	memory, err := unix.Mmap(-1, 0, len(steps)+len(script.data), unix.PROT_READ|unix.PROT_WRITE,
		unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(memory)
	copy(memory, slices.Concat(steps, script.data))
	pid1.stepsAddr = uintptr(unsafe.Pointer(&memory[0]))
	pid1.dataAddr = pid1.stepsAddr + uintptr(len(steps))

	runSteps(0)
	if *cellValue(ready) != 0 {
		t.Error("the interrupted call was not repeated")
	}
}

// On a kernel that ignores CLONE_PARENT, the runner cannot wait for process 1. That is no sign of a kill.
func TestWaitWorksIfProcess1IsNotOurChild(t *testing.T) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	notOurChild, err := os.FindProcess(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}

	sandbox := &Sandbox{
		pid1:   notOurChild,
		socket: os.NewFile(uintptr(pair[0]), "sandbox"),
		group:  &controlGroup{},
		done:   make(chan struct{}),
	}

	go sandbox.wait(&Spec{}, nil)
	select {
	case <-sandbox.done:
		t.Errorf("it has ended before its first process: %+v", sandbox.exitInfo)
	case <-time.After(100 * time.Millisecond):
	}

	if err := unix.Send(pair[1], bytesOf(exitReport{code: 3}), unix.MSG_NOSIGNAL); err != nil {
		t.Error(err)
	}
	unix.Close(pair[1])
	if exit := sandbox.Wait(); exit.Code != 3 {
		t.Errorf("got %+v, want the program's exit code", exit)
	}
}
