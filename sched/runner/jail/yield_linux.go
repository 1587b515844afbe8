package jail

import (
	"cmp"
	"fmt"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// taskNice makes tasks yield the processor to the machine's own users: a task gets a tenth of a contested CPU.
const taskNice = 10

// taskCPUWeight does the same among control groups, between which nice values do not count. Their default is 100.
const taskCPUWeight = 10

// taskOOMScore makes the kernel kill tasks before all other programs when memory runs out.
const taskOOMScore = 1000

const oomScoreFile = "/proc/self/oom_score_adj"

// ownOOMScore is the score that the helpers of a task keep.
var ownOOMScore = sync.OnceValue(func() int64 { return readNumber(oomScoreFile, "") })

// YieldMemory gives this process the score of a task. After an error it keeps its own.
func YieldMemory() { _ = writeSetting(oomScoreFile, strconv.Itoa(taskOOMScore)) }

// openOOMScore opens the score of the calling process. A child inherits the score, and cannot set its own in the
// read-only /proc of a sandbox.
func (s *syscallScript) openOOMScore() syscallResultSlot {
	return s.call(unix.SYS_OPENAT, cwd, oomScoreFile, unix.O_WRONLY|unix.O_CLOEXEC).tolerate().result()
}

func (s *syscallScript) setOOMScore(file syscallResultSlot, score int64) {
	text := strconv.FormatInt(score, 10)
	s.call(unix.SYS_WRITE, file, text, len(text)).tolerate()
}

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
