package jail

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cluster/fault"
	"dfs/cluster/mountinfo"
	"dfs/sched/runner/prereq"
)

// ours is the place in which this process creates control groups.
var ours = sync.OnceValue(func() hierarchy {
	self, _ := os.ReadFile("/proc/self/cgroup")
	mounts, _ := os.ReadFile(mountinfo.Self)
	h := findHierarchy(self, mounts)
	h.sweep()
	return h
})

// closeInheritedOnExec marks the descriptors that this process has inherited as close-on-exec, so that programs do not
// get them.
var closeInheritedOnExec = sync.OnceFunc(func() { unix.CloseRange(3, ^uint(0)>>1, unix.CLOSE_RANGE_CLOEXEC) })

// Sandbox is an isolated program with all processes that it starts. Safe for concurrent use.
type Sandbox struct {
	cmd    *exec.Cmd
	group  *group
	orders *json.Encoder
	pipes  []*os.File // our ends

	used atomic.Int64 // nanoseconds of CPU time at the last reading

	ended  chan struct{}
	report report // valid after the end, like the fields below
	peak   int64
	oom    bool
}

// initThreads is the number of threads that the first process of a sandbox may need.
const initThreads = 12 + connectsMax

// Start starts a sandbox by running binary, which must import this package. If this machine lacks a layer of the
// isolation, the error is fault.Unsupported. Failures inside the sandbox are reported by Wait.
func Start(binary string, s Spec, p Pipes) (*Sandbox, error) {
	closeInheritedOnExec()
	h := ours()
	if !h.bounds() && !s.Weaker {
		return nil, fault.New("sandbox", fault.Unsupported, "%v", prereq.Groups(here{}))
	}
	s.RlimitOnly = !h.bounds()
	b, err := begin(h, binary, s, p)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENODEV) {
		// A runner that cannot see this process, as in a container, may have removed the group while it was empty.
		b, err = begin(h, binary, s, p)
	}
	return b, err
}

func begin(h hierarchy, binary string, s Spec, p Pipes) (*Sandbox, error) {
	g, err := h.make(s.Memory, s.Processes+initThreads)
	if err != nil {
		return nil, err
	}
	b := &Sandbox{group: g, ended: make(chan struct{})}
	if err := b.start(binary, s, p); err != nil {
		b.close()
		return nil, err
	}
	return b, nil
}

func (b *Sandbox) close() {
	for _, f := range b.pipes {
		f.Close()
	}
	b.group.remove()
}

func (b *Sandbox) start(binary string, s Spec, p Pipes) error {
	inside, orders, err := os.Pipe()
	if err != nil {
		return err
	}
	defer inside.Close()
	reports, outside, err := os.Pipe()
	if err != nil {
		orders.Close()
		return err
	}
	defer outside.Close()
	b.pipes = []*os.File{orders, reports}
	b.orders = json.NewEncoder(orders)
	files := []*os.File{inside, outside}
	if s.Talk {
		files = append(files, p.TalkIn, p.TalkOut)
	}
	trees, err := s.openTrees()
	defer func() {
		for _, f := range trees {
			f.Close()
		}
	}()
	if err != nil {
		return err
	}
	for _, f := range trees {
		s.Trees = append(s.Trees, ordersFD+len(files))
		files = append(files, f)
	}
	if s.As != nil { // the program may open /dev/stdout, so its user must own the pipes
		for _, f := range []*os.File{p.Stdin, p.Stdout, p.Stderr} {
			if i, err := f.Stat(); err == nil && (i.Mode()&os.ModeNamedPipe != 0 || s.Terminal) {
				_ = f.Chown(int(s.As.UID), int(s.As.GID)) // after an error, the open descriptors still work
			}
		}
	}
	if err := b.spawn(func() *exec.Cmd {
		c := exec.Command(binary)
		c.Args, c.Env = []string{os.Args[0], Entry}, []string{"GOMAXPROCS=1"}
		c.Stdin, c.Stdout, c.Stderr, c.ExtraFiles = p.Stdin, p.Stdout, p.Stderr, files
		c.SysProcAttr = separate(s.Network, s.As)
		return c
	}); err != nil {
		if lack := prereq.Find(here{}); lack.Problem != "" {
			err = errors.New(lack.String())
		}
		return fault.Because("sandbox", fault.Unsupported, err)
	}
	inside.Close()
	outside.Close()    // otherwise wait would never see the end of the pipe
	go b.wait(reports) // it ends with the sandbox
	err = b.group.add(b.cmd.Process.Pid)
	if err == nil {
		err = b.orders.Encode(s)
	}
	if err != nil && !errors.Is(err, unix.EPIPE) { // it may have been killed already
		b.Kill()
		<-b.ended
		return err
	}
	return nil
}

