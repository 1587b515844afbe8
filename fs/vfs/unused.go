package vfs

// Unused reports whether no program has a file or directory open or locked, and no bytes wait for a flush.
func (f *FS) Unused() bool {
	f.files.mu.Lock()
	open := len(f.files.handles)
	f.files.mu.Unlock()
	return open == 0 && !f.AnyUnflushed() && !f.locks.anyUnlocks() && len(f.reserved.kinds()) == 0
}
