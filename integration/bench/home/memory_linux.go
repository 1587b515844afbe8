package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"dfs/net/clock"
	"dfs/net/procstat"
)

const (
	memoryLimit    = 1 << 30 // of a peer
	sampleInterval = 100 * time.Millisecond
)

// groupPrefix begins the paths of the control groups of the trial with this directory. They lie below the caller's
// group, whose limits so still apply. It is "" without the memory controller of cgroup v1.
func groupPrefix(dir string) string {
	text, _ := os.ReadFile("/proc/self/cgroup")
	for line := range strings.Lines(string(text)) {
		if _, own, ok := strings.Cut(strings.TrimSpace(line), ":memory:"); ok {
			return filepath.Join("/sys/fs/cgroup/memory", own, filepath.Base(dir)+"-")
		}
	}
	return ""
}

// removeGroups removes the control groups of a trial that has ended.
func removeGroups(dir string) {
	if prefix := groupPrefix(dir); prefix != "" {
		groups, _ := filepath.Glob(prefix + "*")
		for _, group := range groups {
			if err := os.Remove(group); err != nil {
				fmt.Fprintln(os.Stderr, "home:", err)
			}
		}
	}
}

// resourceUsage is the use of memory and processor by a machine's processes.
type resourceUsage struct {
	own, peak, mapped float64 // MiB: now, at most, and at most with mapped files
	seconds           float64
}

// usageMonitor follows the load of a machine across restarts, and moves its new processes into its control group.
type usageMonitor struct {
	network, group string

	mu         sync.Mutex
	cpuSeconds map[string]float64 // by process
	load       resourceUsage
}

// limitMemory limits the memory of a machine, with its page cache, if the kernel allows that.
func (t *trial) limitMemory(m *machine) *usageMonitor {
	g := &usageMonitor{network: t.networkOf(m), cpuSeconds: map[string]float64{}}
	if prefix := groupPrefix(os.TempDir()); prefix != "" && os.Mkdir(prefix+m.peer.Name(), 0o755) == nil {
		g.group = prefix + m.peer.Name()
		t.check(os.WriteFile(g.group+"/memory.limit_in_bytes", fmt.Append(nil, memoryLimit), 0))
	} else {
		t.Logf("no control group: the memory of %s is measured, but not limited", m.peer.Name())
	}
	go func() {
		for range clock.Ticks(t.ctx, sampleInterval) {
			g.sample()
		}
	}()
	return g
}

// sample returns the load since the last reset.
func (m *usageMonitor) sample() resourceUsage {
	m.mu.Lock()
	defer m.mu.Unlock()

	var own, mapped float64
	processes, _ := filepath.Glob("/proc/[0-9]*")
	for _, p := range processes {
		if in, _ := os.Readlink(p + "/ns/net"); in != m.network || p == "/proc/1" {
			continue
		}

		pid, _ := strconv.Atoi(filepath.Base(p))
		stat, err := procstat.Read(pid)
		if err != nil {
			continue // it has ended
		}

		if _, known := m.cpuSeconds[p]; !known && m.group != "" {
			_ = os.WriteFile(m.group+"/cgroup.procs", []byte(filepath.Base(p)), 0) // it may have ended
		}

		m.load.seconds += stat.CPU.Seconds() - m.cpuSeconds[p]
		m.cpuSeconds[p] = stat.CPU.Seconds()
		anonymous, _ := procCounter{"status", "RssAnon:"}.read(p)
		resident, _ := procCounter{"status", "VmRSS:"}.read(p)
		own += anonymous / 1024
		mapped += resident / 1024
	}

	m.load.own = own
	m.load.peak = max(m.load.peak, own)
	m.load.mapped = max(m.load.mapped, mapped)
	return m.load
}

// reset begins a new measurement, and returns the present memory.
func (m *usageMonitor) reset() float64 {
	own := m.sample().own
	m.mu.Lock()
	defer m.mu.Unlock()
	m.load = resourceUsage{}
	return own
}

// exceeded reports whether the machine needed more memory than its limit.
func (m *usageMonitor) exceeded() bool {
	kills, _ := procCounter{"memory.oom_control", "oom_kill "}.read(m.group)
	return kills > 0 || m.sample().peak > memoryLimit>>20
}
