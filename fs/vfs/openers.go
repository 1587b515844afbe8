package vfs

import (
	"dfs/fs/meta"
	"dfs/net/procstat"
)

// OpenerInfo is one open of a file or directory.
type OpenerInfo struct {
	PID         uint32 // of the process that opened it; 0: unknown
	Read, Write bool
}

// Openers lists the opens of ino in this mount, in any order.
func (f *FS) Openers(ino meta.Ino) (openers []OpenerInfo) {
	f.files.mu.Lock()
	for _, h := range f.files.handles {
		switch {
		case h.node != nil && h.node.ino == ino:
			openers = append(openers, OpenerInfo{h.mode.PID, h.mode.Read, h.mode.Write})
		case h.node == nil && h.dir == ino:
			openers = append(openers, OpenerInfo{Read: true})
		}
	}
	f.files.mu.Unlock()

	// A handle may know only the thread that has opened it. /proc is read for its process outside the mutex.
	for i := range openers {
		if openers[i].PID != 0 {
			openers[i].PID = procstat.ProcessOf(openers[i].PID)
		}
	}
	return openers
}

// IsOpen reports whether ino is a file that is open in this mount.
func (f *FS) IsOpen(ino meta.Ino) bool {
	f.files.mu.Lock()
	defer f.files.mu.Unlock()
	n := f.files.nodes[ino]
	return n != nil && n.openCount.Load() > 0
}

// BeingWritten returns those of inos that are open for writing, and the closed ones that have uncommitted changes.
func (f *FS) BeingWritten(inos []meta.Ino) (open, unflushed []meta.Ino) {
	for _, ino := range inos {
		f.files.withNode(ino, func(n *node) {
			if n.writers > 0 {
				open = append(open, ino)
			} else if n.file.Unflushed() {
				unflushed = append(unflushed, ino)
			}
		})
	}
	return open, unflushed
}
