package machine

import (
	"time"

	"github.com/prometheus/procfs"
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

// BusyTime returns how long the CPUs that this process may use have worked since the machine started, 0 if that is
// unknown.
func BusyTime() time.Duration {
	stat, err := readProc(procfs.FS.Stat)
	if err != nil {
		return 0
	}

	var seconds float64
	for number := range usableCPUs() {
		cpu := stat.CPU[int64(number)]
		seconds += cpu.User + cpu.Nice + cpu.System + cpu.IRQ + cpu.SoftIRQ + cpu.Steal
	}
	return time.Duration(seconds * float64(time.Second)).Round(time.Millisecond)
}

// MemoryAvailable returns the bytes that programs can use without swapping, and whether the kernel tells them.
func MemoryAvailable() (bytes uint64, ok bool) {
	info, err := readProc(procfs.FS.Meminfo)
	if err != nil || info.MemAvailableBytes == nil {
		return 0, false
	}
	return *info.MemAvailableBytes, true
}

// MemoryFree returns MemoryAvailable, rounded down to memoryUnit.
func MemoryFree() uint64 {
	bytes, _ := MemoryAvailable()
	return bytes / memoryUnit * memoryUnit
}

// Load returns the machine's load average of the last minute.
func Load() float64 {
	load, err := readProc(procfs.FS.LoadAvg)
	if err != nil {
		return 0
	}
	return load.Load1
}

// readProc calls read for /proc.
func readProc[T any](read func(procfs.FS) (T, error)) (result T, err error) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return result, err
	}
	return read(proc)
}
