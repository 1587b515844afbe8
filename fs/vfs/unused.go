package vfs

// Unused reports whether the mount may rest: it has no locks, no reservations, no open file without a name, and no
// bytes that wait for a flush. Other open files and directories do not count.
func (f *FS) Unused() bool {
	f.locks.mu.Lock()
	locks := len(f.locks.files) + len(f.locks.requests)
	f.locks.mu.Unlock()
	return locks == 0 && !f.AnyUnflushed() && !f.locks.anyUnlocks() && len(f.reserved.kinds()) == 0 &&
		len(f.OpenOrphans()) == 0
}
