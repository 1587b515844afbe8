package jail

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"dfs/net/fault"
	"dfs/net/mountinfo"
	"dfs/net/procstat"
	"dfs/sched/runner/prereq"
)

// ownHierarchy is the place in which this process creates control groups.
var ownHierarchy = sync.OnceValue(func() cgroupHierarchy {
	self, _ := os.ReadFile("/proc/self/cgroup")
	mounts, _ := os.ReadFile(mountinfo.Self)
	h := findHierarchy(self, mounts)
	h.removeStaleGroups()
	return h
})

// sandboxProcessMax is the most processes that a sandbox gets on this machine.
var sandboxProcessMax = sync.OnceValue(func() int { return ownHierarchy().sandboxProcessMax() })

// Sandbox is an isolated program with all processes that it starts. Safe for concurrent use.
type Sandbox struct {
	pid1         *os.Process // process 1
	socket       *os.File    // to process 1
	group        *controlGroup
	noNamespaces bool // see bare_linux.go
	isDirect     bool // see direct_linux.go
	affinity     cpuAffinity
	scratch      scratchDirs

	cpuUsed atomic.Int64 // nanoseconds of CPU time at the last reading

	programEnded atomic.Bool              // but other processes remain
	killedNames  atomic.Pointer[[]string] // see ExitInfo.Killed

	done     chan struct{}
	exitInfo ExitInfo // valid once done is closed
}

const defaultOpenFiles, defaultOpenFilesMax = 1024, 4096

// helperThreads is the number of threads that process 1 and the connector may need.
const helperThreads = 12 + connectorThreads

// Start starts a sandbox by running binary, which must import this package. If this machine lacks a layer of the
// isolation, the error is fault.Unsupported. Failures inside the sandbox are reported by Wait.
func Start(binary string, spec Spec, pipes Pipes) (*Sandbox, error) {
	hierarchy := ownHierarchy()
	if !hierarchy.canLimit() && !spec.Weaker {
		return nil, fault.New("sandbox", fault.Unsupported, "%v", prereq.Groups(hostFeatureReader{}))
	}

	spec.RlimitOnly = !hierarchy.canLimit()
	spec.Processes = min(spec.Processes, sandboxProcessMax())
	spec.OpenFiles = allowedFileLimit(spec.OpenFiles)
	b, err := startOnce(hierarchy, binary, spec, pipes)
	if isTransient(err) {
		b, err = startOnce(hierarchy, binary, spec, pipes)
	}
	return b, err
}

// allowedFileLimit returns the limit that a program gets if it asks for limit.
func allowedFileLimit(limit FileLimit) FileLimit {
	limit = cmp.Or(limit, FileLimit{Soft: defaultOpenFiles, Hard: defaultOpenFilesMax})
	var own unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &own) == nil {
		limit.Hard = min(limit.Hard, own.Max)
	}
	limit.Soft = min(limit.Soft, limit.Hard)
	return limit
}

// isTransient reports whether a second start may succeed. A runner that cannot see this process, as in a container, may
// have removed the group while it was empty. Or the spawner has just ended.
func isTransient(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENODEV) || errors.Is(err, errNoSpawner)
}

func startOnce(hierarchy cgroupHierarchy, binary string, spec Spec, pipes Pipes) (*Sandbox, error) {
	group, err := hierarchy.newGroup(cmp.Or(spec.GroupName, NewGroupName()), spec.Memory, spec.Processes+helperThreads)
	if err != nil {
		return nil, err
	}
	b := &Sandbox{group: group, noNamespaces: spec.Bare != "", isDirect: spec.Direct, done: make(chan struct{})}
	b.scratch.onAbort = spec.OnAbort
	if spec.CPUs > 0 {
		spec.affinity = b.affinity.choose(spec.CPUs)
	}
	if b.noNamespaces {
		b.scratch.openBare(&spec)
	}

	if err := b.start(binary, spec, pipes); err != nil {
		b.close()
		return nil, err
	}
	return b, nil
}

