package jail

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"dfs/net/fault"
	"dfs/net/mountinfo"
	"dfs/sched/runner/cgroup"
)

// cgroupHierarchy has the directories in which this process can make control groups, "" if there is none.
//
// If version 2 has the controllers, one group is enough. If version 1 has them, most machines also mount version 2
// without controllers, which can still freeze, kill and count CPU time.
type cgroupHierarchy struct {
	unifiedDir         string // version 2
	hasControllers     bool   // unifiedDir has the controllers for memory and processes
	memoryDir, pidsDir string // version 1
}

// findHierarchy reads /proc/self/cgroup and /proc/self/mountinfo. It may turn on controllers for our groups.
func findHierarchy(selfCgroup, mountTable []byte) cgroupHierarchy {
	var h cgroupHierarchy
	mounts, _ := mountinfo.Parse(string(mountTable))
	for _, m := range mounts {
		root := m.Root
		mount := m.Point
		switch options := strings.Split(m.FSOptions, ","); {
		case m.Type == "cgroup2":
			ownDir := cgroup.Path(selfCgroup, "", root, mount)
			if dir := findControllerDir(ownDir, mount); dir != "" {
				if cgroup.IsDelegated(dir, ownDir, groupPrefix) {
					// Java ignores the limit of memory without this controller. Tasks run without it, too.
					_ = writeSetting(filepath.Join(dir, "cgroup.subtree_control"), "+cpu")
				}
				return cgroupHierarchy{unifiedDir: dir, hasControllers: true}
			}
			h.unifiedDir = dirIfWritable(ownDir)
		case m.Type == "cgroup" && slices.Contains(options, "memory"):
			h.memoryDir = dirIfWritable(cgroup.Path(selfCgroup, "memory", root, mount))
		case m.Type == "cgroup" && slices.Contains(options, "pids"):
			h.pidsDir = dirIfWritable(cgroup.Path(selfCgroup, "pids", root, mount))
		}
	}
	return h
}

// findControllerDir goes up from dir to the first group in which we can make a child with both controllers. A group
// that has processes cannot have such children, so it is seldom our own.
func findControllerDir(dir, top string) string {
	for ; len(dir) >= len(top); dir = filepath.Dir(dir) {
		controlFile := filepath.Join(dir, "cgroup.subtree_control")
		enabled, _ := os.ReadFile(controlFile)
		if !hasMemoryAndPids(enabled) {
			if available, _ := os.ReadFile(filepath.Join(dir, "cgroup.controllers")); !hasMemoryAndPids(available) ||
				os.WriteFile(controlFile, []byte("+memory +pids"), 0) != nil {
				continue
			}
		}
		if dirIfWritable(dir) != "" {
			return dir
		}
	}
	return ""
}

func hasMemoryAndPids(controllers []byte) bool {
	names := strings.Fields(string(controllers))
	return slices.Contains(names, "memory") && slices.Contains(names, "pids")
}

func dirIfWritable(dir string) string {
	if unix.Access(dir, unix.W_OK) != nil || unix.Access(filepath.Join(dir, "cgroup.procs"), unix.W_OK) != nil {
		return ""
	}
	return dir
}

// canLimit reports whether groups can limit memory and processes.
func (h cgroupHierarchy) canLimit() bool {
	return h.hasControllers || (h.memoryDir != "" && h.pidsDir != "")
}

// sandboxProcessMax returns a quarter of the processes that the machine and the groups above ours allow, but at least
// 128. The daemon is under the same limits, and dies if it gets no thread.
func (h cgroupHierarchy) sandboxProcessMax() int {
	files := []string{"/proc/sys/kernel/threads-max", "/proc/sys/kernel/pid_max"}
	for dir := cmp.Or(h.pidsDir, h.unifiedDir); len(dir) > 1; dir = filepath.Dir(dir) {
		files = append(files, filepath.Join(dir, "pids.max"))
	}

	lowest := int64(math.MaxInt32)
	for _, file := range files {
		if limit := readNumber(file, ""); limit > 0 {
			lowest = min(lowest, limit)
		}
	}
	return max(128, int(lowest/4))
}

const groupPrefix = "dfs-task."

