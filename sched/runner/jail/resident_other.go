//go:build !linux

package jail

// ResidentMemory is unknown on this system.
func ResidentMemory(int) int64 { return 0 }