func (b *Sandbox) close() {
	b.socket.Close()
	b.scratch.close()
	b.group.remove()
	b.affinity.close()
}

func (b *Sandbox) start(binary string, spec Spec, pipes Pipes) error {
	mounts, err := spec.openMounts(binary)
	defer mounts.close()
	if err != nil {
		return err
	}

	if spec.As != nil { // the program may open /dev/stdout, so its user must own the pipes
		for _, f := range []*os.File{pipes.Stdin, pipes.Stdout, pipes.Stderr} {
			if i, err := f.Stat(); err == nil && (i.Mode()&os.ModeNamedPipe != 0 || spec.Terminal) {
				_ = f.Chown(int(spec.As.UID), int(spec.As.GID)) // after an error, the open descriptors still work
			}
		}
	}

	hello, err := b.spawn(binary, spec.Network)
	if err == nil && !b.noNamespaces {
		err = mapUser(b.pid1.Pid, spec.user())
	}
	if err == nil && !hello.inCgroup2 && !b.isDirect {
		err = b.group.addProcess(b.pid1.Pid)
	}
	var stepErrors []func(unix.Errno) error
	if err == nil {
		stepErrors, err = b.sendScript(&spec, pipes, mounts,
			(hello.dynamicBinary || forceEarlyConnector) && !b.noNamespaces)
	}

	if err == nil || (b.pid1 != nil && errors.Is(err, unix.EPIPE)) { // it may have been killed already
		go b.wait(&spec, stepErrors) // it ends with the sandbox
		return nil
	}

	if b.pid1 != nil {
		b.pid1.Kill()
		b.pid1.Wait()
	}
	if missing := prereq.Essentials(hostFeatureReader{}); missing.Problem != "" && !isTransient(err) &&
		!b.noNamespaces {
		err = fmt.Errorf("%w; probably %v", err, missing)
	}
	return fault.WrapKind("sandbox", fault.Unsupported, err)
}

// forceEarlyConnector lets tests start connectors as in a dynamic binary.
var forceEarlyConnector bool

func closeAll(fds []int) {
	for _, fd := range fds {
		unix.Close(fd)
	}
}

// spawn gets process 1 from the spawner, in new namespaces and, if possible, already in its control groups.
func (b *Sandbox) spawn(binary string, network bool) (hello spawnResultMessage, err error) {
	group := b.group
	if b.isDirect {
		group = &controlGroup{}
	}

	req := spawnRequest{
		hasCgroup2: group.unifiedDir != "",
		namespaces: unix.CLONE_NEWUSER | unix.CLONE_NEWNS | unix.CLONE_NEWPID |
			unix.CLONE_NEWIPC | unix.CLONE_NEWUTS | unix.CLONE_NEWCGROUP,
	}
	if !network {
		req.namespaces |= unix.CLONE_NEWNET
	}
	if b.noNamespaces {
		req.namespaces = 0
	}

	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return hello, err
	}
	b.socket = os.NewFile(uintptr(pair[0]), "sandbox")

	groups, err := group.openJoinFDs()
	fds := append([]int{pair[1]}, groups...)
	if err == nil {
		err = unix.SetsockoptInt(pair[0], unix.SOL_SOCKET, unix.SO_PASSCRED, 1) // tells the number of the process
	}

	var spawnerCmd *exec.Cmd
	if err == nil {
		spawnerCmd, err = spawnerOf(binary).sendRequest(req, fds)
	}
	closeAll(fds)
	if err != nil {
		return hello, err
	}

	answer := []spawnResultMessage{{}}
	control := make([]byte, unix.CmsgSpace(unix.SizeofUcred))
	n := 0
	size := 0
	for err = unix.EINTR; err == unix.EINTR; {
		n, size, _, _, err = unix.Recvmsg(pair[0], bytesOf(answer...), control, 0)
	}
	messages, _ := unix.ParseSocketControlMessage(control[:size])
	if n <= 0 || len(messages) != 1 {
		spawnerOf(binary).discard(spawnerCmd)
		return hello, errNoSpawner
	}

	if hello = answer[0]; hello.started {
		sender, err := unix.ParseUnixCredentials(&messages[0])
		if err != nil {
			return hello, err
		}
		b.pid1, _ = os.FindProcess(int(sender.Pid)) // always succeeds on Linux
	}
	b.group.startedInside = hello.inCgroup2
	if hello.errno != 0 {
		return hello, fmt.Errorf("start a process in new namespaces: %w", unix.Errno(hello.errno))
	}
	return hello, nil
}

