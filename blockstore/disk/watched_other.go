//go:build !linux

package disk

import "os"

// AwaitThaw does nothing: only the next write shows a frozen file system.
func (Dir) AwaitThaw() {}

func syncProbe(f *os.File) error { return f.Sync() }