// removeStaleGroups removes the groups of killed runners. Groups with processes stay.
func (h cgroupHierarchy) removeStaleGroups() {
	for _, dir := range []string{h.unifiedDir, h.memoryDir, h.pidsDir} {
		groups, _ := filepath.Glob(filepath.Join(dir, groupPrefix+"*"))
		for _, group := range groups {
			owner, _, _ := strings.Cut(strings.TrimPrefix(filepath.Base(group), groupPrefix), ".")
			if pid, err := strconv.Atoi(owner); dir != "" && err == nil && unix.Kill(pid, 0) == unix.ESRCH {
				os.Remove(group)
			}
		}
	}
}

// controlGroup is the control group of a sandbox, as far as this machine has them.
type controlGroup struct {
	unifiedDir, memoryDir, pidsDir string
	hasLimits                      bool
	startedInside                  bool // the first process began in unifiedDir
}

// NewGroupName returns an unused name for a control group. The number of this process is not enough: a killed runner
// may have had it, and one in another container may.
func NewGroupName() string { return fmt.Sprintf("%s%d.%x", groupPrefix, os.Getpid(), rand.Uint64()) }

// newGroup makes a group with a limit of memory in bytes and of processes.
func (h cgroupHierarchy) newGroup(name string, memory int64, processes int) (*controlGroup, error) {
	// This is enough for process 1 to greet the runner, but not for a program. The runner can neither reap a process
	// that dies before its greeting, nor tell why it died.
	memory = max(memory, 128<<10)

	g := &controlGroup{hasLimits: h.canLimit()}

	var errs []error
	mkdir := func(parent string) string {
		if parent == "" {
			return ""
		}
		d := filepath.Join(parent, name)
		errs = append(errs, os.Mkdir(d, 0o755))
		_ = unix.Chmod(d, 0o755) // in spite of the umask; after an error the program cannot read its limits
		return d
	}
	set := func(dir, file string, value int64) {
		if dir != "" {
			errs = append(errs, writeSetting(filepath.Join(dir, file), strconv.FormatInt(value, 10)))
		}
	}

	g.unifiedDir = mkdir(h.unifiedDir)
	if h.hasControllers {
		set(g.unifiedDir, "memory.max", memory)
		set(g.unifiedDir, "pids.max", int64(processes))
		writeSetting(filepath.Join(g.unifiedDir, "memory.swap.max"), "0") // missing on machines without swap
		writeSetting(filepath.Join(g.unifiedDir, "memory.oom.group"), "1")
		writeSetting(filepath.Join(g.unifiedDir, "cpu.weight"), strconv.Itoa(taskCPUWeight)) // needs the controller
	} else if g.hasLimits {
		g.memoryDir = mkdir(h.memoryDir)
		g.pidsDir = mkdir(h.pidsDir)
		set(g.memoryDir, "memory.limit_in_bytes", memory)
		set(g.pidsDir, "pids.max", int64(processes))
		writeSetting(filepath.Join(g.memoryDir, "memory.memsw.limit_in_bytes"), strconv.FormatInt(memory, 10))
	}

	if err := errors.Join(errs...); err != nil {
		g.remove()
		return nil, fault.WrapKind("jail group", fault.Unsupported, err)
	}
	return g, nil
}

func (g *controlGroup) dirs() []string {
	return slices.DeleteFunc([]string{g.unifiedDir, g.memoryDir, g.pidsDir}, func(d string) bool { return d == "" })
}

// openJoinFDs returns the descriptors by which a process begins in the group, or joins it: see spawnRequest.
func (g *controlGroup) openJoinFDs() (fds []int, err error) {
	for _, dir := range g.dirs() {
		name := dir + "/tasks"
		flags := unix.O_WRONLY
		if dir == g.unifiedDir {
			name = dir
			flags = unix.O_PATH
		}
		fd, err := unix.Open(name, flags|unix.O_CLOEXEC, 0)
		if err != nil {
			return fds, &os.PathError{Op: "open", Path: name, Err: err}
		}
		fds = append(fds, fd)
	}
	return fds, nil
}