// spawn starts the first process, directly in its control group if possible. Moving a process there later can take 10
// ms, during which no process of the machine can start a thread. With cgroup version 1 the move is unavoidable. command
// returns the command to start.
func (b *Sandbox) spawn(command func() *exec.Cmd) error {
	if b.group.memory == "" {
		if dir, err := os.Open(b.group.unified); err == nil {
			defer dir.Close()
			b.cmd = command()
			b.cmd.SysProcAttr.UseCgroupFD, b.cmd.SysProcAttr.CgroupFD = true, int(dir.Fd())
			if b.group.born = b.cmd.Start() == nil; b.group.born {
				return nil
			}
		}
	}
	b.cmd = command()
	return b.cmd.Start()
}

// openTrees opens the directories of a program that runs as another user. That user may have no right to the directory
// of this machine in which the drive is mounted, such as the home of root.
func (s *Spec) openTrees() (trees []*os.File, err error) {
	if s.As == nil {
		return nil, nil
	}
	binds := slices.Clone(s.Binds)
	if s.Drive != nil {
		binds = append(binds, *s.Drive)
	}
	for _, b := range binds {
		source, err := openPath(b.Host)
		if err != nil {
			return trees, fmt.Errorf("show %s: %w", b.Inside, err)
		}
		tree, err := unix.OpenTree(source, "",
			unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_RECURSIVE|unix.AT_EMPTY_PATH)
		unix.Close(source)
		if err != nil {
			return trees, fmt.Errorf("show %s: %w", b.Inside, err)
		}
		trees = append(trees, os.NewFile(uintptr(tree), b.Inside))
	}
	return trees, nil
}

// separate returns the attributes that start a process in new namespaces. The process runs as the given user, or as
// this process's user if none is given.
func separate(network bool, who *Identity) *syscall.SysProcAttr {
	uid, gid := os.Getuid(), os.Getgid()
	var groups []uint32
	if who != nil {
		uid, gid, groups = int(who.UID), int(who.GID), who.Groups
	}
	a := &syscall.SysProcAttr{
		Cloneflags: unix.CLONE_NEWUSER | unix.CLONE_NEWNS | unix.CLONE_NEWPID |
			unix.CLONE_NEWIPC | unix.CLONE_NEWUTS | unix.CLONE_NEWCGROUP,
		Pdeathsig: unix.SIGKILL, Setpgid: true,
		UidMappings: []syscall.SysProcIDMap{{ContainerID: uid, HostID: uid, Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: gid, HostID: gid, Size: 1}},
		// The first process needs these capabilities to set up the isolation. A user other than 0 would lose them when
		// it starts the binary.
		AmbientCaps: []uintptr{unix.CAP_SYS_ADMIN, unix.CAP_SETPCAP, unix.CAP_NET_ADMIN, unix.CAP_SYS_PTRACE},
	}
	for i, g := range groups {
		if int(g) != gid && !slices.Contains(groups[:i], g) {
			a.GidMappings = append(a.GidMappings, syscall.SysProcIDMap{ContainerID: int(g), HostID: int(g), Size: 1})
		}
	}
	// Root can drop the groups with which it was started, unless it is only root of a user namespace.
	if rule, _ := os.ReadFile("/proc/self/setgroups"); os.Getuid() == 0 && strings.TrimSpace(string(rule)) != "deny" {
		a.GidMappingsEnableSetgroups = true
		a.Credential = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid), Groups: groups}
	}
	if !network {
		a.Cloneflags |= unix.CLONE_NEWNET
	}
	return a
}

