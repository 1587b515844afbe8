package clock

import (
	"os"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The clocks of a virtual machine stand still while it is saved or moved to another host, and the leases of other peers
// run out meanwhile. A hypervisor with a VMClock device changes a number in a shared page before the machine goes on.
// Each reading of Boot checks that number, so no answer is given under a lease from before.

// Layout of the page, from linux/vmclock-abi.h.
const (
	vmclockMagic  = "VCLK"
	vmclockMarker = 16 // offset of disruption_marker
)

// resumeJump is added to Boot at each resume, because the true length is unknown. It is longer than a lease and an
// election.
const resumeJump = 3 * time.Second

// resumeCounter counts the changes of a VMClock's marker.
type resumeCounter struct {
	marker *atomic.Uint64 // in the page

	mu         sync.Mutex // serializes changes of the fields below
	lastMarker atomic.Uint64
	count      atomic.Int64
}

var vmResumeCounter atomic.Pointer[resumeCounter]

// CountResumes makes Boot jump whenever the hypervisor reports that this virtual machine was stopped. It returns false
// if the machine has no such report, or this user may not read it. Call it once, before the first Boot.
func CountResumes() bool { return countResumes("/dev/vmclock0") }

func countResumes(device string) bool {
	f, err := os.Open(device)
	if err != nil {
		return false
	}
	defer f.Close()

	page, err := unix.Mmap(int(f.Fd()), 0, os.Getpagesize(), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return false
	}
	if string(page[:len(vmclockMagic)]) != vmclockMagic {
		unix.Munmap(page)
		return false
	}

	r := &resumeCounter{marker: (*atomic.Uint64)(unsafe.Pointer(&page[vmclockMarker]))}
	r.lastMarker.Store(r.marker.Load())
	vmResumeCounter.Store(r)
	return true
}

// PausedTime returns how far Boot is ahead of CLOCK_BOOTTIME, which other processes read.
func PausedTime() time.Duration {
	r := vmResumeCounter.Load()
	if r == nil {
		return 0
	}
	if r.marker.Load() != r.lastMarker.Load() {
		r.mu.Lock()
		if marker := r.marker.Load(); marker != r.lastMarker.Load() {
			r.count.Add(1) // first, because readers without the lock trust the count once lastMarker is current
			r.lastMarker.Store(marker)
		}
		r.mu.Unlock()
	}
	return time.Duration(r.count.Load()) * resumeJump
}
