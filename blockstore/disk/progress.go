package disk

import (
	"sync"
	"sync/atomic"
	"time"
)

const sampleInterval = 100 * time.Millisecond // at most

// deviceActivity is a sample of the counters of a block device.
type deviceActivity struct {
	writtenSectors     uint64 // rises when it completes a write
	transferredSectors uint64 // rises when it, or a device beneath it, completes any transfer
	hasRequests        bool   // it has requests
}

// hasAdvanced reports whether the requests of a file system have come closer to their end since an earlier sample. They
// may wait behind reads, or behind the requests of another partition. But these also go on beside a frozen file system.
func (a deviceActivity) hasAdvanced(before deviceActivity, frozen bool) bool {
	return a.writtenSectors > before.writtenSectors ||
		(a.transferredSectors > before.transferredSectors && a.hasRequests && !frozen)
}

// deviceActivityMeter counts the progress of the device beneath a HangDetectingDir.
type deviceActivityMeter struct {
	devices          atomic.Pointer[[]string] // nil: not looked up yet
	thawWaiterActive atomic.Bool              // a goroutine waits in AwaitThaw

	mu            sync.Mutex
	sampledAt     time.Time
	lastSample    deviceActivity
	progressCount uint64
}

// Progress returns a counter that rises while the disk works, also for other programs. So it tells a busy disk from
// one that hangs. Where the device is unknown, only finished syncs count. It never waits for the disk.
func (d *HangDetectingDir) Progress() uint64 {
	m := &d.meter
	m.mu.Lock()
	defer m.mu.Unlock()

	if time.Since(m.sampledAt) >= sampleInterval {
		// If the goroutine of the last sample still waits, the file system counts as frozen.
		frozen := m.thawWaiterActive.Swap(true)
		if !frozen {
			go func() { // nobody can wait for it, because the disk may never answer
				defer m.thawWaiterActive.Store(false)
				if m.devices.Load() == nil {
					devices := devicesOf(string(d.Dir))
					m.devices.Store(&devices)
				}
				d.AwaitThaw()
			}()
		}

		if devices := m.devices.Load(); devices != nil {
			now := readActivity(*devices)
			if m.lastSample != (deviceActivity{}) && now.hasAdvanced(m.lastSample, frozen) {
				m.progressCount++
			}
			m.lastSample = now
		}
		m.sampledAt = time.Now()
	}
	return m.progressCount + d.syncs.completed.Load()
}
