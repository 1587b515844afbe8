package fuse

import (
	"sync"

	"dfs/fs/mount"
)

// distantReadahead is the kernel's own default for the window, which the mounts of ordinary users always have.
const distantReadahead = 128 << 10

// readaheadWindow chooses how far the kernel reads ahead in each open file. There is only a setting for the whole
// mount, but the kernel copies it at the end of each open. Concurrent opens may get each other's window, which only
// costs speed.
type readaheadWindow struct {
	mu         sync.Mutex
	device     string // "": the setting cannot be changed
	usualBytes int
	distant    bool // the setting is distantReadahead
}

// begin sets the usual window. Only root may.
func (w *readaheadWindow) begin(device string, usual int) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	err := mount.SetReadahead(device, usual)
	if err == nil {
		w.device = device
		w.usualBytes = usual
	}
	return err
}

// prepare must come before the reply to an open.
func (w *readaheadWindow) prepare(distant bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.device == "" || distant == w.distant {
		return
	}

	bytes := w.usualBytes
	if distant {
		bytes = min(bytes, distantReadahead)
	}
	if mount.SetReadahead(w.device, bytes) == nil {
		w.distant = distant
	}
}
