//go:build !linux && !windows

package mount

import "dfs/net/fault"

// CheckReady checks nothing on this system; Attach returns the errors.
func CheckReady() error { return nil }

// TryMount returns fault.Unsupported.
func TryMount(string) error {
	return fault.New("mount", fault.Unsupported, "dfs cannot mount on this system")
}
