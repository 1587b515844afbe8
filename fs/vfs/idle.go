package vfs

// IsUnused reports whether the mount may become idle: it has no locks, no reservations, no open file without a name,
// and no bytes that wait for a flush. Other open files and directories do not count.
func (f *FS) IsUnused() bool {
	return f.locks.Idle() && !f.AnyUnflushed() && len(f.OpenOrphans()) == 0
}
