//go:build !linux

package disk

// KindOf returns KindUnknown: the hardware is not examined on this system.
func KindOf(string) Kind { return KindUnknown }
