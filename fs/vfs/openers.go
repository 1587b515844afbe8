package vfs

import (
	"cmp"

	"dfs/fs/meta"
	"dfs/fs/trash/origin"
)

// Opener is one open of a file or directory.
type Opener struct {
	PID         uint32 // of the process that opened it; 0: unknown
	Read, Write bool
}

// Openers lists the opens of ino in this mount, in any order.
func (f *FS) Openers(ino meta.Ino) (all []Opener) {
	f.files.mu.Lock()
	for _, h := range f.files.handles {
		switch {
		case h.n != nil && h.n.ino == ino:
			all = append(all, Opener{h.mode.PID, h.mode.Read, h.mode.Write})
		case h.n == nil && h.dir == ino:
			all = append(all, Opener{Read: true})
		}
	}
	f.files.mu.Unlock()
	for i := range all {
		if all[i].PID != 0 {
			all[i].PID = cmp.Or(origin.Describe(all[i].PID).ID, all[i].PID)
		}
	}
	return all
}