// sendScript sends process 1 its descriptors and its script, and returns the explanations of the steps.
func (b *Sandbox) sendScript(
	spec *Spec, pipes Pipes, mounts hostMounts, earlyConnector bool,
) ([]func(unix.Errno) error, error) {
	in := int(pipes.Stdin.Fd())
	// The copies reserve numbers up to listenerFD.
	fds := []int{in, int(pipes.Stdout.Fd()), int(pipes.Stderr.Fd()), in, in, in}
	if spec.Talk {
		fds[talkInFD] = int(pipes.TalkIn.Fd())
		fds[talkOutFD] = int(pipes.TalkOut.Fd())
	}

	pass := func(fd int) (inside int) {
		fds = append(fds, fd)
		return len(fds) // runnerFD is not among them
	}
	childMounts := mounts.renumbered(pass)

	connector := connectProxyLauncher{sharedNetwork: spec.Network}
	if earlyConnector {
		pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return nil, err
		}
		defer closeAll(pair[:])
		connector.startEarly = true
		connector.parentFD = pass(pair[0])
		connector.childFD = pass(pair[1])
	}

	var script *syscallScript
	if b.noNamespaces {
		script = spec.bareScript(b.group, landlockABI())
	} else {
		script = spec.buildScript(childMounts, b.group.views(), connector, landlockABI())
	}

	parts := script.encode()
	control := unix.UnixRights(fds...)
	for len(parts) > 0 {
		n, err := unix.SendmsgBuffers(int(b.socket.Fd()), parts, control, nil, unix.MSG_NOSIGNAL)
		if err == unix.EINTR {
			continue
		} else if err != nil {
			return script.stepErrors, err
		}
		for control = nil; len(parts) > 0 && n >= len(parts[0]); parts = parts[1:] {
			n -= len(parts[0])
		}
		if n > 0 {
			parts[0] = parts[0][n:]
		}
	}
	return script.stepErrors, nil
}

// hostMounts are the parts of a new root that the runner finds or opens, because process 1 lacks the rights.
type hostMounts struct {
	bindFDs    []int // of Binds and Drive; nil: process 1 opens them
	settings   machineSettings
	settingFDs map[string]int // for some of settings.paths, see ownerlessMounter
	helperFD   int            // of Spec.Helper; 0: process 1 opens it
}

// openMounts returns mounts that the caller must close, also after an error.
func (s *Spec) openMounts(binary string) (mounts hostMounts, err error) {
	if s.Bare != "" {
		return mounts, nil
	}

	forRoot := s.user().UID == 0
	mounts.settings = currentSettings(forRoot)
	if forRoot && canSetGroups() {
		mounts.settingFDs = ownerless.openTrees(binary, mounts.settings.paths)
	}
	mounts.helperFD = s.openHelperTree()
	mounts.bindFDs, err = s.openBindTrees()
	return mounts, err
}

// renumbered returns m with the descriptors that pass returns.
func (m hostMounts) renumbered(pass func(fd int) int) hostMounts {
	passed := hostMounts{settings: m.settings, settingFDs: map[string]int{}}
	for _, fd := range m.bindFDs {
		passed.bindFDs = append(passed.bindFDs, pass(fd))
	}
	for name, fd := range m.settingFDs {
		passed.settingFDs[name] = pass(fd)
	}
	if m.helperFD != 0 {
		passed.helperFD = pass(m.helperFD)
	}
	return passed
}

