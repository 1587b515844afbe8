//go:build !linux

package disk

import "os"

// AwaitThaw does nothing: only the next write shows a frozen file system.
func (Dir) AwaitThaw() {}

func syncProbe(f *os.File) error { return f.Sync() }

// The counters of devices are known only on Linux.

func devicesOf(string) []string            { return nil }
func readActivity([]string) deviceActivity { return deviceActivity{} }
