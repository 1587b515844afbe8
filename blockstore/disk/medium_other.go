//go:build !linux && !windows

package disk

// MediumOf returns zero: media are not identified on this system.
func MediumOf(string) MediumID { return MediumID{} }