func (m hostMounts) close() {
	closeAll(m.bindFDs)
	if m.helperFD != 0 {
		unix.Close(m.helperFD)
	}
	for _, fd := range m.settingFDs {
		unix.Close(fd)
	}
}

// openBindTrees opens the directories of a program that runs as another user. That user may have no right to the
// directory of this machine in which the drive is mounted, such as the home of root.
func (s *Spec) openBindTrees() (trees []int, err error) {
	if s.As == nil {
		return nil, nil
	}
	for _, b := range s.binds() {
		source, err := unix.Openat2(cwd, b.Host, &noLinks)
		if err != nil {
			return trees, fmt.Errorf("show %s: %w", b.Inside, err)
		}
		tree, err := unix.OpenTree(source, "", cloneTree)
		unix.Close(source)
		if err != nil {
			return trees, fmt.Errorf("show %s: %w", b.Inside, err)
		}
		trees = append(trees, tree)
	}
	return trees, nil
}

func (b *Sandbox) wait(spec *Spec, stepErrors []func(unix.Errno) error) {
	yieldTimer := time.AfterFunc(yieldSessionsAfter, b.yieldSessions)
	b.exitInfo.Code = -1 // without a report it was killed
	if r, ok := b.awaitLastReport(spec.OnLinger); ok {
		b.exitInfo = r.toExitInfo(stepErrors)
	}

	yieldTimer.Stop()
	state, err := b.pid1.Wait()
	if errors.Is(err, unix.ECHILD) { // older gVisors ignore CLONE_PARENT, and make it the spawner's child
		_, _ = io.Copy(io.Discard, b.socket) // an error is an end, too
	}
	if b.isDirect { // the program may have killed its first process
		emptyGroups(b.group.dirs(), math.MaxInt64)
	}
	if names := b.killedNames.Load(); names != nil {
		b.exitInfo.Killed = *names
	}

	b.CPU()
	if b.group.unifiedDir == "" && err == nil {
		b.recordCPU(state.UserTime() + state.SystemTime())
	}

	b.exitInfo.Peak = b.group.memoryPeak()
	if b.exitInfo.Peak == 0 && err == nil { // no control group tells it, so the largest process stands for all
		b.exitInfo.Peak = Peak(state)
	}

	b.scratch.checkAbort()
	b.exitInfo.LostInHome, b.exitInfo.LostInDir = b.scratch.lostFiles()
	b.exitInfo.OutOfMemory = b.group.hitMemoryLimit()
	b.exitInfo.Evicted = b.exitInfo.OutOfMemory && !b.group.reachedOwnLimit()
	b.exitInfo.Processes = spec.Processes
	b.exitInfo.OpenFiles = spec.OpenFiles
	b.exitInfo.OutOfProcesses = b.group.hitProcessLimit()
	b.exitInfo.RlimitOnly = spec.RlimitOnly
	if b.noNamespaces {
		b.exitInfo.HadScratch = false
		b.exitInfo.ScratchFull = false
	}

	b.close()
	close(b.done)
}

// Wait returns when no process of the sandbox is left.
func (b *Sandbox) Wait() ExitInfo {
	<-b.done
	return b.exitInfo
}

// Kill ends every process of the sandbox. It does not wait.
func (b *Sandbox) Kill() {
	if b.programEnded.Swap(false) {
		names := b.processNames()
		b.killedNames.Store(&names)
	}

	if b.noNamespaces {
		b.killBare()
		if b.isDirect { // the program may keep its first process stopped
			killMembers(b.group.dirs())
		}
		return
	}
	if b.group.unifiedDir != "" {
		os.WriteFile(filepath.Join(b.group.unifiedDir, "cgroup.kill"), []byte("1"), 0)
	}
	b.pid1.Kill() // the other processes end with the first one of their namespace
}