func (b *Sandbox) wait(reports *os.File) {
	b.report.Code = -1
	json.NewDecoder(reports).Decode(&b.report) // without a report it was killed
	b.cmd.Wait()
	if b.CPU(); b.group.unified == "" {
		b.recordCPU(b.cmd.ProcessState.UserTime() + b.cmd.ProcessState.SystemTime())
	}
	b.peak, b.oom = b.group.memoryPeak(), b.group.outOfMemory()
	b.close()
	close(b.ended)
}

// Wait returns when no process of the sandbox is left.
func (b *Sandbox) Wait() End {
	<-b.ended
	return End{Refused: b.report.Refused, Code: b.report.Code, OutOfMemory: b.oom, Peak: b.peak}
}

// Kill ends every process of the sandbox. It does not wait.
func (b *Sandbox) Kill() {
	if b.group.unified != "" {
		os.WriteFile(filepath.Join(b.group.unified, "cgroup.kill"), []byte("1"), 0)
	}
	b.cmd.Process.Kill() // the other processes end with the first one of their namespace
}

// Signal sends a signal, such as TERM, to the program and its process group.
func (b *Sandbox) Signal(name string) error { return b.orders.Encode(order{Signal: name}) }

// Freeze returns when all processes are frozen.
func (b *Sandbox) Freeze() error {
	if b.group.unified != "" {
		return b.group.freeze()
	}
	return b.signal(unix.SIGSTOP)
}

// Thaw lets them continue.
func (b *Sandbox) Thaw() error {
	if b.group.unified != "" {
		return b.group.thaw()
	}
	return b.signal(unix.SIGCONT)
}

// CPU returns the CPU time of all processes.
func (b *Sandbox) CPU() time.Duration {
	if b.group.unified != "" {
		return b.recordCPU(b.group.cpu())
	}
	var sum time.Duration
	for _, pid := range family(b.cmd.Process.Pid) {
		sum += ticks(pid)
	}
	return b.recordCPU(sum)
}

// recordCPU records a reading of the CPU time and returns the highest reading so far. A reading can fall when a process
// ends.
func (b *Sandbox) recordCPU(d time.Duration) time.Duration {
	for {
		last := b.used.Load()
		if int64(d) <= last {
			return time.Duration(last)
		}
		if b.used.CompareAndSwap(last, int64(d)) {
			return d
		}
	}
}

// signal sends a signal to every process, until no new ones appear.
func (b *Sandbox) signal(s unix.Signal) error {
	for seen := 0; ; {
		all := family(b.cmd.Process.Pid)
		for _, pid := range all {
			unix.Kill(pid, s)
		}
		if len(all) <= seen {
			return nil
		}
		seen = len(all)
	}
}

// family returns pid and all its descendants.
func family(pid int) []int {
	all := []int{pid}
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, file := range threads {
		text, _ := os.ReadFile(file)
		for _, f := range strings.Fields(string(text)) {
			if child, err := strconv.Atoi(f); err == nil {
				all = append(all, family(child)...)
			}
		}
	}
	return all
}

// ticks returns the CPU time of a process and of its reaped children.
func ticks(pid int) time.Duration {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	_, after, _ := strings.Cut(string(text), ") ")
	f := strings.Fields(after)
	if len(f) < 15 {
		return 0
	}
	const utime = 11 // index after the name; stime, cutime and cstime follow
	sum := 0
	for _, t := range f[utime : utime+4] {
		n, _ := strconv.Atoi(t)
		sum += n
	}
	return time.Duration(sum) * 10 * time.Millisecond
}
