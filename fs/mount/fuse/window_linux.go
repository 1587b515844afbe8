package fuse

import (
	"sync"

	"dfs/fs/mount"
)

// distantReadahead is the kernel's own default for the window, which the mounts of ordinary users always have.
const distantReadahead = 128 << 10

// kernelReadaheadTuner chooses how far the kernel reads ahead in each open file. There is only a setting for the whole
// mount, but the kernel copies it at the end of each open. Concurrent opens may get each other's window, which only
// costs speed.
type kernelReadaheadTuner struct {
	mu         sync.Mutex
	device     string // "": the setting cannot be changed
	usualBytes int
	isDistant  bool // the setting is distantReadahead
}

// setUsualWindow sets the usual window. Only root may.
func (t *kernelReadaheadTuner) setUsualWindow(device string, usual int) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	err := mount.SetReadahead(device, usual)
	if err == nil {
		t.device = device
		t.usualBytes = usual
	}
	return err
}

// setWindowForOpen must come before the reply to an open.
func (t *kernelReadaheadTuner) setWindowForOpen(distant bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.device == "" || distant == t.isDistant {
		return
	}

	bytes := t.usualBytes
	if distant {
		bytes = min(bytes, distantReadahead)
	}
	if mount.SetReadahead(t.device, bytes) == nil {
		t.isDistant = distant
	}
}