// Signal sends a signal, such as TERM, to the program and its process group.
func (b *Sandbox) Signal(name string) error { return b.sendSignal(byte(unix.SignalNum("SIG" + name))) }

// sendSignal passes the number of a signal to process 1.
func (b *Sandbox) sendSignal(number byte) error {
	conn, err := b.socket.SyscallConn()
	if err != nil {
		return err
	}
	controlErr := conn.Control(func(fd uintptr) {
		err = unix.Send(int(fd), []byte{number}, unix.MSG_NOSIGNAL|unix.MSG_DONTWAIT)
	})
	return cmp.Or(controlErr, err)
}

// Freeze returns when all processes are frozen. Their CPUs are then free for other sandboxes.
func (b *Sandbox) Freeze() error {
	defer b.affinity.release()
	if b.freezesGroup() {
		return b.group.freeze()
	}
	err := b.signalAll(unix.SIGSTOP)
	for start := time.Now(); time.Since(start) < freezeTimeout &&
		slices.ContainsFunc(processTree(b.pid1.Pid), isRunning); {
		time.Sleep(50 * time.Microsecond)
	}
	return err
}

// freezesGroup is false if the first process of a bare sandbox is in the group, because no signal would thaw it.
func (b *Sandbox) freezesGroup() bool {
	return b.group.unifiedDir != "" && (!b.noNamespaces || b.isDirect)
}

// Thaw lets them continue, on other CPUs if theirs are taken.
func (b *Sandbox) Thaw() error {
	if from, to := b.affinity.resume(); !slices.Equal(from, to) {
		moveThreads(processTree(b.pid1.Pid), from, to)
	}

	if b.freezesGroup() {
		return b.group.thaw()
	}
	return b.signalAll(unix.SIGCONT)
}

// CPU returns the CPU time of all processes.
func (b *Sandbox) CPU() time.Duration {
	if b.group.unifiedDir != "" {
		return b.recordCPU(b.group.cpuTime())
	}
	var sum time.Duration
	for _, pid := range processTree(b.pid1.Pid) {
		sum += processCPUTime(pid)
	}
	return b.recordCPU(sum)
}

// recordCPU records a reading of the CPU time and returns the highest reading so far. A reading can fall when a process
// ends.
func (b *Sandbox) recordCPU(d time.Duration) time.Duration {
	for {
		last := b.cpuUsed.Load()
		if int64(d) <= last {
			return time.Duration(last)
		}
		if b.cpuUsed.CompareAndSwap(last, int64(d)) {
			return d
		}
	}
}

// signalAll sends a signal to every process, until no new ones appear.
func (b *Sandbox) signalAll(signal unix.Signal) error {
	for previousCount := 0; ; {
		pids := processTree(b.pid1.Pid)
		for _, pid := range pids {
			unix.Kill(pid, signal)
		}
		if len(pids) <= previousCount {
			return nil
		}
		previousCount = len(pids)
	}
}

// processTree returns pid and all its descendants.
func processTree(pid int) []int {
	pids := []int{pid}
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, file := range threads {
		text, _ := os.ReadFile(file)
		for _, f := range strings.Fields(string(text)) {
			if child, err := strconv.Atoi(f); err == nil {
				pids = append(pids, processTree(child)...)
			}
		}
	}
	return pids
}

func isRunning(pid int) bool {
	stat, err := procstat.Read(pid)
	return err == nil && stat.State == procstat.Running
}

// processCPUTime returns the CPU time of a process and of its reaped children, or 0 if the process is gone.
func processCPUTime(pid int) time.Duration {
	stat, _ := procstat.Read(pid)
	return stat.CPU + stat.ChildCPU
}

// PID returns the first process of the sandbox.
func (b *Sandbox) PID() int { return b.pid1.Pid }
