package jail

import (
	"cmp"
	"fmt"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// taskNice makes tasks yield the processor to the machine's own users: a task gets a tenth of a contested CPU.
const taskNice = 10

// yieldSessionsAfter spares short tasks the work of yieldSessions. The kernel also allows a user only ten such changes
// a second.
const yieldSessionsAfter = time.Second

// yieldSessions gives taskNice to the sessions of the sandbox. With autogroups, as on desktops, the kernel shares the
// processor among sessions first, and the nice value of a process counts only within its session.
func (b *Sandbox) yieldSessions() {
	runnerSession, _ := unix.Getsid(0)
	firstSession, _ := unix.Getsid(b.pid1.Pid)
	seen := map[int]bool{runnerSession: true, firstSession: true}

	for _, pid := range processTree(b.pid1.Pid) {
		if session, err := unix.Getsid(pid); err == nil && !seen[session] {
			seen[session] = true
			_ = writeSetting(fmt.Sprintf("/proc/%d/autogroup", pid), strconv.Itoa(taskNice)) // not in every kernel
		}
	}
}

// MemoryInUse returns the bytes of the sandbox that the kernel cannot take back, or 0 without control groups.
func (b *Sandbox) MemoryInUse() int64 {
	if !b.group.hasLimits {
		return 0
	}
	stat := cmp.Or(b.group.memoryDir, b.group.unifiedDir) + "/memory.stat"
	if b.group.memoryDir != "" {
		return readNumber(stat, "rss") + readNumber(stat, "shmem")
	}
	return readNumber(stat, "anon") + readNumber(stat, "shmem")
}

// reachedOwnLimit reports whether the group has run out of its own memory. The kernel also kills its processes when the
// machine, or a group above, has none left.
func (g *controlGroup) reachedOwnLimit() bool {
	if g.memoryDir == "" {
		return readNumber(g.unifiedDir+"/memory.events", "oom") > 0
	}

	// Version 1 does not count that event. A large allocation fails a little below the limit.
	const slack = 4 << 20
	peak := max(g.memoryPeak(), readNumber(g.memoryDir+"/memory.memsw.max_usage_in_bytes", ""))
	return peak+slack >= readNumber(g.memoryDir+"/memory.limit_in_bytes", "")
}
