package machine

import (
	"bytes"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// CPUs returns the number of CPUs that this process may use.
func CPUs() int { return max(len(usableCPUs()), 1) }

// usableCPUs returns the CPUs that this process may use, by number.
func usableCPUs() map[int]bool {
	var set unix.CPUSet
	if unix.SchedGetaffinity(0, &set) != nil {
		return nil
	}
	cpus := map[int]bool{}
	for i := range len(set) * 64 {
		if set.IsSet(i) {
			cpus[i] = true
		}
	}
	return cpus
}

const tick = 10 * time.Millisecond // of the counts of the kernel: USER_HZ

// BusyTime returns how long the CPUs that this process may use have worked since the machine started, 0 if that is
// unknown.
func BusyTime() (sum time.Duration) {
	stat, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0
	}

	usable := usableCPUs()
	for line := range bytes.Lines(stat) {
		fields := strings.Fields(string(line))
		if len(fields) < 9 || !strings.HasPrefix(fields[0], "cpu") {
			continue
		}
		if n, err := strconv.Atoi(fields[0][3:]); err != nil || !usable[n] {
			continue
		}

		for i, text := range fields[1:9] { // user nice system idle iowait irq softirq steal
			if v, _ := strconv.ParseInt(text, 10, 64); i != 3 && i != 4 {
				sum += time.Duration(v) * tick
			}
		}
	}
	return sum
}

// MemoryFree returns the bytes that programs can use without swapping.
func MemoryFree() uint64 {
	info, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		return 0
	}
	_, rest, _ := strings.Cut(string(info), "MemAvailable:")
	f := strings.Fields(rest)
	if len(f) == 0 {
		return 0
	}
	kib, _ := strconv.ParseUint(f[0], 10, 64)
	return kib << 10 / memoryUnit * memoryUnit
}

// Load returns the machine's load average of the last minute.
func Load() float64 {
	b, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return 0
	}
	one, _, _ := strings.Cut(string(b), " ")
	f, _ := strconv.ParseFloat(one, 64)
	return f
}
