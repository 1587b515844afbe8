//go:build !linux && !windows

package disk

// MediumOf returns zero: media are not identified on this system.
func MediumOf(string) Medium { return Medium{} }