// addProcess adds a process that could not begin in the group of version 2. That can take 10 ms, during which no
// process of the machine can start a thread.
func (g *controlGroup) addProcess(pid int) error {
	if g.unifiedDir == "" {
		return nil
	}
	return writeSetting(g.unifiedDir+"/cgroup.procs", strconv.Itoa(pid))
}

// writeSetting writes to a file of the kernel. An os.File would take five more system calls.
func writeSetting(file, value string) error {
	fd, err := unix.Open(file, unix.O_WRONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return &os.PathError{Op: "open", Path: file, Err: err}
	}
	defer unix.Close(fd)

	// Version 1 refuses a new limit of memory while a signal is pending, and Go's scheduler sends signals.
	for err = unix.EINTR; err == unix.EINTR; {
		_, err = unix.Write(fd, []byte(value))
	}
	if err != nil {
		return &os.PathError{Op: "write", Path: file, Err: err}
	}
	return nil
}

func (g *controlGroup) remove() { removeGroupDirs(g.dirs()) }

// removeGroupDirs removes empty groups. After the last process has ended, the kernel may need a moment.
func removeGroupDirs(dirs []string) {
	for _, dir := range dirs {
		for range 100 {
			if err := unix.Rmdir(dir); !errors.Is(err, unix.EBUSY) {
				break
			}
			time.Sleep(time.Millisecond)
		}
	}
}

// freezeTimeout limits the wait for a process in a system call that does not end. Freezing usually takes 0.1 ms, and
// longer on an overloaded machine, because each process needs a processor to stop on.
const freezeTimeout = time.Second

// freeze returns when all processes of the group are frozen.
func (g *controlGroup) freeze() error {
	if err := writeSetting(filepath.Join(g.unifiedDir, "cgroup.freeze"), "1"); err != nil {
		return err
	}
	for start := time.Now(); time.Since(start) < freezeTimeout; time.Sleep(50 * time.Microsecond) {
		events, err := os.ReadFile(filepath.Join(g.unifiedDir, "cgroup.events"))
		if err != nil || bytes.Contains(events, []byte("frozen 1")) || bytes.Contains(events, []byte("populated 0")) {
			return err
		}
	}
	return nil
}

func (g *controlGroup) thaw() error {
	return writeSetting(filepath.Join(g.unifiedDir, "cgroup.freeze"), "0")
}

func (g *controlGroup) cpuTime() time.Duration {
	return time.Duration(readNumber(filepath.Join(g.unifiedDir, "cpu.stat"), "usage_usec")) * time.Microsecond
}

// memoryPeak returns a number of bytes.
func (g *controlGroup) memoryPeak() int64 {
	if g.memoryDir != "" {
		return readNumber(filepath.Join(g.memoryDir, "memory.max_usage_in_bytes"), "")
	}
	return readNumber(filepath.Join(g.unifiedDir, "memory.peak"), "")
}

// hitMemoryLimit reports whether the kernel has killed a process for lack of memory.
func (g *controlGroup) hitMemoryLimit() bool {
	if g.memoryDir != "" {
		return readNumber(filepath.Join(g.memoryDir, "memory.oom_control"), "oom_kill") > 0
	}
	return readNumber(filepath.Join(g.unifiedDir, "memory.events"), "oom_kill") > 0
}

// hitProcessLimit reports whether the kernel has refused a process or a thread at the limit.
func (g *controlGroup) hitProcessLimit() bool {
	return g.hasLimits && readNumber(filepath.Join(cmp.Or(g.pidsDir, g.unifiedDir), "pids.events"), "max") > 0
}

// readNumber returns the number after name in a file of the kernel, or the only number in it; 0 if it is missing.
func readNumber(file, name string) int64 {
	fd, err := unix.Open(file, unix.O_CLOEXEC, 0)
	if err != nil {
		return 0
	}
	defer unix.Close(fd)

	var text [512]byte // the fields that we read come early
	size, _ := unix.Read(fd, text[:])
	for line := range strings.Lines(string(text[:max(size, 0)])) {
		fields := strings.Fields(line)
		if len(fields) > 0 && (name == "" || fields[0] == name) {
			n, _ := strconv.ParseInt(fields[len(fields)-1], 10, 64)
			return n
		}
	}
	return 0
}
