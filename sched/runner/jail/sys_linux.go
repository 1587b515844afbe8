package jail

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"dfs/net/mountinfo"
	"dfs/sched/runner/cgroup"
)

// hardwareDirs describe the machine's CPUs and memory.
var hardwareDirs = []string{
	"/sys/devices/system/cpu", "/sys/devices/system/node", "/sys/kernel/mm/transparent_hugepage",
}

// rootOnlyHardwareFiles tell user 0 addresses in the kernel, and serial numbers.
var rootOnlyHardwareFiles = sync.OnceValue(func() []string {
	addresses, _ := filepath.Glob("/sys/devices/system/cpu/cpu*/crash_notes") // the patterns are valid
	serials, _ := filepath.Glob("/sys/devices/system/cpu/cpu*/topology/ppin")
	return append(addresses, serials...)
})

const cgroupRoot = "/sys/fs/cgroup"

// groupView is a control group as a sandbox shows it.
type groupView struct {
	dir, inside string
	isCovered   bool // the group is not the sandbox's own, so only the table of mounts has it
}

// version1Mount is a hierarchy of version 1, with the group of this process.
type version1Mount struct{ point, ownDir string }

// version1Mounts are the hierarchies in which programs look for their limits.
var version1Mounts = sync.OnceValue(func() (found []version1Mount) {
	self, _ := os.ReadFile("/proc/self/cgroup") // after an error there are none
	mounts, _ := mountinfo.Read(mountinfo.Self)
	missing := []string{"memory", "pids", "cpu", "cpuacct", "cpuset"}
	for _, m := range mounts {
		options := strings.Split(m.FSOptions, ",")
		isHere := func(controller string) bool { return slices.Contains(options, controller) }
		if i := slices.IndexFunc(missing, isHere); i >= 0 && m.Type == "cgroup" {
			found = append(found, version1Mount{m.Point, cgroup.Path(self, missing[i], m.Root, m.Point)})
			missing = slices.DeleteFunc(missing, isHere)
		}
	}
	return found
})

// views returns the groups that tell a program its limits. Java ignores the limit of memory in version 1 unless the
// hierarchies for CPUs are mounted too, so those in which the sandbox has no group are mounted and covered.
func (g *controlGroup) views() (views []groupView) {
	if !g.hasLimits {
		return nil
	}
	if g.memoryDir == "" {
		return []groupView{{dir: g.unifiedDir, inside: cgroupRoot}}
	}

	for _, m := range version1Mounts() {
		view := groupView{dir: m.ownDir, inside: path.Join(cgroupRoot, path.Base(m.point)), isCovered: true}
		for _, dir := range g.dirs() {
			if strings.HasPrefix(dir, m.point+"/") {
				view.dir = dir
				view.isCovered = false
			}
		}
		views = append(views, view)
	}
	return views
}

// mountSys shows the hardware and the sandbox's control groups. The caller makes them read-only.
func (s *syscallScript) mountSys(user Identity, groups []groupView) {
	for _, name := range hardwareDirs {
		s.mountHostPath(name)
	}
	if user.UID == 0 {
		for _, name := range rootOnlyHardwareFiles() {
			s.hide(privatePath{name: name})
		}
	}

	// Process 1 has joined some groups after its start. In a new namespace each of them is the root.
	s.describe("show its control groups")
	s.call(unix.SYS_UNSHARE, unix.CLONE_NEWCGROUP).tolerate()
	for _, group := range groups {
		s.describe("show", group.inside)
		s.makeParents(group.inside[1:])
		s.call(unix.SYS_MKDIRAT, cwd, group.inside[1:], 0o755)
		s.call(unix.SYS_MOUNT, group.dir, group.inside[1:], "", unix.MS_BIND).tolerate() // the user may not reach it
		if group.isCovered {
			s.hide(privatePath{name: group.inside, isDir: true})
		}
	}
}
