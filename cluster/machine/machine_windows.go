package machine

import (
	"runtime"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"

	"dfs/net/clock"
)

var (
	kernel32     = windows.NewLazySystemDLL("kernel32.dll")
	systemTimes  = kernel32.NewProc("GetSystemTimes")
	memoryStatus = kernel32.NewProc("GlobalMemoryStatusEx")
)

// CPUs returns the number of CPUs that this process may use.
func CPUs() int { return runtime.NumCPU() }

// BusyTime returns how long the CPUs have worked since the machine started, 0 if that is unknown.
func BusyTime() time.Duration {
	var idle, kernel, user int64 // in units of 100 ns; kernel includes idle
	ok, _, _ := systemTimes.Call(uintptr(unsafe.Pointer(&idle)), uintptr(unsafe.Pointer(&kernel)),
		uintptr(unsafe.Pointer(&user)))
	if ok == 0 {
		return 0
	}
	return time.Duration(kernel-idle+user) * 100
}

var recentLoad loadAverage

// Load returns how many CPUs have worked in about the last minute. It must be called regularly. Unlike on Linux,
// threads that wait for a CPU are not counted.
func Load() float64 { return recentLoad.add(clock.Boot(), BusyTime()) }

// MemoryFree returns the bytes that programs can use without swapping.
func MemoryFree() uint64 {
	var status struct { // MEMORYSTATUSEX
		length, _    uint32
		_, available uint64
		_            [5]uint64
	}
	status.length = uint32(unsafe.Sizeof(status))
	if ok, _, _ := memoryStatus.Call(uintptr(unsafe.Pointer(&status))); ok == 0 {
		return 0
	}
	return status.available / memoryUnit * memoryUnit
}
