//go:build !linux

package guest

// Do calls fn. Only mounts on Linux see a mark.
func Do(fn func() error) error { return fn() }
